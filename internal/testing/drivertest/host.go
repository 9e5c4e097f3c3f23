// Package drivertest builds values of the driver for tests, with gocql and with its fork.
package drivertest

import (
	"net"
	"reflect"

	"github.com/gocql/gocql"
)

// Host returns the node 127.0.0.n. The ids of such nodes sort by n. The fork has no setters from v1.17.
func Host(n byte) *gocql.HostInfo {
	host := new(gocql.HostInfo)
	field(host, "connectAddress").Set(reflect.ValueOf(net.IPv4(127, 0, 0, n)))
	id := gocql.UUID{15: n}
	if stored := field(host, "hostId"); stored.Kind() == reflect.String {
		stored.SetString(id.String())
	} else {
		stored.Set(reflect.ValueOf(id))
	}
	return host
}

func field(host *gocql.HostInfo, name string) reflect.Value {
	f := reflect.ValueOf(host).Elem().FieldByName(name)
	return reflect.NewAt(f.Type(), f.Addr().UnsafePointer()).Elem()
}

// IsFork reports whether ScyllaDB's fork replaces gocql.
func IsFork() bool {
	_, found := reflect.TypeFor[*gocql.Query]().MethodByName("IsLWT")
	return found
}
