//go:build linux

package kafka_test

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/tenure-go/tenure/integration/cluster"
	"github.com/tenure-go/tenure/internal/base/retry"
	"github.com/tenure-go/tenure/internal/testing/testutil"
	"github.com/tenure-go/tenure/kafka"
)

// tokenSettings accept unsigned tokens, and ask for a new login every three seconds.
const tokenSettings = `sasl.enabled.mechanisms=SCRAM-SHA-256,OAUTHBEARER
listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="admin";
connections.max.reauth.ms=3000`

type tokenIssuer = func(context.Context) (oauth.Auth, error)

func tokenUntil(expiry time.Time) oauth.Auth {
	encode := base64.RawURLEncoding.EncodeToString
	claims := fmt.Appendf(nil, `{"sub":"admin","exp":%d}`, expiry.Unix())
	return oauth.Auth{Token: encode([]byte(`{"alg":"none"}`)) + "." + encode(claims) + "."}
}

func TestWorkerOutlastsItsTokenIssuer(t *testing.T) {
	cluster.FullOnly(t)
	ctx := t.Context()
	brokers, err := cluster.Kafka{Brokers: 1, Auth: true, Settings: tokenSettings}.Start(ctx)
	if errors.Is(err, cluster.ErrNoServer) {
		t.Skip(err)
	}
	testutil.Must(t, err)
	defer func() { testutil.Must(t, brokers.Close()) }()
	seeds := kgo.SeedBrokers(brokers.Addresses()...)
	valid := tokenUntil(time.Now().Add(time.Hour))
	expired := tokenUntil(time.Now().Add(-time.Hour))
	producer, err := kgo.NewClient(seeds, kgo.SASL(valid.AsMechanism()))
	testutil.Must(t, err)
	defer producer.Close()
	_, err = kadm.NewClient(producer).CreateTopics(ctx, 1, 1, nil, "in", "out")
	testutil.Must(t, err)

	var calls, committed atomic.Int64
	cfg := kafka.WorkerConfig{Transactions: &kafka.FenceConfig{}}
	cfg.Config = kafka.Config{Group: "g", Topics: []string{"in"}, Owner: "a", AllowSingleReplica: true}
	cfg.Work = func(ctx context.Context, p *kafka.Partition) error {
		calls.Add(1)
		for {
			batch, err := p.Next(ctx)
			if err == nil {
				_, err = p.CommitWith(ctx, batch[len(batch)-1], &kgo.Record{Topic: "out"})
			}
			if err != nil {
				return err
			}
			committed.Add(1)
		}
	}
	copyRecord := func() {
		before := committed.Load()
		testutil.Must(t, producer.ProduceSync(ctx, &kgo.Record{Topic: "in"}).FirstErr())
		testutil.Until(t, time.Minute, "the record is committed", func() bool { return committed.Load() > before })
	}
	testutil.Must(t, kafka.CreateClaimsTopic(ctx, cfg.Config, seeds, kgo.SASL(valid.AsMechanism())))

	began := time.Now()
	_, err = kafka.NewWorker(ctx, cfg, seeds, kgo.SASL(expired.AsMechanism()))
	t.Logf("an expired token fails after %v: %v", time.Since(began), err)
	if !errors.Is(err, kerr.SaslAuthenticationFailed) || time.Since(began) > 10*time.Second {
		t.Error("want a quick refusal")
	}

	const outage = 4 * time.Second
	var fault atomic.Pointer[tokenIssuer]
	inject := func(issuer tokenIssuer) {
		fault.Store(&issuer)
		time.AfterFunc(outage, func() { fault.Store(nil) })
	}
	login := oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
		if issuer := fault.Load(); issuer != nil {
			return (*issuer)(ctx)
		}
		return valid, nil
	})
	faults := map[string]tokenIssuer{
		"fails":                  func(context.Context) (oauth.Auth, error) { return oauth.Auth{}, errors.New("503") },
		"hangs":                  func(ctx context.Context) (oauth.Auth, error) { return oauth.Auth{}, retry.Sleep(ctx, time.Hour) },
		"returns expired tokens": func(context.Context) (oauth.Auth, error) { return expired, nil },
	}
	inject(faults["fails"])
	worker, err := kafka.NewWorker(ctx, cfg, seeds, kgo.SASL(login))
	testutil.Must(t, err)
	defer func() { testutil.Must(t, worker.Close(ctx)) }()
	copyRecord()
	for name, issuer := range faults {
		inject(issuer)
		time.Sleep(outage / 2)
		copyRecord()
		time.Sleep(2 * outage)
		copyRecord()
		if n := calls.Load(); n != 1 {
			t.Fatalf("after an issuer that %s, Work has been called %d times", name, n)
		}
	}
}
