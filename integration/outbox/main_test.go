//go:build linux

// Package outbox_test runs the relay of examples/sql/outbox on PostgreSQL and three brokers.
package outbox_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/examples/sql/outbox"
	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/ownership"
)

const (
	relayVariable = "TENURE_TEST_RELAY"
	patience      = 2 * time.Minute
)

func TestMain(m *testing.M) {
	spec := os.Getenv(relayVariable)
	if spec == "" {
		os.Exit(cluster.Run(child.WithBuilds(m)))
	}
	if err := runRelay(spec); err != nil {
		log.Fatal(err)
	}
}

type relaySpec struct {
	Database string
	Topic    string // Also the group.
	Slots    int
	Brokers  []string
	Proxies  map[string]string
}

// runRelay is a child process. It stops when its input ends.
func runRelay(text string) error {
	var spec relaySpec
	if err := json.Unmarshal([]byte(text), &spec); err != nil {
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	db, err := sql.Open("pgx", spec.Database)
	if err != nil {
		return err
	}
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, spec.Proxies[address])
	}
	cfg := kafka.Config{
		Group: spec.Topic, Slots: spec.Slots, Owner: newName(), Hooks: ownership.Hooks{printer{}},
		Timing: ownership.Timing{TTL: 5 * time.Second}, AllowShortSession: true,
	}
	client, err := kafka.Open(context.Background(), cfg, kgo.SeedBrokers(spec.Brokers...), kgo.Dialer(dial), kgo.DisableClientMetrics())
	if err != nil {
		return err
	}
	defer client.Close(context.Background())
	fmt.Println("open")
	if err := (outbox.Relay{DB: db, Kafka: client, Topic: spec.Topic}).Run(ctx); ctx.Err() == nil {
		return err
	}
	return nil
}

type printer struct{}

func (printer) OnTransition(tr ownership.Transition) { fmt.Println(tr.To, tr.Tenure.Token()) }
func (printer) OnTrouble(e ownership.TroubleEvent)   { fmt.Println("trouble:", e.Err) }

func newName() string { return "t" + strings.ToLower(rand.Text()[:10]) }

// newDatabase returns a database with the outbox, and its URL.
func newDatabase(t *testing.T) (*sql.DB, string) {
	server := "postgres://root@" + cluster.PostgreSQL.ForTest(t).Addresses()[0] + ":5432/"
	run := func(name, statement string) *sql.DB {
		db, err := sql.Open("pgx", server+name)
		testutil.Must(t, err)
		t.Cleanup(func() { db.Close() })
		db.SetMaxIdleConns(10)
		testutil.Await(t, patience, db.Ping)
		_, err = db.Exec(statement)
		testutil.Must(t, err)
		return db
	}
	name := newName()
	run("postgres", "CREATE DATABASE "+name)
	return run(name, outbox.Schema), server + name
}

func count(t *testing.T, db *sql.DB, from string) (n int) {
	t.Helper()
	testutil.Must(t, db.QueryRow("SELECT count(*) FROM "+from).Scan(&n))
	return n
}
