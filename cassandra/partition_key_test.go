package cassandra

import (
	"strings"
	"testing"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/internal/binder"
	"github.com/tenure-go/tenure/cassandra/internal/sysschema"
	"github.com/tenure-go/tenure/internal/drivers/cqldriver"
)

// What is sent, however often, is what the caller gave at first.
func TestValuesAreCopied(t *testing.T) {
	b := []byte("before")
	m, err := gocql.Marshal(cqldriver.Native(gocql.TypeBlob), b)
	if err != nil {
		t.Fatal(err)
	}
	if &m[0] != &b[0] {
		t.Log("gocql copies by itself")
	}
	key, err := fenceWithKey(cqldriver.Native(gocql.TypeBlob)).table.Load().EncodeKey([]any{b})
	if err != nil {
		t.Fatal(err)
	}
	copy(b, "after!")
	sent, err := gocql.Marshal(cqldriver.Native(gocql.TypeBlob), key[0])
	if err != nil || string(sent) != "before" {
		t.Errorf("the key that is sent is %q, %v; want the one that was given", sent, err)
	}
}

// A key that the server would refuse later is refused at once.
func TestPartitionKeyTheServerRefuses(t *testing.T) {
	f := fenceWithKey(cqldriver.Native(gocql.TypeVarchar))
	for key, want := range map[string]string{strings.Repeat("x", 65536): "65536 bytes long: it must have at most 65535", "\xff": "must be valid UTF-8", "": "must not be empty"} {
		_, err := f.partitionKey(key)
		wantFaults(t, err, want)
	}
	if _, err := f.partitionKey(strings.Repeat("x", 65535)); err != nil {
		t.Error(err)
	}
}

func fenceWithKey(t gocql.TypeInfo) *Fence {
	f := &Fence{}
	f.table.Store(&fencedTable{Table: &binder.Table{Table: sysschema.Table{Partition: []string{"id"}}, Types: map[string]gocql.TypeInfo{"id": t}}})
	return f
}
