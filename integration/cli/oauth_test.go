//go:build linux

package cli

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/tenure-go/tenure/integration/child"
	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

// tokenSettings accept unsigned tokens, and end each session with its token. Only the start of the cluster uses SCRAM.
const tokenSettings = `sasl.enabled.mechanisms=SCRAM-SHA-256,OAUTHBEARER
listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="admin";
connections.max.reauth.ms=3600000`

var tokenHeader = base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`))

func tokenFor(life time.Duration) string {
	claims := fmt.Appendf(nil, `{"sub":"admin","exp":%d}`, time.Now().Add(life).Unix())
	return tokenHeader + "." + base64.RawURLEncoding.EncodeToString(claims) + "."
}

func TestCommandsOutlastShortTokensAndAFailingIssuer(t *testing.T) {
	cluster.FullOnly(t)
	const life = 20 * time.Second
	ctx := t.Context()
	brokers, err := cluster.Kafka{Brokers: 1, Auth: true, Settings: tokenSettings}.Start(ctx)
	if errors.Is(err, cluster.ErrNoServer) {
		t.Skip(err)
	}
	testutil.Must(t, err)
	defer func() { testutil.Must(t, brokers.Close()) }()
	tenure := command{"--kafka", brokers.Addresses()[0], "--allow-single-replica", "--kafka-oauth-extensions", "logicalCluster=one"}

	// Each caller has its own path. The issuer fails every other request, and lets the fifth hang.
	var counts sync.Map
	issuer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		count, _ := counts.LoadOrStore(r.URL.Path, new(atomic.Int32))
		switch n := count.(*atomic.Int32).Add(1); {
		case n == 5 && r.URL.Path == "/run":
			<-r.Context().Done()
		case n%2 == 1:
			http.Error(w, "busy", http.StatusServiceUnavailable)
		default:
			fmt.Fprint(w, tokenFor(life))
		}
	}))
	t.Cleanup(issuer.Close)
	fetch := func(path string) string {
		return fmt.Sprintf(`set -ex; token=$(curl --noproxy '*' -fsS %s/%s); echo "$token"`, issuer.URL, path)
	}

	file := filepath.Join(t.TempDir(), "token")
	testutil.Must(t, os.WriteFile(file, []byte(tokenFor(-time.Hour)), 0o600))
	expired := tenure.start(t, "--kafka-oauth-file", file, "status", "sink", "app")
	expired.want(1, "expired at")
	rotate := func() error { return os.WriteFile(file, []byte(tokenFor(life)), 0o600) }
	testutil.Must(t, rotate())
	background(t, func(ctx context.Context) (err error) {
		for err == nil && retry.Sleep(ctx, life/2) == nil {
			err = rotate()
		}
		return err
	})
	const job = "env | grep ^TENURE; sleep 70; echo finished"
	fromFile := tenure.start(t, "--kafka-oauth-file", file, "run", "a", "--", "sh", "-c", job)
	binary := child.WorkTree.Tenure(t)
	withVariable := command{"TENURE_KAFKA_OAUTH_COMMAND=" + fetch("run"), binary}.with(tenure...)
	fromCommand := start(t, "env", withVariable.with("--kafka-sasl", "OAUTHBEARER", "run", "b", "--", "sh", "-c", job)...)

	opts := []kgo.Opt{kgo.SeedBrokers(brokers.Addresses()...), kgo.SASL(oauth.Auth{Token: tokenFor(time.Hour)}.AsMechanism())}
	defer startBlockedWorker(t, opts).Close(ctx)
	operator := tenure.with("--kafka-oauth-command", fetch("operator"))
	testutil.Until(t, patience, "the status names the record", func() bool {
		status := operator.start(t, "status", "sink", "app")
		_ = status.result() // The Worker may still be joining.
		return strings.Contains(status.output(), "tenure sink skip app in/0 0")
	})
	operator.start(t, "sink", "skip", "app", "in/0", "0", "--yes").want(0, "applied")

	for _, p := range []*process{fromFile, fromCommand} {
		testutil.Until(t, 2*time.Minute, "the job finishes", func() bool { return strings.Contains(p.output(), "finished") })
		p.want(0, "TENURE_TOKEN=")
	}
	fromCommand.await("has not finished in time")
	for _, p := range []*process{expired, fromFile, fromCommand} {
		if text := p.output(); strings.Contains(text, tokenHeader) || strings.Contains(text, issuer.URL) || strings.Contains(text, "no child") {
			t.Errorf("the output has a secret, or an exit status was lost:\n%s", text)
		}
	}
}

func startBlockedWorker(t *testing.T, opts []kgo.Opt) *kafka.Worker {
	ctx := t.Context()
	client, err := kgo.NewClient(opts...)
	testutil.Must(t, err)
	defer client.Close()
	_, err = kadm.NewClient(client).CreateTopic(ctx, 1, 1, nil, "in")
	testutil.Must(t, err)
	testutil.Must(t, client.ProduceSync(ctx, &kgo.Record{Topic: "in"}).FirstErr())
	cfg := kafka.WorkerConfig{
		Config: kafka.Config{Group: "app", Topics: []string{"in"}, Owner: "a", AllowSingleReplica: true},
		Handle: func(context.Context, *kgo.Record) ([]*kgo.Record, error) { return nil, kafka.ErrBadRecord },
	}
	testutil.Must(t, kafka.CreateClaimsTopic(ctx, cfg.Config, opts...))
	worker, err := kafka.NewWorker(ctx, cfg, opts...)
	testutil.Must(t, err)
	return worker
}
