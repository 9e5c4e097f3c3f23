package access_test

import (
	"fmt"
	"io"
	"testing"

	"github.com/tenure-go/tenure/internal/base/access"
)

type internals struct{ Name string }

func (i internals) String() string { return i.Name }

type (
	holderAccess = access.Dynamic[internals]
	otherAccess  = access.To[int]
	other        struct{ otherAccess }
	client       struct{ *holder }
	holder       struct{ holderAccess }
)

func TestAsFindsInternalsThroughEmbedding(t *testing.T) {
	h := &holder{}
	access.Of(&h.holderAccess).Name = "a"
	for _, value := range []any{h, &client{h}, struct {
		*client
		*other
	}{&client{h}, &other{otherAccess{}}}} {
		if got, ok := access.As[fmt.Stringer](value); !ok || got.String() != "a" {
			t.Errorf("%T: got %v, %t", value, got, ok)
		}
	}
}

func TestAsRefusesOtherValues(t *testing.T) {
	for _, value := range []any{nil, (*holder)(nil), &client{}, &other{}} {
		if _, ok := access.As[fmt.Stringer](value); ok {
			t.Errorf("a %T has internals", value)
		}
	}
	if _, ok := access.As[io.Reader](&holder{}); ok {
		t.Error("the internals implement another interface")
	}
}
