package gocqlv2

import (
	"context"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	v2 "github.com/apache/cassandra-gocql-driver/v2"
	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

// fieldsOf returns the exported fields of a configuration by their names in the lists.
func fieldsOf(prefix string, settings reflect.Value) map[string]reflect.Value {
	fields := map[string]reflect.Value{}
	for field, value := range settings.Fields() {
		name := prefix + field.Name
		switch {
		case !field.IsExported():
		case !slices.Contains(nestedFields, name):
			fields[name] = value
		case value.Kind() != reflect.Pointer || !value.IsNil():
			for inner, value := range fieldsOf(name+".", reflect.Indirect(value)) {
				fields[inner] = value
			}
		}
	}
	return fields
}

func TestEveryFieldIsAccountedFor(t *testing.T) {
	fields := fieldsOf("", reflect.ValueOf(v2.ClusterConfig{SslOpts: &v2.SslOptions{}}))
	for name := range fields {
		if !slices.Contains(convertedFields, name) && !slices.Contains(unusedFields, name) && refusedFields[name] == "" {
			t.Errorf("%s is neither converted nor refused", name)
		}
	}
	for _, name := range convertedFields {
		if !fields[name].IsValid() {
			t.Errorf("driver v2 has no %s", name)
		}
	}
}

// callbacks has every interface of a configuration. None of its methods may be called.
type callbacks struct {
	v2.AddressTranslator
	v2.Authenticator
	v2.BatchObserver
	v2.Compressor
	v2.ConnectObserver
	v2.ConvictionPolicy
	v2.Dialer
	v2.FrameHeaderObserver
	v2.HostDialer
	v2.HostFilter
	v2.QueryObserver
	v2.ReconnectionPolicy
	v2.RetryPolicy
	v2.StreamObserver
	v2.StructuredLogger
	v2.Tracer
}

func setNonZero(name string, field reflect.Value) {
	switch {
	case name == "PoolConfig.HostSelectionPolicy":
		field.Set(reflect.ValueOf(v2.RoundRobinHostPolicy()))
	case name == "SerialConsistency":
		field.SetUint(uint64(v2.LocalSerial))
	case field.Kind() == reflect.Interface:
		field.Set(reflect.ValueOf(&callbacks{}))
	case field.Kind() == reflect.Func:
		field.Set(reflect.MakeFunc(field.Type(), nil))
	case field.Kind() == reflect.Slice:
		field.Set(reflect.ValueOf([]string{"node"}))
	case field.Kind() == reflect.String:
		field.SetString("text")
	case field.Kind() == reflect.Bool:
		field.SetBool(true)
	default:
		field.Set(reflect.ValueOf(protocolVersion).Convert(field.Type()))
	}
}

func TestEveryConvertedFieldArrives(t *testing.T) {
	unset := fieldsOf("", reflect.ValueOf(*convert(t, &v2.ClusterConfig{})))
	for _, name := range convertedFields {
		if strings.HasPrefix(name, "SslOpts.") { // see TestTLS
			continue
		}
		var cluster v2.ClusterConfig
		given := fieldsOf("", reflect.ValueOf(&cluster).Elem())[name]
		setNonZero(name, given)
		got := fieldsOf("", reflect.ValueOf(*convert(t, &cluster)))[name]
		if reflect.DeepEqual(got.Interface(), unset[name].Interface()) && (got.Kind() != reflect.Func || got.IsNil()) {
			t.Errorf("%s is dropped", name)
		}
		isPlain := given.Kind() != reflect.Interface && given.Kind() != reflect.Func
		if isPlain && !reflect.DeepEqual(given.Convert(got.Type()).Interface(), got.Interface()) {
			t.Errorf("%s is %v, want %v", name, got, given)
		}
	}
}

func TestUnknownFieldsAreRefused(t *testing.T) {
	type later struct {
		Port     int
		Token    string
		Optional bool
		SslOpts  *struct{ CaPath, Pin string }
	}
	err := refuseFields("", reflect.ValueOf(later{Port: 1, Token: "secret", SslOpts: &struct{ CaPath, Pin string }{"ca", "secret"}}))
	wantError(t, err, ownership.ErrInvalid, "Token is set", "SslOpts.Pin is set", "upgrade gocqlv2")
	for _, text := range []string{"secret", "Optional", "Port", "CaPath"} {
		if strings.Contains(err.Error(), text) {
			t.Errorf("%q is in: %v", text, err)
		}
	}
}

func TestRefusedSettingsAreNamedTogether(t *testing.T) {
	cluster := v2.NewCluster("node")
	cluster.Authenticator = v2.PasswordAuthenticator{Username: "app", Password: "secret"}
	cluster.ProtoVersion = 5
	cluster.SerialConsistency = v2.Quorum
	cluster.NextPagePrefetch = 0.5
	cluster.RegisteredTypes = v2.GlobalTypes.Copy()
	cluster.QueryObserver = &callbacks{}
	cluster.BatchObserver = &callbacks{}
	cluster.Tracer = &callbacks{}
	cluster.SslOpts = &v2.SslOptions{KeyPath: "-----BEGIN PRIVATE KEY----- secret", CertPath: "config_test.go"}
	converted, err := ClusterConfig(cluster)
	wantError(t, err, ownership.ErrInvalid, "ProtoVersion is 5", "SerialConsistency is QUORUM", "NextPagePrefetch is 0.5",
		"RegisteredTypes is set", "QueryObserver is set", "BatchObserver is set", "Tracer is set", "SslOpts.KeyPath is unusable")
	if converted != nil || strings.Contains(err.Error(), "secret") {
		t.Errorf("got %v with: %v", converted, err)
	}

	_, err = ClusterConfig(nil)
	wantError(t, err, ownership.ErrInvalid, "cluster is nil")
}

func TestListenersAreRefused(t *testing.T) {
	type metadata struct {
		CacheMode    int
		HostListener struct{ Listener any }
	}
	testutil.Must(t, refuseFields("", reflect.ValueOf(struct{ Metadata metadata }{metadata{CacheMode: 2}})))
	withListener := metadata{HostListener: struct{ Listener any }{&callbacks{}}}
	wantError(t, refuseFields("", reflect.ValueOf(struct{ Metadata metadata }{withListener})), ownership.ErrInvalid, "Metadata.HostListener", noListeners)
}

func TestTheCallersConfigurationIsUnchanged(t *testing.T) {
	fake := cqlfake.Start(t, cqlfake.Options{})
	build := func() *v2.ClusterConfig {
		cluster := configFor(fake)
		cluster.PoolConfig.HostSelectionPolicy = v2.TokenAwareHostPolicy(v2.DCAwareRoundRobinPolicy("datacenter1"))
		return cluster
	}
	cluster := build()
	connect(t, cluster)
	convert(t, cluster).Hosts[0] = "other"
	if !reflect.DeepEqual(cluster, build()) {
		t.Errorf("the configuration has become %+v", cluster)
	}
}

// recorder is a logger and every observer that can be converted.
type recorder struct {
	v2.StructuredLogger
	events sync.Map
}

func (r *recorder) Warning(message string, _ ...v2.LogField) { r.events.Store("log "+message, true) }

func (r *recorder) ObserveConnect(e v2.ObservedConnect) {
	r.events.Store("connect "+e.Host.ConnectAddressAndPort(), true)
}

func (r *recorder) ObserveFrameHeader(_ context.Context, e v2.ObservedFrameHeader) {
	r.events.Store("frame "+e.Opcode.String()+" "+e.Host.DataCenter(), true)
}

func (r *recorder) StreamContext(context.Context) v2.StreamObserverContext { return r }
func (r *recorder) StreamStarted(v2.ObservedStream)                        { r.events.Store("started", true) }
func (r *recorder) StreamAbandoned(v2.ObservedStream)                      {}
func (r *recorder) StreamFinished(v2.ObservedStream)                       { r.events.Store("finished", true) }

func TestObserversAndLogger(t *testing.T) {
	fake := cqlfake.Start(t, cqlfake.Options{})
	r := &recorder{}
	cluster := configFor(fake)
	cluster.Logger = r
	cluster.ConnectObserver = r
	cluster.FrameHeaderObserver = r
	cluster.StreamObserver = r
	testutil.Must(t, connect(t, cluster).Query("SELECT key FROM system.local").Exec())
	convert(t, cluster).Logger.Printf("node %d is down\n", 1)
	for _, event := range []string{"connect " + fake.Node(0).Address(), "frame RESULT datacenter1", "started", "finished", "log node 1 is down"} {
		if _, ok := r.events.Load(event); !ok {
			t.Errorf("no event %q", event)
		}
	}
}

func TestRetryPolicyRetriesOnlyIdempotentQueries(t *testing.T) {
	f := newFixture(t)
	cluster := configFor(f.fake)
	cluster.RetryPolicy = &v2.DowngradingConsistencyRetryPolicy{ConsistencyLevelsToTry: []v2.Consistency{v2.One}}
	session := connect(t, cluster)
	for _, idempotent := range []bool{false, true} {
		f.fake.Inject(cqlfake.Fault{Table: "plain", Answer: cqlfake.Timeout})
		q := session.Query("SELECT id FROM app.plain").Idempotent(idempotent)
		err := q.Exec()
		retried := err == nil && q.GetConsistency() == gocql.One
		if retried != idempotent {
			t.Errorf("idempotent %v: %v at %v", idempotent, err, q.GetConsistency())
		}
	}
}
