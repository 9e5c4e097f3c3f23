package worker_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/tenure-go/tenure/internal/records/sinkctl"
	"github.com/tenure-go/tenure/kafka"
	"github.com/tenure-go/tenure/kafka/internal/changelog"
	"github.com/tenure-go/tenure/kafka/internal/kafkatest"
	"github.com/tenure-go/tenure/kafka/internal/worker"
	"github.com/tenure-go/tenure/ownership"
	"github.com/tenure-go/tenure/ownership/fence"
)

func TestStateConfigFaults(t *testing.T) {
	group := kafka.Config{Group: "g", Topics: []string{"work", "xtra"}, Owner: "o"}
	_, err := kafka.NewWorker(t.Context(), kafka.WorkerConfig{Config: group, Work: copying, StateTopic: "work", MaxStateBytes: -1, ExternalOffsets: true})
	kafkatest.WantFaults(t, err, "WorkerConfig.ExternalOffsets", "WorkerConfig.StateTopic", "WorkerConfig.MaxStateBytes", "WorkerConfig.CoPartitioned")
	_, err = kafka.NewWorker(t.Context(), kafka.WorkerConfig{Config: group, Work: copying, MaxStateBytes: 1})
	kafkatest.WantFaults(t, err, "WorkerConfig.StateTopic")
	withState(t, 2, func(t *testing.T, w *world) {
		start := func(changelog string, topics ...string) error {
			cfg := kafka.WorkerConfig{Config: w.cfg, Handle: concatenate, StateTopic: changelog, CoPartitioned: true}
			cfg.Topics = topics
			worker, err := kafka.NewWorker(w.Ctx(), cfg, w.Opts(w.Dial)...)
			return errors.Join(err, worker.Close(w.Ctx()))
		}
		kafkatest.WantFaults(t, start("xtra", "work"), "topic xtra: cleanup.policy")
		kafkatest.WantFaults(t, start("out", "work"), "topic out: partitions")
		kafkatest.WantFaults(t, start("", "work", "dead"), "topic dead: partitions")
	})
}

func TestStateSurvivesARestart(t *testing.T) {
	inEachForm(t, func(t *testing.T, w *world, form func(*kafka.WorkerConfig)) {
		w.buildState(form)
		second := w.startHandler("second", concatenate, stateful, form)
		w.Send("work", 0, "a=3 b=- =x")
		w.wantOutput(builtOutput + "a=123 b= =x")
		second.stop()
		third := w.startHandler("third", concatenate, stateful, form)
		w.Send("work", 0, "b=2 =y")
		w.wantOutput(builtOutput + "a=123 b= =x b=2 =xy")
		w.wantChangelog(map[string]string{"a": "123", "b": "2", "": "xy"})
		if third.node.Heard("trouble with work") > 0 {
			t.Error("a healthy restore has reported trouble")
		}
	})
}

func TestChangelogIgnoresThePartitioner(t *testing.T) {
	withState(t, 3, func(t *testing.T, w *world) {
		w.Send("work", 2, "a=1 b=1 c=1 d=1 a=2")
		w.startHandler("a", concatenate, stateful)
		w.wantOutput("a=1 b=1 c=1 d=1 a=12")
		changes := 0
		for _, r := range w.CommittedRecords("state") {
			if r.Value != nil && r.Partition == 2 {
				changes++
			}
		}
		if changes != 4 {
			t.Errorf("partition 2 has %d changes, want one for each of 4 keys", changes)
		}
	})
}

func TestFailedAttemptLeavesNoState(t *testing.T) {
	inEachForm(t, func(t *testing.T, w *world, form func(*kafka.WorkerConfig)) {
		w.Send("work", 0, "a=1 a=2 b=1 a=3 b=2")
		var attempts atomic.Int32
		var events stateEvents
		w.startHandler("a", func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			output, _ := concatenate(ctx, r)
			if r.Offset == 1 && attempts.Add(1) < 15 {
				panic(kafka.ErrRetry)
			}
			return output, nil
		}, stateful, form, events.install)
		w.wantOutput("a=1 a=12 b=1 a=123 b=12")
		if restores, _ := events.seen(); len(restores) != 2 {
			t.Errorf("the retries have read the changelog: %v", restores)
		}
	})
}

