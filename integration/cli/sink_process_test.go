//go:build linux

package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"regexp"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gocql/gocql"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/sink"
	"github.com/tenure-go/tenure/sqlfence"
	"github.com/tenure-go/tenure/sqlfence/sqlsink"
)

const sinkVariable = "TENURE_TEST_REPAIRED_SINK"

// sinkProcess is a sink with the default policies. Each time that it applies a record, it stores the record's number in a new
// row, so a repeat shows.
type sinkProcess struct {
	Layout         string
	Brokers, Nodes []string
	Keyspace       string
	PostgreSQL     string
	Name           string // of the topic
	Group          string // Name if it is empty
	Owner          string
	KillAt         killPoint
}

// killPoint is the step of an operator's request at which the owner dies.
type killPoint string

const (
	beforeDecision killPoint = "before the decision"
	beforeResult   killPoint = "between the decision and its result"
	afterResult    killPoint = "after the result"
)

func (k killPoint) reach(point killPoint) {
	if k == point {
		fmt.Println("killed")
		_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
		select {}
	}
}

// options let the process see the records of the claims log, which no kgo hook receives.
func (k killPoint) options() []kgo.Opt {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := (&net.Dialer{Timeout: 5 * time.Second}).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &killingConn{Conn: conn, at: k}, nil
	}
	return []kgo.Opt{kgo.Dialer(dial), kgo.WithDecompressor(k), kgo.ProducerBatchCompression(kgo.NoCompression())}
}

// requestTime matches a request that moves a partition.
var requestTime = regexp.MustCompile(`action\W+(?:skip|seek|accept)\W[^}]*?time\W+([^\\]+)`)

func (k killPoint) fetched(data []byte) {
	for _, match := range requestTime.FindAllSubmatch(data, -1) {
		if sent, _ := time.Parse(time.RFC3339, string(match[1])); sent.After(processStart) {
			k.reach(beforeDecision)
		}
	}
}

func (k killPoint) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	data, err := kgo.DefaultDecompressor().Decompress(src, codec)
	k.fetched(data)
	return data, err
}

type killingConn struct {
	net.Conn
	at         killPoint
	sentResult atomic.Bool
}

func (c *killingConn) Write(data []byte) (int, error) {
	if requestTime.Match(data) {
		c.at.reach(beforeResult)
		c.sentResult.Store(true)
	}
	return c.Conn.Write(data)
}

func (c *killingConn) Read(data []byte) (int, error) {
	n, err := c.Conn.Read(data)
	c.at.fetched(data[:n])
	if c.sentResult.Load() {
		c.at.reach(afterResult)
	}
	return n, err
}

var processStart = time.Now()

func exitOn(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func runSinkProcess(text string) {
	var p sinkProcess
	exitOn(json.Unmarshal([]byte(text), &p))
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	group := kafka.Config{Group: p.group(), Topics: []string{p.Name}, Owner: p.Owner, Timing: ownership.Timing{TTL: 6 * time.Second}, AllowShortSession: true, AllowSingleReplica: cluster.OnOneNode()}
	client := append(p.KillAt.options(), kgo.SeedBrokers(p.Brokers...), kgo.DisableClientMetrics())
	if p.Layout == "PostgreSQL" {
		exitOn(p.runSQL(ctx, sqlsink.Config{Kafka: group, Client: client}))
	} else {
		exitOn(p.runCassandra(ctx, sink.Config{Kafka: group, Client: client}))
	}
}

func (p sinkProcess) runSQL(ctx context.Context, cfg sqlsink.Config) error {
	db, err := sql.Open("pgx", p.PostgreSQL)
	exitOn(err)
	cfg.Fence, err = sqlfence.New(ctx, db, sqlfence.Config{Dialect: sqlfence.PostgreSQL})
	exitOn(err)
	return sqlsink.Run(ctx, cfg, func(ctx context.Context, tx *sql.Tx, records []*kgo.Record) error {
		for _, r := range records {
			if _, err := tx.ExecContext(ctx, "INSERT INTO numbers VALUES ($1, $2::text::int)", p.Name, string(r.Value)); err != nil {
				return err
			}
		}
		return nil
	})
}

func (p sinkProcess) runCassandra(ctx context.Context, cfg sink.Config) (err error) {
	cfg.Session, err = cassandra.Connect(ctx, gocql.NewCluster(p.Nodes...), cassandra.Config{Keyspace: p.Keyspace})
	exitOn(err)
	place := func(r *kgo.Record) string { return p.Name + " " + string(r.Key) }
	switch p.Layout {
	case "journal":
		cfg.Journal = cassandra.JournalConfig{Keyspace: p.Keyspace, AllowSingleReplica: cluster.OnOneNode(), Tables: []string{"journaled"}}
	case "keyed":
		cfg.Table = cassandra.FenceConfig{Keyspace: p.Keyspace, Table: "numbers"}
		cfg.Key = func(r *kgo.Record) []any { return []any{place(r)} }
	default:
		place = func(*kgo.Record) string { return p.Name + " a" }
		cfg.Table = cassandra.FenceConfig{Keyspace: p.Keyspace, Table: "numbers"}
		cfg.Partition = func(string, int32) []any { return []any{place(nil)} }
	}
	return sink.Run(ctx, cfg, func(r *kgo.Record) ([]cassandra.Statement, error) {
		n, err := strconv.Atoi(string(r.Value))
		return []cassandra.Statement{cassandra.CQL("INSERT INTO "+p.table()+" (place, id, n) VALUES (?, ?, ?)", place(r), rand.Text(), n)}, err
	})
}

func (p sinkProcess) group() string { return cmp.Or(p.Group, p.Name) }

func (p sinkProcess) table() string {
	if p.Layout == "journal" {
		return p.Keyspace + ".journaled"
	}
	return p.Keyspace + ".numbers"
}
