package cassandra

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"strings"
	"unicode/utf8"

	"github.com/tenure-go/tenure/cassandra/internal/cqlclient"
	"github.com/tenure-go/tenure/ownership"
)

// PartitionKey returns the encoded partition key. Values that name the same partition give the same bytes, whatever
// their Go types. Invalid values return [ErrStatement].
func (f *Fence) PartitionKey(key ...any) ([]byte, error) {
	_, r, err := f.encodeKey(key)
	return r.Key, err
}

// encodeKey validates a partition key and returns its bind parameters and route.
func (f *Fence) encodeKey(key []any) (cqlclient.Values, cqlclient.Route, error) {
	if len(key) != len(f.table.Partition) {
		return nil, cqlclient.Route{}, &statementError{ownership.Invalid("partition key", fmt.Sprintf("%v", key),
			fmt.Sprintf("must have %s: %s", plural(len(f.table.Partition), "value"), strings.Join(f.table.Partition, ", ")), "")}
	}
	v, parts := cqlclient.Values{}, make([]cqlclient.Raw, len(key))
	var errs []error
	for i, k := range key {
		b, err := cqlclient.Marshal(f.keyTypes[i], k)
		switch {
		case err != nil:
			errs = append(errs, ownership.Invalid(f.table.Partition[i], fmt.Sprintf("%v (%T)", k, k), "must be "+f.keyTypes[i].Type().String(), err.Error()))
		case b == nil:
			errs = append(errs, ownership.Invalid(f.table.Partition[i], "null", "must not be null, as a part of the partition key", ""))
		case len(b) == 0 && len(f.table.Partition) == 1: // only a component of a composite key may be empty
			errs = append(errs, ownership.Invalid(f.table.Partition[i], "empty", "must not be empty, as the whole partition key", ""))
		case len(b) > math.MaxUint16:
			errs = append(errs, ownership.Invalid(f.table.Partition[i], fmt.Sprintf("%d bytes long", len(b)), "must have at most 65535, as a part of the partition key", ""))
		case cqlclient.IsText(f.keyTypes[i]) && !utf8.Valid(b):
			errs = append(errs, ownership.Invalid(f.table.Partition[i], fmt.Sprintf("%q", b), "must be valid UTF-8", ""))
		}
		parts[i] = bytes.Clone(b)
		v[keyParam(i)] = parts[i]
	}
	if err := errors.Join(errs...); err != nil {
		return nil, cqlclient.Route{}, &statementError{err}
	}
	b := cqlclient.RoutingKey(parts)
	if len(b) > math.MaxUint16 {
		return nil, cqlclient.Route{}, &statementError{ownership.Invalid("partition key", fmt.Sprintf("%d bytes long", len(b)), "must have at most 65535", "")}
	}
	return v, cqlclient.Route{Keyspace: f.cfg.Keyspace, Key: b}, nil
}
