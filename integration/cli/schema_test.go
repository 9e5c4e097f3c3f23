//go:build linux

package cli

import (
	"strings"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestPrintedSchemaWorks(t *testing.T) {
	f := fullFixture(t)
	tenure := f.commands["cassandra"].with("--keyspace", f.name+"_printed")
	schema := tenure.start(t, "schema", "print", "--journal", "--replication=datacenter1=1")
	testutil.Must(t, schema.result())
	for statement := range strings.Lines(schema.output()) {
		f.exec(t, "%s", statement)
	}
	tenure.start(t, "run", "job", "--", "sh", "-c", "echo ${#TENURE_TOKEN} digits").want(0, "16 digits\n")
	tenure.start(t, "status", "journal").want(0, "JOURNAL")
	tenure.start(t, "doctor", "--tables=tenure_journal").want(0, "cassandra")
}
