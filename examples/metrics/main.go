// Command metrics is a leader that serves Prometheus metrics at /metrics and a readiness probe at /readyz.
//
//	go run -C examples/metrics .
//	curl localhost:9464/metrics
//
// To fire the alert TenureStaleWrite, run two with -cassandra and different -listen addresses. Freeze the leader with
// kill -STOP until the other leads, then resume it with kill -CONT.
package main

import (
	"context"
	"flag"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	otelprometheus "go.opentelemetry.io/otel/exporters/prometheus"
	"go.opentelemetry.io/otel/sdk/metric"

	"github.com/tenure-go/tenure/cassandra"
	"github.com/tenure-go/tenure/examples/internal/example"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/health"
	"github.com/tenure-go/tenure/ownership/metrics"
)

var listen = flag.String("listen", "127.0.0.1:9464", "HTTP `address`")

func main() { example.Main(run) }

func run(ctx context.Context, env *example.Env) error {
	registry := prometheus.NewRegistry()
	exporter, err := otelprometheus.New(otelprometheus.WithRegisterer(registry))
	if err != nil {
		return err
	}
	hook, err := metrics.New(metric.NewMeterProvider(metric.WithReader(exporter)))
	if err != nil {
		return err
	}
	ready := new(health.Readiness)
	context.AfterFunc(ctx, ready.Stop)

	listener, err := net.Listen("tcp", *listen)
	if err != nil {
		return err
	}
	routes := http.NewServeMux()
	routes.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	routes.Handle("GET /readyz", ready)
	server := &http.Server{Handler: routes, ReadHeaderTimeout: 5 * time.Second}
	go server.Serve(listener)
	defer server.Close()
	env.Log.Printf("serving http://%s/metrics", listener.Addr())

	db, cfg, err := env.Cassandra(ctx,
		"CREATE TABLE IF NOT EXISTS tenure_examples.progress (job text, step int, at timestamp, PRIMARY KEY (job, step))",
		cassandra.AddColumns("tenure_examples", "progress"))
	if err != nil {
		return err
	}
	cfg.Owner, cfg.Hooks = listener.Addr().String(), append(ownership.Hooks{hook, ready}, cfg.Hooks...)
	progress, err := cassandra.NewFence(ctx, db, cassandra.FenceConfig{Keyspace: cfg.Keyspace, Table: "progress", Hooks: cfg.Hooks})
	if err != nil {
		return err
	}
	own, err := cassandra.New(ctx, db, cfg)
	if err != nil {
		return err
	}
	defer own.Close(context.WithoutCancel(ctx))
	ready.Probe(own)

	return ownership.Run(ctx, own, "metrics-example", func(ctx context.Context, t *ownership.Tenure) error {
		w, err := progress.TakeOver(ctx, t, "report")
		if err != nil {
			return err
		}
		env.Log.Printf("leading with token %d", t.Token())
		for err == nil {
			time.Sleep(200 * time.Millisecond) // the work
			_, err = w.Write(ctx, cassandra.CQL("UPDATE tenure_examples.progress SET at = ? WHERE job = ? AND step = ?", time.Now(), "report", 1))
		}
		return err
	})
}
