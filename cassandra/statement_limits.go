package cassandra

import (
	"fmt"
	"math"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/ownership"
)

// MaxStatements is the largest number of statements in one call. Larger batches exceed the server's timeouts.
const MaxStatements = 10_000

// maxReported is the number of invalid statements after which validation stops.
const maxReported = 3

// statementOverhead approximates the bytes of a statement besides its values.
const statementOverhead = 32

// longText is the length above which a statement is assumed to carry its data in literals.
const longText = 1 << 10

func (f *Fence) checkSize(bytes int) error {
	if bytes <= f.cfg.MaxWriteBytes {
		return nil
	}
	return &statementError{ownership.Invalid("size of the write", fmt.Sprintf("at least %d bytes", bytes),
		fmt.Sprintf("must be at most FenceConfig.MaxWriteBytes = %d", f.cfg.MaxWriteBytes), "split the write, or raise the limit together with the server's max_mutation_size")}
}

// checkClusteringSize enforces the storage format's key limit, which the server does not check in a conditional batch.
func checkClusteringSize(args []any, markers []int, literalBytes int) error {
	size := literalBytes
	for _, i := range markers {
		value, _ := args[i].(cqlclient.Raw)
		size += len(value)
	}
	if size <= math.MaxUint16 {
		return nil
	}
	return &statementError{ownership.Invalid("clustering key", fmt.Sprintf("%d bytes long", size), "must have at most 65535", "shorten or hash it")}
}
