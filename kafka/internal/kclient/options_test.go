package kclient

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// The options that are in neither refusedOptions nor ignoredOptions.
const (
	forAllClients = `ClientID SoftwareNameAndVersion WithLogger ConnIdleTimeout Dialer DialTimeout DialTLSConfig DialTLS SeedBrokers
		MaxVersions MinVersions SASL WithHooks ConsiderMissingTopicDeletedAfter OnRebootstrapRequired DisableClientMetrics UserMetricsFn
		AlwaysRetryEOF MetadataMaxAge ProducerBatchCompression WithCompressor WithDecompressor DisableFetchCRCValidation
		DisableFetchSessions Rack BalanceRacks`
	unlessALeaseDependsOnThem = `RetryBackoffFn RequestRetries RetryTimeout RetryTimeoutFn MetadataMinAge`
	forInput                  = `RequestTimeoutOverhead BrokerMaxReadBytes MaxDecompressBatchBytes WithPools FetchMaxWait FetchMaxBytes FetchMinBytes
		FetchMaxPartitionBytes MaxConcurrentFetches ConsumeResetOffset FetchIsolationLevel KeepControlRecords ConsumePreferringLagFn
		RecheckPreferredReplicaInterval`
	forOutput     = `DefaultProduceTopic RecordPartitioner ProducerBatchMaxBytesFn`
	withoutEffect = `ProducerLinger StreamingCompression UnknownTopicRetries AllowIdempotentProduceCancellation ConcurrentTransactionsBackoff
		KeepRetryableFetchErrors RequireStableFetchOffsets OnPartitionsCallbackBlocked`
	// kgo accepts other values than the defaults only together with a refused option.
	refusedByKgo = `RequiredAcks MaxProduceRequestsInflightPerBroker ConsumeExcludeTopics ShareMaxRecords ShareMaxRecordsStrict ShareAckCallback`
)

func readText(t *testing.T, path string) string {
	text, err := os.ReadFile(path)
	testutil.Must(t, err)
	return string(text)
}

func optionsWithoutEffect() []string {
	names := strings.Fields(withoutEffect)
	for _, o := range ignoredOptions {
		names = append(names, o.option)
	}
	return names
}

func TestEveryOptionIsClassified(t *testing.T) {
	known := optionsWithoutEffect()
	for _, class := range []string{forAllClients, unlessALeaseDependsOnThem, forInput, forOutput, refusedByKgo} {
		known = append(known, strings.Fields(class)...)
	}
	for _, o := range refusedOptions {
		known = append(known, o.option)
	}
	folder, err := exec.CommandContext(t.Context(), "go", "list", "-f", "{{.Dir}}", "github.com/twmb/franz-go/pkg/kgo").Output()
	testutil.Must(t, err)
	config := filepath.Join(strings.TrimSpace(string(folder)), "config.go")
	report := t.Errorf
	// This module keeps the pinned version when a newer driver is tried in the main one.
	pinned := regexp.MustCompile(`twmb/franz-go (v\S+)`).FindStringSubmatch(readText(t, "../../../containertest/go.mod"))[1]
	if !strings.Contains(config, "@"+pinned+"/") {
		report = t.Logf
	}
	options := regexp.MustCompile(`(?m)^func ([A-Z]\w*)\(.*\) \w*Opt \{`).FindAllStringSubmatch(readText(t, config), -1)
	for _, option := range options {
		if !slices.Contains(known, option[1]) {
			report("kgo.%s is not classified", option[1])
		}
	}
	if len(options) != len(known) {
		report("kgo has %d options, and %d are classified", len(options), len(known))
	}
}

func TestOptionsWithoutEffectAreDocumented(t *testing.T) {
	page := readText(t, "../../../docs/reference/kafka.md")
	for _, name := range optionsWithoutEffect() {
		if !strings.Contains(page, "`"+name+"`") {
			t.Errorf("kgo.%s is missing", name)
		}
	}
}

func TestOwnClientsKeepWhatDescribesTheCluster(t *testing.T) {
	cl, err := New(time.Second, slices.Concat(offline, []kgo.Opt{
		kgo.Rack("r"), kgo.BalanceRacks(), kgo.DisableFetchSessions(), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.BrokerMaxWriteBytes(200 << 20), kgo.BrokerMaxReadBytes(1024), kgo.FetchMaxBytes(1024), kgo.RecordDeliveryTimeout(time.Second),
	}))
	testutil.Must(t, err)
	defer cl.Close()
	for option, want := range map[string]any{
		"Rack": "r", "BalanceRacks": true, "DisableFetchSessions": true, "WithCompressor": nil,
		"BrokerMaxWriteBytes": int32(200 << 20), "BrokerMaxReadBytes": int32(defaultRequestBytes), "RecordDeliveryTimeout": time.Duration(0),
	} {
		if got := cl.OptValue(option); got != want {
			t.Errorf("%s is %v, want %v", option, got, want)
		}
	}
}
