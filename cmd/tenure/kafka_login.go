package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// kafkaLogin opens each connection with the current credentials.
type kafkaLogin struct {
	connection
	sasl string // The value of --kafka-sasl.
}

// options returns the options that reach the brokers. dialTimeout applies to TLS, where kgo.DialTimeout has no effect.
func (l kafkaLogin) options(dialTimeout time.Duration) []kgo.Opt {
	return l.optionsWith(dialTimeout, func() string { return l.currentPassword(l.try) })
}

func (l kafkaLogin) optionsWith(dialTimeout time.Duration, password func() string) []kgo.Opt {
	opts := []kgo.Opt{kgo.SeedBrokers(l.addresses...), kgo.ClientID("tenure"), kgo.DisableClientMetrics()}
	if l.tls {
		opts = append(opts, kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: dialTimeout}, Config: l.tlsConfig()}
			return dialer.DialContext(ctx, network, address)
		}))
	} else if l.endpoint.dial != nil {
		opts = append(opts, kgo.Dialer(l.endpoint.dial))
	}
	if l.endpoint.user != "" {
		opts = append(opts, kgo.SASL(l.mechanism(password)))
	}
	return opts
}

func (l kafkaLogin) check() error {
	switch {
	case l.sasl != "" && l.endpoint.user == "":
		return usageError("--kafka-sasl needs --kafka-user")
	case l.mechanism(nil) == nil:
		return usageError("--kafka-sasl is %.60q: it must be plain, scram-sha-256 or scram-sha-512", l.sasl)
	}
	return nil
}

// mechanism returns nil if --kafka-sasl names none.
func (l kafkaLogin) mechanism(password func() string) sasl.Mechanism {
	user := l.endpoint.user
	scramAuth := func(context.Context) (scram.Auth, error) { return scram.Auth{User: user, Pass: password()}, nil }
	switch strings.ToLower(l.sasl) {
	case "", "scram-sha-256":
		return scram.Sha256(scramAuth)
	case "scram-sha-512":
		return scram.Sha512(scramAuth)
	case "plain":
		return plain.Plain(func(context.Context) (plain.Auth, error) { return plain.Auth{User: user, Pass: password()}, nil })
	}
	return nil
}

// try logs in with a client of its own.
func (l kafkaLogin) try(ctx context.Context, password string) error {
	client, err := kgo.NewClient(l.optionsWith(trialTimeout, func() string { return password })...)
	if err != nil {
		return err
	}
	defer client.Close()
	err = ping(ctx, client)
	if errors.Is(err, kerr.SaslAuthenticationFailed) {
		return fmt.Errorf("%w: %w", errLoginRefused, err)
	}
	return err
}

// ping is client.Ping, which ignores ctx during the first exchange on a connection.
func ping(ctx context.Context, client *kgo.Client) error {
	pinged := make(chan error, 1)
	go func() { pinged <- client.Ping(ctx) }()
	select {
	case err := <-pinged:
		return err
	case <-ctx.Done():
		return errors.New("no broker answered in time")
	}
}
