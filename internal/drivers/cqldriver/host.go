package cqldriver

import (
	"fmt"
	"net"
	"reflect"
	"runtime"
	"strconv"
	"sync"
	"weak"

	"github.com/gocql/gocql"
)

// Host is a *gocql.HostInfo.
type Host interface{ ConnectAddressAndPort() string }

type namedHost interface{ HostnameAndPort() string }

// untranslatedHost is a host of the fork from v1.17.1, which calls the AddressTranslator before each dial and does not expose the
// port that it returns. Other drivers translate a host when they discover it.
type untranslatedHost interface {
	UntranslatedConnectAddress() net.IP
	Port() int
	ScyllaShardCount() int // Earlier versions lack this method.
}

// translations maps a weak.Pointer[gocql.HostInfo] to its address from the latest Translate, until the host is collected.
var translations sync.Map

// Address returns the address and port that the driver's own dialer connects to.
func Address(host Host) string {
	info, _ := host.(*gocql.HostInfo)
	if address, found := translations.Load(weak.Make(info)); found {
		return address.(string)
	}
	return host.ConnectAddressAndPort()
}

// TLSAddress returns the address for which the driver's own dialer verifies a certificate. gocql uses the DNS name of a contact
// point. The fork uses the IP address from v1.15.
func TLSAddress(host Host) string {
	if named, ok := host.(namedHost); ok {
		return named.HostnameAndPort()
	}
	return Address(host)
}

// Translate updates the Address of a host that the driver is about to dial. translator is the session's, and may be nil.
func Translate(host *gocql.HostInfo, translator gocql.AddressTranslator) error {
	untranslated, ok := any(host).(untranslatedHost)
	if !ok || translator == nil {
		return nil
	}
	address, err := translate(untranslated, translator)
	if err != nil {
		return fmt.Errorf("translating the address %s: %w", untranslated.UntranslatedConnectAddress(), err)
	}
	setAddress(host, address)
	return nil
}

func setAddress(host *gocql.HostInfo, address string) {
	key := weak.Make(host)
	if _, known := translations.Swap(key, address); !known {
		runtime.AddCleanup(host, translations.Delete, any(key))
	}
}

// addressPort mirrors the type AddressPort of ScyllaDB's fork, which gocql lacks, so that reflection can convert between them.
type addressPort struct {
	Address net.IP
	Port    uint16
}

// translate calls a translator as the fork does. It calls an AddressTranslatorV2 by reflection, because gocql lacks its types.
func translate(host untranslatedHost, translator gocql.AddressTranslator) (string, error) {
	method := reflect.ValueOf(translator).MethodByName("TranslateHost")
	if !method.IsValid() || method.Type().NumIn() != 2 || method.Type().In(1).Name() != "AddressPort" {
		ip, port := translator.Translate(host.UntranslatedConnectAddress(), host.Port())
		return net.JoinHostPort(ip.String(), strconv.Itoa(port)), nil
	}
	own := reflect.ValueOf(addressPort{host.UntranslatedConnectAddress(), uint16(host.Port())})
	forkType := method.Type().In(1)
	if !own.CanConvert(forkType) {
		return "", fmt.Errorf("this version of Tenure does not know the fields of %v; upgrade Tenure, or use a gocql.AddressTranslatorFunc", forkType)
	}
	results := method.Call([]reflect.Value{reflect.ValueOf(host), own.Convert(forkType)})
	if err, failed := results[1].Interface().(error); failed {
		return "", err
	}
	translated := results[0].Convert(own.Type()).Interface().(addressPort)
	return net.JoinHostPort(translated.Address.String(), strconv.Itoa(int(translated.Port))), nil
}
