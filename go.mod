module github.com/tenure-go/tenure

go 1.26.0

// The drivers.
require (
	github.com/gocql/gocql v1.7.0
	github.com/scylladb/gocqlx/v2 v2.8.0
	github.com/twmb/franz-go v1.22.4
	github.com/twmb/franz-go/pkg/kadm v1.20.0
	github.com/twmb/franz-go/pkg/kfake v0.0.0-20260918054303-01f206a7e32c
	github.com/twmb/franz-go/pkg/kmsg v1.15.2
)

// The oldest versions that work, because each is a minimum for every application that imports this module.
require (
	github.com/robfig/cron/v3 v3.0.0
	github.com/spf13/cobra v1.7.0 // Earlier zsh completions cannot be sourced.
	github.com/spf13/pflag v1.0.5
	github.com/tidwall/btree v1.7.0
	go.opentelemetry.io/otel v1.20.0
	go.opentelemetry.io/otel/metric v1.20.0
	go.uber.org/goleak v1.3.0
	golang.org/x/sys v0.44.0 // Earlier versions match GO-2026-5024.
	golang.org/x/term v0.1.0
	golang.org/x/text v0.3.3 // Earlier decoders of UTF-16 match GO-2020-0015.
)

require (
	github.com/golang/snappy v0.0.4 // indirect
	github.com/hailocab/go-hostpool v0.0.0-20160125115350-e80d13ce29ed // indirect
	github.com/inconshreveable/mousetrap v1.1.0 // indirect
	github.com/klauspost/compress v1.20.5 // indirect
	github.com/pierrec/lz4/v4 v4.1.34 // indirect
	github.com/scylladb/go-reflectx v1.0.1 // indirect
	gopkg.in/inf.v0 v0.9.1 // indirect
)
