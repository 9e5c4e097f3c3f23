package cassandra_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"sync"
	"testing"
	"time"

	v2 "github.com/apache/cassandra-gocql-driver/v2"
	"github.com/gocql/gocql"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/cassandra/gocqlv2"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

// A paused node fills its sockets, so a write can time out in the middle of a frame. If the driver then sends another frame, the
// node stores its bytes as the last value of the first request.
func TestPausedNodeCorruptsNoRow(t *testing.T) {
	// The driver's WriteTimeout is 11 s by default. After the short pause, a fence still waits for the response to its cut frame.
	const short, shortPause = time.Second, 1800 * time.Millisecond
	for _, test := range []struct {
		name    string
		inCore  bool
		servers cluster.Cassandra
		pause   time.Duration
		config  func(*testing.T, *cluster.Cluster) *gocql.ClusterConfig
	}{
		{name: "defaults", pause: 3500 * time.Millisecond, config: defaultConfig},
		{name: "defaults and a long pause", pause: 13 * time.Second, config: defaultConfig},
		{name: "own Dialer", inCore: true, pause: shortPause, config: func(t *testing.T, c *cluster.Cluster) *gocql.ClusterConfig {
			config := defaultConfig(t, c)
			config.WriteTimeout = short
			config.Dialer = smallBufferDialer{}
			return config
		}},
		{name: "own HostDialer", pause: shortPause, config: func(t *testing.T, c *cluster.Cluster) *gocql.ClusterConfig {
			config := defaultConfig(t, c)
			config.WriteTimeout = short
			config.HostDialer = smallBufferDialer{}
			return config
		}},
		{name: "driver v2", pause: 13 * time.Second, config: func(t *testing.T, c *cluster.Cluster) *gocql.ClusterConfig {
			own := v2.NewCluster(c.Addresses()...)
			own.Dialer = smallBufferDialer{}
			config, err := gocqlv2.ClusterConfig(own)
			testutil.Must(t, err)
			return config
		}},
		{name: "TLS", servers: cluster.Cassandra{TLS: true}, pause: 13 * time.Second, config: func(t *testing.T, c *cluster.Cluster) *gocql.ClusterConfig {
			config := defaultConfig(t, c)
			config.SslOpts = &gocql.SslOptions{Config: cluster.ClientIdentity().Config()}
			return config
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			if !test.inCore {
				cluster.FullOnly(t)
			}
			c := test.servers.ForTest(t)
			if !c.CanFault() || len(c.Nodes()) < 3 {
				t.Skip("not applicable: it takes three nodes that can be frozen")
			}
			writeDuringPause(t, c, func() *gocql.ClusterConfig { return test.config(t, c) }, test.pause)
		})
	}
}

func defaultConfig(_ *testing.T, c *cluster.Cluster) *gocql.ClusterConfig {
	config := gocql.NewCluster(c.Addresses()...)
	config.Logger = log.New(io.Discard, "", 0)
	return config
}

// smallBufferDialer opens sockets that are full after a few requests.
type smallBufferDialer struct{}

func (smallBufferDialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return conn, conn.(*net.TCPConn).SetWriteBuffer(64 << 10)
}

func (d smallBufferDialer) DialHost(ctx context.Context, host *gocql.HostInfo) (*gocql.DialedHost, error) {
	conn, err := d.DialContext(ctx, "tcp", net.JoinHostPort(host.ConnectAddress().String(), fmt.Sprint(host.Port())))
	if err != nil {
		return nil, err
	}
	return &gocql.DialedHost{Conn: conn}, nil
}

// pausedNode has two sessions, so that both the fence's frames and the user's own are cut.
type pausedNode struct {
	*testing.T
	ctx           context.Context
	cfg           cassandra.Config
	fenced, plain *cassandra.Client
	insert        string
}

// blobRow is a row whose last bound value is a blob.
type blobRow struct {
	key  string
	blob []byte
}

// newRows returns rows whose blobs have their key, and then one repeated byte.
func newRows(n, size int, filler byte) []blobRow {
	rows := make([]blobRow, n)
	for i := range rows {
		rows[i] = blobRow{fresh("row"), bytes.Repeat([]byte{filler}, size)}
		copy(rows[i].blob, rows[i].key)
	}
	return rows
}

