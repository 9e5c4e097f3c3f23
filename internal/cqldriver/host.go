package cqldriver

import (
	"net"
	"reflect"
	"strconv"
	"sync"
)

// Host is a *gocql.HostInfo.
type Host interface{ ConnectAddressAndPort() string }

type namedHost interface{ HostnameAndPort() string }

// Address returns the address and port that the driver's own dialer connects to.
func Address(host Host) string {
	address := host.ConnectAddressAndPort()
	port := translatedPort(reflect.ValueOf(host).Elem())
	if port == 0 {
		return address
	}
	ip, _, _ := net.SplitHostPort(address)
	return net.JoinHostPort(ip, strconv.FormatUint(port, 10))
}

// translatedPort returns the port that an AddressTranslator has chosen, if the driver stores it apart from the node's own port.
// The fork does from v1.17, and has no accessor for it. Otherwise the result is 0.
func translatedPort(host reflect.Value) uint64 {
	translated := host.FieldByName("translatedAddresses")
	lock := host.FieldByName("mu")
	if !translated.IsValid() || !lock.IsValid() || lock.Type() != reflect.TypeFor[sync.RWMutex]() {
		return 0
	}
	mu := (*sync.RWMutex)(lock.Addr().UnsafePointer())
	mu.RLock()
	defer mu.RUnlock()
	port := field(field(translated, "CQL"), "Port")
	if !port.CanUint() {
		return 0
	}
	return port.Uint()
}

// TLSAddress returns the address for which the driver's own dialer verifies a certificate. gocql uses the DNS name of a contact
// point. The fork uses the IP address from v1.15.
func TLSAddress(host Host) string {
	if named, ok := host.(namedHost); ok {
		return named.HostnameAndPort()
	}
	return Address(host)
}

// field returns a field of a struct or of a pointer to one. The result is invalid if there is none, or a pointer is nil.
func field(v reflect.Value, name string) reflect.Value {
	v = reflect.Indirect(v)
	if v.Kind() != reflect.Struct {
		return reflect.Value{}
	}
	found, ok := v.Type().FieldByName(name)
	if !ok {
		return reflect.Value{}
	}
	value, _ := v.FieldByIndexErr(found.Index)
	return value
}
