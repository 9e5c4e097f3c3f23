package gocqlv2

import (
	"reflect"
	"sync"
	"testing"

	v2 "github.com/apache/cassandra-gocql-driver/v2"
	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra/cqlfake"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
)

func withPolicy(policy v2.HostSelectionPolicy) *v2.ClusterConfig {
	return &v2.ClusterConfig{PoolConfig: v2.PoolConfig{HostSelectionPolicy: policy}}
}

func TestHostPoliciesKeepTheirOptions(t *testing.T) {
	for _, c := range []struct {
		from v2.HostSelectionPolicy
		want gocql.HostSelectionPolicy
	}{
		{v2.RoundRobinHostPolicy(), gocql.RoundRobinHostPolicy()},
		{v2.DCAwareRoundRobinPolicy("west"), gocql.DCAwareRoundRobinPolicy("west")},
		{v2.RackAwareRoundRobinPolicy("west", "r2"), gocql.RackAwareRoundRobinPolicy("west", "r2")},
		{v2.SingleHostReadyPolicy(v2.DCAwareRoundRobinPolicy("west")), gocql.SingleHostReadyPolicy(gocql.DCAwareRoundRobinPolicy("west"))},
		{v2.TokenAwareHostPolicy(v2.DCAwareRoundRobinPolicy("west")), gocql.TokenAwareHostPolicy(gocql.DCAwareRoundRobinPolicy("west"))},
		{v2.TokenAwareHostPolicy(v2.RoundRobinHostPolicy(), v2.ShuffleReplicas()), gocql.TokenAwareHostPolicy(gocql.RoundRobinHostPolicy(), gocql.ShuffleReplicas())},
		{
			v2.TokenAwareHostPolicy(v2.RoundRobinHostPolicy(), v2.NonLocalReplicasFallback()),
			gocql.TokenAwareHostPolicy(gocql.RoundRobinHostPolicy(), gocql.NonLocalReplicasFallback()),
		},
	} {
		if got := convert(t, withPolicy(c.from)).PoolConfig.HostSelectionPolicy; !reflect.DeepEqual(got, c.want) {
			t.Errorf("got %#v, want %#v", got, c.want)
		}
	}
}

// dcAwareRR has the name of a policy of the driver.
type dcAwareRR struct {
	v2.HostSelectionPolicy
	local string
}

func TestUnknownHostPoliciesAreRefused(t *testing.T) {
	custom := &dcAwareRR{local: "west"}
	for _, policy := range []v2.HostSelectionPolicy{custom, v2.TokenAwareHostPolicy(custom), v2.SingleHostReadyPolicy(custom), v2.TokenAwareHostPolicy(nil), (*dcAwareRR)(nil)} {
		_, err := ClusterConfig(withPolicy(policy))
		wantError(t, err, ownership.ErrInvalid, "PoolConfig.HostSelectionPolicy")
	}
	for _, later := range []any{
		struct{ localDC string }{"west"},
		struct{ local bool }{true},
		struct{ local []string }{[]string{"west"}},
		struct {
			local      string
			noFailover bool
		}{"west", true},
	} {
		if hasKnownOptions("dcAwareRR", reflect.ValueOf(later)) {
			t.Errorf("%+v is accepted", later)
		}
	}
}

func TestQueriesStayInTheDataCenter(t *testing.T) {
	for name, restrict := range map[string]func(*v2.ClusterConfig){
		"policy": func(c *v2.ClusterConfig) {
			c.PoolConfig.HostSelectionPolicy = v2.TokenAwareHostPolicy(v2.DCAwareRoundRobinPolicy("west"))
		},
		"filter": func(c *v2.ClusterConfig) { c.HostFilter = v2.DataCenterHostFilter("west") },
	} {
		t.Run(name, func(t *testing.T) {
			fake := cqlfake.Start(t, cqlfake.Options{Nodes: 4, DataCenters: []string{"east", "west"}})
			cluster := configFor(fake)
			restrict(cluster)
			session := connect(t, cluster)
			const query = "SELECT rack FROM system.local"
			var coordinators sync.Map
			fake.Observe(func(r cqlfake.Request) {
				if r.Kind == cqlfake.KindExecute && r.Statements[0].Text == query {
					coordinators.Store(r.Node.DataCenter(), true)
				}
			})
			for range 20 {
				testutil.Must(t, session.Query(query).Exec())
			}
			_, east := coordinators.Load("east")
			_, west := coordinators.Load("west")
			if east || !west {
				t.Errorf("east: %v, west: %v", east, west)
			}
		})
	}
}

func TestCallbacksSeeTheNode(t *testing.T) {
	fake := cqlfake.Start(t, cqlfake.Options{DataCenters: []string{"west"}})
	var seen sync.Map
	cluster := configFor(fake)
	cluster.HostFilter = v2.HostFilterFunc(func(h *v2.HostInfo) bool {
		seen.Store([4]string{h.HostID(), h.ConnectAddressAndPort(), h.DataCenter(), h.Version().String()}, true)
		return true
	})
	connect(t, cluster)
	want := [4]string{fake.Node(0).HostID(), fake.Node(0).Address(), "west", "v" + cqlfake.Version50}
	if _, ok := seen.Load(want); !ok {
		t.Errorf("the filter has not seen %v", want)
	}
	if convert(t, cluster).HostFilter.Accept(&gocql.HostInfo{}) {
		t.Error("a node without an address is accepted")
	}
}
