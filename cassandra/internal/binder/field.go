package binder

import (
	"fmt"
	"regexp"

	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/internal/drivers/cqlerror"
	"github.com/tenure-go/tenure/internal/drivers/cqlvalue"
)

// fieldName names a field of a user-defined type.
type fieldName struct{ userType, field string }

func (c *Cache) rememberFields(t gocql.TypeInfo) {
	switch t := t.(type) {
	case gocql.CollectionType:
		c.rememberFields(t.Key)
		c.rememberFields(t.Elem)
	case gocql.TupleTypeInfo:
		for _, element := range t.Elems {
			c.rememberFields(element)
		}
	case gocql.UDTTypeInfo:
		for _, field := range t.Elements {
			c.seenFields.Store(fieldName{t.Name, field.Name}, true)
			c.rememberFields(field.Type)
		}
	}
}

// unknownJSONField matches the server's error for a field in JSON that its type lacks.
var unknownJSONField = regexp.MustCompile(`Unknown field '(.+)' in value of user defined type (.+)$`)

// BlameSchema changes the blame for a refused write if its JSON has a field that has existed. That field was renamed, so the
// data is not at fault.
func (b *Binder) BlameSchema(err error) error {
	request, responded := cqlerror.AsServer(err)
	if !responded {
		return err
	}
	match := unknownJSONField.FindStringSubmatch(request.Message())
	if match == nil {
		return err
	}
	if _, seen := b.cache.seenFields.Load(fieldName{userType: match[2], field: match[1]}); !seen {
		return err
	}
	return cqlvalue.ProgramError(fmt.Errorf("%w; the field was renamed or removed, so change the JSON or restore the field", err))
}
