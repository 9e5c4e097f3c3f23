package main

import (
	"slices"
	"testing"
	"testing/fstest"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestOnlyABreakOfAPromisedNameFails(t *testing.T) {
	promised := []string{
		"cassandra.Client.Revoke", "cassandra.Migrate", "kafka.Config", "kafka.Config.Group", "kafka.Open", "kafka.Partition", "kafka.Partition.StartAtEpoch",
		"memory.New", "ownership.Observer", "s3fence.New", "shard.Stateful.Do",
	}
	withSteps := []string{"cassandra.Migrate"}
	for change, passes := range map[string]bool{
		"tenure - ./kafka.Check: removed":                                                            true,
		"tenure - ./kafka.(*Partition).StartAt: removed":                                             true,
		"tenure - ./kafka.Config.Clock: removed":                                                     true,
		"tenure - ./cassandra.Migrate: removed":                                                      true,
		"tenure - ./ownership/lease.(*Ownership).Driver, method set of *Client: removed":             true,
		"tenure - package github.com/tenure-go/tenure/ownership/health: removed":                     true,
		"tenure - ./kafka.Open: changed from func(m/internal/set.A) to func(m/internal/group/set.A)": true,

		"tenure - ./kafka.Open: changed from func(m/internal/set.A) to func(m/internal/group/set.B)": false,
		"tenure - ./kafka.Open: changed from func() to func(int)":                                    false,
		"tenure - ./kafka.(*Partition).StartAtEpoch: removed":                                        false,
		"tenure - ./kafka.Config.Group: removed":                                                     false,
		"tenure - ./kafka.Config: old is comparable, new is not":                                     false,
		"tenure - ./ownership.Observer.Count: added":                                                 false,
		"tenure - ./ownership/shard.(*Stateful[S]).Do: removed":                                      false,
		"tenure - package github.com/tenure-go/tenure/ownership/memory: removed":                     false,
		"tenure - ./ownership/lease.(*Ownership).Revoke, method set of *Client: removed":             false,
		"s3fence - New: removed":                                                                     false,
		"tenure - ./internal/scheduling/jobs.Tick.Due: removed":                                      false,
		"a line of another form":                                                                     false,
	} {
		if err := judge(change, promised, withSteps); (err == nil) != passes {
			t.Errorf("%s: got %v, want it to pass: %t", change, err, passes)
		}
	}
}

func TestOnlyANewMarkedStepNamesABreak(t *testing.T) {
	const diff = "+- Open each session with `cassandra.Open`.\n" +
		" - **API:** `kafka.Old` is gone.\n" +
		"+- **API:** Replace `kafka.Partition.StartAt` with `StartAtEpoch`.\n"
	if got := namesInSteps(diff); !slices.Equal(got, []string{"kafka.Partition.StartAt"}) {
		t.Errorf("got %q", got)
	}
}

func TestCodeOfTheManualAndExamplesShowsNames(t *testing.T) {
	want := map[string]bool{
		"cassandra.Open": true, "kafka.Open": false, "kafka.Client.Close": true, "kafka.Config.Group": true, "kafka.Inspect": true,
		"kafka.Check": false, "kafka.Retry": false, "kafka.Hidden": false, "kafka.Observer.Slot": false, "kafka.Event.Slot": true,
	}
	var exported []string
	for name := range want {
		exported = append(exported, name)
	}
	shown, err := readMentions(fstest.MapFS{
		"README.md":             {Data: []byte("Check it with `cassandra.Open`, and read `Event.Slot`.")},
		"docs/guides/a.md":      {Data: []byte("```go\ndefer client.Close(ctx)\n```")},
		"examples/a/main.go":    {Data: []byte("cfg := Config{Group: name}")},
		"kafka/example_test.go": {Data: []byte("kafka.Inspect(ctx)")},
		"kafka/worker_test.go":  {Data: []byte("kafka.Hidden()")},
		"CONTRIBUTING.md":       {Data: []byte("`kafka.Retry`")},
	}, exported)
	testutil.Must(t, err)
	for name, isShown := range want {
		if shown.includes(name) != isShown {
			t.Errorf("%s is shown: %t, want %t", name, !isShown, isShown)
		}
	}
}