func writeDuringPause(t *testing.T, c *cluster.Cluster, config func() *gocql.ClusterConfig, pause time.Duration) {
	// The filler becomes the fields that follow the blob. Zeros are a valid end of the fence's batch, and an x gives a plain insert a
	// timestamp that no retry exceeds.
	fencedRows := newRows(48, 250_000, 0)
	plainRows := newRows(300, 100_000, 'x')
	p := newPausedNode(t, config)
	tenures := p.holdOnSeveralCoordinators()
	writers := p.takeOver(fencedRows, tenures)
	for range 30 { // This prepares the statement on all nodes.
		testutil.Must(t, p.insertPlain(blobRow{key: fresh("row")}))
	}

	const rampUp = 800 * time.Millisecond // Later frames then wait behind the write that times out.
	testutil.Must(t, c.Node(0).Freeze())
	var writes sync.WaitGroup
	for i, row := range fencedRows {
		writes.Go(func() {
			time.Sleep(rampUp * time.Duration(i) / time.Duration(len(fencedRows)))
			if verdict, err := writers[i].Write(p.ctx, cassandra.CQL(p.insert, row.key, row.blob)); verdict != fence.Accepted {
				t.Errorf("%s: %v, %v", row.key, verdict, err)
			}
		})
	}
	for i, row := range plainRows {
		writes.Go(func() {
			time.Sleep(rampUp * time.Duration(i) / time.Duration(len(plainRows)))
			if err := testutil.Poll(time.Minute, func() error { return p.insertPlain(row) }); err != nil {
				t.Errorf("%s: %v", row.key, err)
			}
		})
	}
	time.Sleep(pause)
	testutil.Must(t, c.Node(0).Thaw())
	writes.Wait()
	testutil.Must(t, c.Heal(p.ctx))

	p.wantExact("fenced", fencedRows)
	p.wantExact("plain", plainRows)
	for _, tenure := range tenures {
		if tenure.State() == ownership.Lost {
			t.Errorf("the tenure of %s is lost: %v", tenure.Resource(), tenure.Err())
		}
	}
}

func newPausedNode(t *testing.T, config func() *gocql.ClusterConfig) *pausedNode {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	cfg := cassandra.Config{Keyspace: cluster.RunName("tenure_paused"), Owner: "tester", Replication: map[string]int{dataCenter: 3}, Hooks: ownership.Hooks{}}
	open := func(driver *gocql.ClusterConfig) *cassandra.Client {
		db, err := cassandra.Open(ctx, driver, cfg)
		testutil.Must(t, err)
		t.Cleanup(func() { db.Close(context.Background()) })
		return db
	}
	p := &pausedNode{T: t, ctx: ctx, cfg: cfg, fenced: open(config()), plain: open(config()), insert: "INSERT INTO " + cfg.Keyspace + ".blobs (p, c, v) VALUES (?, 0, ?)"}
	create := "CREATE TABLE IF NOT EXISTS " + cfg.Keyspace + ".blobs (p text, c int, v blob, PRIMARY KEY (p, c))"
	patient := config()
	patient.Timeout = time.Minute // A schema change on a busy machine can outlast the default.
	admin := open(patient)
	defer admin.Close(ctx)
	testutil.Must(t, admin.ChangeSchema(ctx, create, cassandra.AddColumns(cfg.Keyspace, "blobs")))
	return p
}

// holdOnSeveralCoordinators acquires resources under separate leases, so that some are renewed through the paused node.
func (p *pausedNode) holdOnSeveralCoordinators() []*ownership.Tenure {
	var tenures []*ownership.Tenure
	for range 6 {
		own, err := cassandra.New(p.ctx, p.fenced.Session(), p.cfg)
		testutil.Must(p, err)
		tenure, err := own.Acquire(p.ctx, fresh("resource"))
		testutil.Must(p, err)
		p.Cleanup(func() {
			tenure.Release(context.Background())
			own.Close(context.Background())
		})
		tenures = append(tenures, tenure)
	}
	return tenures
}

// takeOver returns a writer for each row. It prepares their statement on their coordinators.
func (p *pausedNode) takeOver(rows []blobRow, tenures []*ownership.Tenure) []*cassandra.Writer {
	blobs, err := p.fenced.Fence(p.ctx, "blobs")
	testutil.Must(p, err)
	var writers []*cassandra.Writer
	for i, row := range rows {
		w, err := blobs.TakeOver(p.ctx, tenures[i%len(tenures)], row.key)
		testutil.Must(p, err)
		_, err = w.Write(p.ctx, cassandra.CQL(p.insert, row.key, []byte{}))
		testutil.Must(p, err)
		writers = append(writers, w)
	}
	return writers
}

func (p *pausedNode) insertPlain(row blobRow) error {
	return p.plain.Session().Query(p.insert, row.key, row.blob).WithContext(p.ctx).Exec()
}

func (p *pausedNode) wantExact(kind string, rows []blobRow) {
	for _, row := range rows {
		var blob []byte
		var written int64
		testutil.Await(p, time.Minute, func() error {
			read := p.plain.Session().Query("SELECT v, WRITETIME(v) FROM "+p.cfg.Keyspace+".blobs WHERE p = ? AND c = 0", row.key)
			return read.WithContext(p.ctx).Consistency(gocql.All).Scan(&blob, &written)
		})
		if !bytes.Equal(blob, row.blob) {
			p.Errorf("the %s row %s has another value than was written, at the time %d", kind, row.key, written)
		}
	}
}
