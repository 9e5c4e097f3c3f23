package binder

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"unicode/utf8"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/internal/drivers/cqlvalue"
	"github.com/tenure-go/tenure/ownership"
)

// EncodeKey validates a partition key and returns a copy of its encoded values.
func (t *Table) EncodeKey(key []any) ([]cqlclient.Raw, error) {
	if len(key) != len(t.Partition) {
		return nil, cqlvalue.ProgramError(ownership.Invalid("partition key", fmt.Sprint(key),
			fmt.Sprintf("must have %s: %s", Plural(len(t.Partition), "value"), strings.Join(t.Partition, ", ")), ""))
	}
	parts := make([]cqlclient.Raw, len(key))
	errs := make([]error, len(key))
	for i, value := range key {
		parts[i], errs[i] = t.encodeKeyPart(t.Partition[i], value)
	}
	if err := errors.Join(errs...); err != nil {
		return nil, cqlvalue.DataError(err) // it still matches a ProgramError of a part
	}
	if size := len(cqlclient.RoutingKey(parts)); size > math.MaxUint16 {
		return nil, cqlvalue.DataError(ownership.Invalid("partition key", fmt.Sprintf("%d bytes long", size), "must have at most 65535", ""))
	}
	return parts, nil
}

func (t *Table) encodeKeyPart(column string, value any) ([]byte, error) {
	b, err := cqlvalue.Encode(t.Types[column], value)
	switch {
	case err != nil:
		invalid := ownership.Invalid(column, fmt.Sprintf("%v (%T)", value, value), "must be "+t.Types[column].Type().String(), "")
		return nil, fmt.Errorf("%w; %w", invalid, err)
	case b == nil:
		return nil, ownership.Invalid(column, "null", "must not be null, as a part of the partition key", "")
	case len(b) == 0 && len(t.Partition) == 1: // only a component of a composite key may be empty
		return nil, ownership.Invalid(column, "empty", "must not be empty, as the whole partition key", "")
	case len(b) > math.MaxUint16:
		return nil, ownership.Invalid(column, fmt.Sprintf("%d bytes long", len(b)), "must have at most 65535, as a part of the partition key", "")
	case cqlclient.IsText(t.Types[column]) && !utf8.Valid(b):
		return nil, ownership.Invalid(column, fmt.Sprintf("%q", b), "must be valid UTF-8", "")
	}
	return b, nil
}
