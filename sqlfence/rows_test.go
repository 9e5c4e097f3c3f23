package sqlfence

import (
	"math"
	"testing"

	"github.com/tenure-go/tenure/internal/fencing/writeguard"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

func TestCommitIDHasItsWritersTag(t *testing.T) {
	for token := range ownership.Token(1000) {
		for _, owner := range []string{"", "owner"} {
			w := &Writer{identity: writeguard.NewIdentity(fence.Stamp{Owner: owner, Token: token}, nil)}
			row := fenceRow{commitID: w.newCommitID()}
			if row.tag() != w.identity.Tag() || row.commitID == 0 || isMarker(row.commitID) {
				t.Fatalf("the id %#x has the tag %#x, want %#x", row.commitID, row.tag(), w.identity.Tag())
			}
		}
	}
}

// A process of the previous release stores any negative id, even with the stamp of a current tenure. A program in another language stores 0.
func TestOtherCommitIDsHaveNoTag(t *testing.T) {
	for _, id := range []int64{math.MinInt64, math.MinInt64 / 2, math.MinInt64/2 - 1, -1, 0, newMarker()} {
		if tag := (fenceRow{commitID: id}).tag(); tag != 0 {
			t.Errorf("the id %#x has the tag %#x", id, tag)
		}
	}
}
