package gocqlv2

import (
	"fmt"

	v2 "github.com/apache/cassandra-gocql-driver/v2"
	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/ownership"
)

// protocolVersion is the version of the native protocol that Tenure's session uses.
const protocolVersion = 4

// The kind of a v2.CollectionType is unexported, so each collection starts as a copy of one of these.
var collections = map[gocql.Type]v2.TypeInfo{
	gocql.TypeList: v2.NewNativeType(protocolVersion, v2.TypeList, "int"),
	gocql.TypeSet:  v2.NewNativeType(protocolVersion, v2.TypeSet, "int"),
	gocql.TypeMap:  v2.NewNativeType(protocolVersion, v2.TypeMap, "int, int"),
}

// convertType returns the description that driver v2 would have read from the server.
func convertType(info gocql.TypeInfo) (v2.TypeInfo, error) {
	switch info := info.(type) {
	case gocql.CollectionType:
		return convertCollection(info)
	case gocql.TupleTypeInfo:
		return convertTuple(info)
	case gocql.UDTTypeInfo:
		return convertUserType(info)
	}
	if info.Type() == gocql.TypeCustom {
		return parseCustom(info.Custom())
	}
	return v2.NewNativeType(protocolVersion, v2.Type(info.Type()), ""), nil
}

func convertCollection(info gocql.CollectionType) (_ v2.TypeInfo, err error) {
	collection := collections[info.Type()].(v2.CollectionType)
	if info.Type() == gocql.TypeMap {
		collection.Key, err = convertType(info.Key)
		if err != nil {
			return nil, err
		}
	}
	collection.Elem, err = convertType(info.Elem)
	return collection, err
}

func convertTuple(info gocql.TupleTypeInfo) (v2.TypeInfo, error) {
	var tuple v2.TupleTypeInfo
	for _, element := range info.Elems {
		converted, err := convertType(element)
		if err != nil {
			return nil, err
		}
		tuple.Elems = append(tuple.Elems, converted)
	}
	return tuple, nil
}

func convertUserType(info gocql.UDTTypeInfo) (v2.TypeInfo, error) {
	udt := v2.UDTTypeInfo{Keyspace: info.KeySpace, Name: info.Name}
	for _, field := range info.Elements {
		converted, err := convertType(field.Type)
		if err != nil {
			return nil, err
		}
		udt.Elements = append(udt.Elements, v2.UDTField{Name: field.Name, Type: converted})
	}
	return udt, nil
}

// parseCustom looks up a Java class, such as that of a vector, in v2.GlobalTypes. Driver v2 panics if it is not there.
func parseCustom(class string) (_ v2.TypeInfo, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = ownership.Invalid("column type", class, fmt.Sprintf("must be known to driver v2 (%v)", p), "register it in v2.GlobalTypes")
		}
	}()
	return v2.NewNativeType(protocolVersion, v2.TypeCustom, class), nil
}