func TestDeadLetterLeavesNoState(t *testing.T) {
	for _, form := range []func(*kafka.WorkerConfig){stateful, concurrently} {
		withState(t, 1, func(t *testing.T, w *world) {
			w.Send("work", 0, "a=1 a=bad a=2 a=output b=1 a=3 b=entry a=4")
			w.startHandler("a", func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
				output, _ := concatenate(ctx, r)
				switch string(r.Value) {
				case "bad":
					return nil, kafka.ErrBadRecord
				case "output":
					output[0].Value = make([]byte, 2<<20)
				case "entry":
					kafka.StateOf(ctx).Put(r.Key, make([]byte, 2<<20))
				}
				return output, nil
			}, stateful, form)
			w.wantOutput("a=1 a=12 b=1 a=123 a=1234")
			w.wantChangelog(map[string]string{"a": "1234", "b": "1"})
			if dead := w.CommittedRecords("dead"); len(dead) != 3 {
				t.Errorf("%d dead letters, want 3", len(dead))
			}
		})
	}
}

func TestRecordsWithoutAKeyShareTheirState(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.Send("work", 0, "=1 =2 =3")
		w.startHandler("a", func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
			defer time.Sleep(time.Millisecond)
			return concatenate(ctx, r)
		}, stateful, concurrently)
		w.wantOutput("=1 =12 =123")
	})
}

func TestMisusedStateMakesNoDeadLetter(t *testing.T) {
	for report, misuse := range map[string]func(*kafka.State, *kgo.Record){
		"not the record's key":        func(s *kafka.State, _ *kgo.Record) { s.Get([]byte("other")) },
		"must be that key":            func(s *kafka.State, _ *kgo.Record) { s.Put([]byte("other"), nil) },
		"must be 1 for State.All":     func(s *kafka.State, _ *kgo.Record) { s.All()(func(_, _ []byte) bool { return true }) },
		"Tenure's barriers":           func(s *kafka.State, _ *kgo.Record) { s.Put([]byte(changelog.BarrierKey), []byte("1")) },
		"set WorkerConfig.StateTopic": func(*kafka.State, *kgo.Record) { kafka.StateOf(context.Background()).Get(nil) },
		"with State.Put":              func(_ *kafka.State, output *kgo.Record) { output.Topic = "state" },
	} {
		withState(t, 1, func(t *testing.T, w *world) {
			w.Send("work", 0, "a=1 a=2 a=3")
			a := w.startHandler("a", func(ctx context.Context, r *kgo.Record) ([]*kgo.Record, error) {
				output, _ := concatenate(ctx, r)
				if r.Offset == 1 {
					misuse(kafka.StateOf(ctx), output[0])
				}
				return output, nil
			}, stateful, concurrently)
			a.awaitReport(report)
			o := w.operator()
			status := o.await("the record is named", func(s *sinkctl.Status) bool { return s.Record != nil })
			o.wantOutcome(o.send(sinkctl.Skip, status, *status.Record+1), sinkctl.Applied)
			w.wantOutput("a=1 a=13")
			if len(w.CommittedRecords("dead")) > 0 {
				t.Errorf("%s: there is a dead letter", report)
			}
		})
	}
}

// Work ignores its failed commit. It must not commit a later record without the writes of the first.
func TestWorkCannotContinueAfterAFailedCommit(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.Send("work", 0, "a=1 a=2")
		refused := false
		w.startWorker("a", func(c *kafka.WorkerConfig) {
			stateful(c)
			c.Work = func(ctx context.Context, p *kafka.Partition) error {
				for {
					batch, err := p.Next(ctx)
					if err != nil {
						return err
					}
					for _, r := range batch {
						output, _ := concatenate(ctx, r)
						if !refused {
							refused = true
							output[0].Topic = "missing"
						}
						_, _ = p.CommitWith(ctx, r, output...)
					}
				}
			}
		})
		w.wantOutput("a=1 a=12")
	})
}

func TestUnknownCommitIsReadFromTheChangelog(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.buildState()
		w.Send("work", 0, "a=3")
		endTxn := w.NewGate(nil, kmsg.EndTxn)
		var events stateEvents
		w.startHandler("a", concatenate, stateful, inWork, events.install, func(c *kafka.WorkerConfig) {
			usual := c.Work
			c.Work = func(ctx context.Context, p *kafka.Partition) error {
				if p.Start() != 3 {
					return usual(ctx, p)
				}
				ctx, cancel := context.WithTimeout(ctx, time.Second)
				defer cancel()
				endTxn.Close()
				defer endTxn.Open()
				err := usual(ctx, p)
				if !errors.Is(err, ownership.ErrUnknown) {
					t.Errorf("the commit returned %v", err)
				}
				if verdict, err := p.Commit(t.Context(), nil); verdict != fence.NotApplied || errors.Is(err, ownership.ErrUnknown) {
					t.Errorf("the next commit returned %v, %v", verdict, err)
				}
				return err
			}
		})
		w.wantOutput(builtOutput + "a=123")
		w.Send("work", 0, "a=4")
		w.wantOutput(builtOutput + "a=123 a=1234")
		if restores, _ := events.seen(); len(restores) != 4 || restores[2].Offset == 0 {
			t.Errorf("the second restore must continue the first: %v", restores)
		}
	})
}

