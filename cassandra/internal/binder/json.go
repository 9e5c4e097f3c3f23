package binder

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tenure-go/tenure/cassandra/internal/cqlcheck"
	"github.com/tenure-go/tenure/internal/drivers/cqlvalue"
)

// jsonCells returns the assignments of an INSERT JSON. blame marks the error for a column that has never existed.
func (s *Statement) jsonCells(ctx context.Context, document []byte, blame func(error) error) (cells []cqlcheck.Assignment, _ error) {
	fields, err := decodeJSON[map[string]any](document)
	if err != nil {
		return nil, cqlvalue.DataError(fmt.Errorf("INSERT JSON needs a JSON object: %w", err))
	}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		column := identifier(name)
		if err := s.schema.checkColumn(ctx, s.Target, column, blame); err != nil {
			return nil, err
		}
		cells = append(cells, cqlcheck.Assignment{Column: column, Value: jsonTerm(fields[name])})
	}
	return cells, nil
}

// decodeJSON ignores whatever follows the first value, as the server does.
func decodeJSON[T any](text []byte) (value T, err error) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	err = decoder.Decode(&value)
	return value, err
}

// parseJSON returns the literal that a JSON text stands for. Invalid JSON counts as null, because the coordinator refuses it.
func parseJSON(text []byte) cqlcheck.Term {
	value, _ := decodeJSON[any](text)
	return jsonTerm(value)
}

func jsonTerm(value any) cqlcheck.Term {
	t := cqlcheck.Term{Marker: -1}
	switch value := value.(type) {
	case nil:
		t.Text = "null"
	case string:
		t.Text = "$$" + value + "$$"
	case []any:
		t.Form = cqlcheck.Collection
		for _, element := range value {
			t.Elements = append(t.Elements, jsonTerm(element))
		}
	case map[string]any:
		t.Form = cqlcheck.Collection
		for key, element := range value {
			t.Elements = append(t.Elements, jsonTerm(key), jsonTerm(element))
		}
	default:
		t.Text = fmt.Sprint(value)
	}
	return t
}

// identifier returns the name of a column or field as the server stores it.
func identifier(name string) string {
	if len(name) > 2 && name[0] == '"' && name[len(name)-1] == '"' {
		return name[1 : len(name)-1]
	}
	return strings.ToLower(name)
}
