package cqldriver

import "github.com/gocql/gocql"

const protocolVersion = 4

type (
	constructor     = func(byte, gocql.Type, string) gocql.NativeType
	forkConstructor = func(byte, gocql.Type) gocql.NativeType // from v1.17
)

// Native describes a type that is not a custom type.
func Native(id gocql.Type) gocql.NativeType { return construct(gocql.NewNativeType, id) }

func construct[F constructor | forkConstructor](newType F, id gocql.Type) gocql.NativeType {
	if fork, ok := any(newType).(forkConstructor); ok {
		return fork(protocolVersion, id)
	}
	return any(newType).(constructor)(protocolVersion, id, "")
}