// Work may change the state without a new record, for example to expire keys.
func TestStateIsCommittedWithAnEarlierRecord(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.Send("work", 0, "a=1 a=2")
		a := w.startWorker("a", func(c *kafka.WorkerConfig) {
			stateful(c)
			c.Work = func(ctx context.Context, p *kafka.Partition) error {
				batch, _ := p.Next(ctx)
				w.wantAccepted(p.Commit(ctx, batch[1]))
				kafka.StateOf(ctx).Put([]byte("a"), []byte("x"))
				w.wantAccepted(p.CommitWith(ctx, batch[0], kafkatest.Text("done")...))
				_, pollErr := p.Poll(ctx)
				_, commitErr := p.CommitOffset(ctx, 0)
				for _, err := range []error{pollErr, commitErr, startAt(ctx, p, 0)} {
					if !errors.Is(err, worker.ErrOwnOffsets) {
						t.Errorf("Work has moved its offset without the state: %v", err)
					}
				}
				return nil
			}
		})
		w.wantOutput("done")
		a.stop()
		w.Send("work", 0, "a=3")
		w.startHandler("b", concatenate, stateful)
		w.wantOutput("done a=x3")
	})
}

func TestSeekKeepsTheState(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.buildState()
		w.startHandler("a", concatenate, stateful)
		o := w.operator()
		o.wantOutcome(o.send(sinkctl.Seek, o.setPaused(true), 2), sinkctl.Applied)
		o.setPaused(false)
		w.wantOutput(builtOutput + "a=122")
	})
}

func limitState(bytes int64) func(*kafka.WorkerConfig) {
	return func(c *kafka.WorkerConfig) { c.MaxStateBytes = bytes }
}

func TestFullStateBlocksUntilThereIsRoom(t *testing.T) {
	withState(t, 2, func(t *testing.T, w *world) {
		w.buildState() // It has 205 bytes.
		small := w.startHandler("small", concatenate, stateful, limitState(204))
		small.awaitReport("MaxStateBytes = 204: this partition needs 205 bytes")
		small.stop()

		failures := make(chan error, 100)
		w.startHandler("exact", concatenate, stateful, limitState(205), func(c *kafka.WorkerConfig) {
			c.OnFailure = func(f kafka.Failure) kafka.Decision {
				failures <- f.Err
				return kafka.Retry
			}
		})
		o := w.operator()
		o.await("the partition runs", func(s *sinkctl.Status) bool { return s.State == sinkctl.Running })
		w.Send("work", 1, "c=1")
		status := o.of("work/1").await("the partition is blocked", func(s *sinkctl.Status) bool { return s.State == sinkctl.Blocked })
		if err := <-failures; !errors.Is(err, kafka.ErrStateFull) || status.Record != nil || !strings.Contains(status.Cause, "MaxStateBytes") {
			t.Errorf("the failure is %v, and the status %+v", err, status)
		}
		w.Send("work", 0, "b=-")
		w.wantOutput(builtOutput + "b= c=1")
	})
}

func TestEndedTenureFreesItsState(t *testing.T) {
	withState(t, 1, func(t *testing.T, w *world) {
		w.buildState()
		a := w.startHandler("a", concatenate, stateful, limitState(300))
		w.Send("work", 0, "a=3")
		w.wantOutput(builtOutput + "a=123")
		a.node.Link.Cut()
		a.awaitReport("→ lost")
		a.node.Link.Heal()
		w.Send("work", 0, "a=4")
		w.wantOutput(builtOutput + "a=123 a=1234")
	})
}

func ExampleState() {
	var state kafka.State // A unit test needs no broker.
	state.Put([]byte("alice"), []byte("5"))
	state.Put([]byte("bob"), []byte("7"))
	state.Put([]byte("bob"), nil)
	for key, value := range state.All() {
		fmt.Printf("%s has %s\n", key, value)
	}
	// Output: alice has 5
}
