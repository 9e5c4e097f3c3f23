package gocqlv2

import (
	"errors"
	"reflect"
	"slices"

	v2 "github.com/apache/cassandra-gocql-driver/v2"

	"github.com/tenure-go/tenure/ownership"
)

// Each exported field of v2.ClusterConfig is in one of these lists.
var (
	// nestedFields are the structs whose own fields are listed.
	nestedFields = []string{"Events", "Metadata", "PoolConfig", "SslOpts"}

	convertedFields = []string{
		"AddressTranslator", "AuthProvider", "Authenticator", "CQLVersion", "Compressor", "ConnectObserver", "ConnectTimeout",
		"Consistency", "ConvictionPolicy", "DefaultIdempotence", "DefaultTimestamp", "Dialer", "DisableInitialHostLookup",
		"DisableSkipMetadata", "Events.DisableNodeStatusEvents", "Events.DisableSchemaEvents", "Events.DisableTopologyEvents",
		"FrameHeaderObserver", "HostDialer", "HostFilter", "Hosts", "IgnorePeerAddr", "Keyspace", "Logger", "MaxPreparedStmts",
		"MaxRoutingKeyInfo", "MaxWaitSchemaAgreement", "NumConns", "PageSize", "PoolConfig.HostSelectionPolicy", "Port",
		"ProtoVersion", "ReconnectInterval", "ReconnectionPolicy", "RetryPolicy", "SerialConsistency", "SocketKeepalive",
		"SslOpts.CaPath", "SslOpts.CertPath", "SslOpts.Config", "SslOpts.EnableHostVerification", "SslOpts.KeyPath",
		"StreamObserver", "Timeout", "WriteCoalesceWaitTime", "WriteTimeout",
	}

	// unusedFields have no counterpart. refuseValues accepts the values that need none. Metadata.CacheMode sizes a cache that
	// Tenure's session does not have.
	unusedFields = []string{"Metadata.CacheMode", "NextPagePrefetch", "RegisteredTypes"}

	// refusedFields gives the reason for each field that must be nil.
	refusedFields = map[string]string{
		"BatchObserver":                 "Tenure's session has no v2.Batch to report",
		"QueryObserver":                 "Tenure's session has no v2.Query to report",
		"Tracer":                        "gocql sets a tracer with Session.SetTrace",
		"Metadata.HostListener":         noListeners,
		"Metadata.SchemaListener":       noListeners,
		"Metadata.SessionReadyListener": noListeners,
	}
)

const (
	noListeners = "Tenure's session has no listeners"
	clearInCopy = "clear it in a copy of the configuration"
)

// refuseFields refuses each non-zero field of a struct that is not known to be convertible. It never prints a value, because a
// field can hold a secret.
func refuseFields(prefix string, settings reflect.Value) error {
	var errs []error
	for field, value := range settings.Fields() {
		name := prefix + field.Name
		switch {
		case !field.IsExported() || value.IsZero():
		case slices.Contains(convertedFields, name) || slices.Contains(unusedFields, name):
		case refusedFields[name] != "":
			errs = append(errs, ownership.Invalid(name, "set", "must be unset, because "+refusedFields[name], clearInCopy))
		case slices.Contains(nestedFields, name):
			errs = append(errs, refuseFields(name+".", reflect.Indirect(value)))
		default:
			errs = append(errs, ownership.Invalid(name, "set", "must be unset, because this version of gocqlv2 does not know it", "upgrade gocqlv2, or "+clearInCopy))
		}
	}
	return errors.Join(errs...)
}

// gocqlPrefetch is the threshold that every session of gocql starts with, and the default of driver v2.
const gocqlPrefetch = 0.25

// refuseValues checks the fields that are convertible for some values only.
func refuseValues(from *v2.ClusterConfig) error {
	var errs []error
	if from.ProtoVersion != 0 && from.ProtoVersion != protocolVersion {
		errs = append(errs, ownership.Invalid("ProtoVersion", from.ProtoVersion, "must be 0 or 4, because Tenure's session uses version 4", clearInCopy))
	}
	if !slices.Contains([]v2.Consistency{0, v2.Serial, v2.LocalSerial}, from.SerialConsistency) {
		errs = append(errs, ownership.Invalid("SerialConsistency", from.SerialConsistency, "must be SERIAL or LOCAL_SERIAL", "set one of them, or leave it 0"))
	}
	if from.NextPagePrefetch != 0 && from.NextPagePrefetch != gocqlPrefetch {
		errs = append(errs, ownership.Invalid("NextPagePrefetch", from.NextPagePrefetch, "must be 0.25 or unset, because gocql sets it with Session.SetPrefetch", clearInCopy))
	}
	if from.RegisteredTypes != nil && from.RegisteredTypes != v2.GlobalTypes {
		errs = append(errs, ownership.Invalid("RegisteredTypes", "set", "must be unset, because values are encoded with v2.GlobalTypes", "register the types there, and "+clearInCopy))
	}
	return errors.Join(errs...)
}
