package cassandra

import (
	"fmt"

	"github.com/tenure-go/tenure/internal/drivers/cqlvalue"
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
	return cqlvalue.DataError(ownership.Invalid("size of the write", fmt.Sprintf("at least %d bytes", bytes),
		fmt.Sprintf("must be at most FenceConfig.MaxWriteBytes = %d", f.cfg.MaxWriteBytes), "split the write, or raise the limit together with the server's max_mutation_size"))
}
