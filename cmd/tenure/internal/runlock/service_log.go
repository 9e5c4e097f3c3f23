package runlock

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tenure-go/tenure/cmd/tenure/internal/backend"
	"github.com/tenure-go/tenure/internal/drivers/kafkaname"
	"github.com/tenure-go/tenure/kafka"
)

// serviceLog reads what the services in --group do with one name. It is not safe for concurrent use.
type serviceLog struct {
	backend  *backend.Kafka
	resource string
	cfg      kafka.Config    // It does not change after the claims topic was found.
	found    bool            // The claims topic has existed.
	searched time.Time       // The last call of committedTopic.
	observer *kafka.Observer // Nil while the claims topic is missing.
}

// searchEvery limits how often a run lists the cluster's groups.
const searchEvery = 5 * time.Second

func (b kafkaLocks) newServiceLog(resource string) *serviceLog {
	cfg := b.Env.KafkaConfig(b.Env.Group)
	cfg.ClaimsTopic = b.Env.ClaimsTopicOf(cfg.Group)
	cfg.TokenFloor = 0 // --token-floor is for the job's tokens.
	return &serviceLog{backend: b.Kafka, resource: resource, cfg: cfg}
}

var errHiddenTopic = errors.New("the ACLs hide its claims topic")

// read returns the zero use if the group has no claims topic, and errHiddenTopic if it may have one.
func (s *serviceLog) read(ctx context.Context) (backend.Use, error) {
	if s.observer == nil {
		if err := s.open(ctx); err != nil || s.observer == nil {
			return backend.Use{}, err
		}
	}
	u, err := backend.ReadUse(ctx, s.observer, s.resource)
	if err != nil {
		s.close() // The topic may have been deleted.
	}
	return u, err
}

func (s *serviceLog) open(ctx context.Context) error {
	n, err := s.backend.Partitions(ctx, s.cfg.ClaimsTopic)
	if backend.IsDenied(err) {
		return fmt.Errorf("%w: %w", errHiddenTopic, err)
	}
	if err != nil {
		return err
	}
	if n == 0 {
		if s.found || time.Since(s.searched) < searchEvery {
			return nil
		}
		topic := s.committedTopic(ctx)
		s.searched = time.Now()
		if topic == "" {
			return nil
		}
		s.cfg.ClaimsTopic = topic
	}
	s.found = true
	s.observer, err = kafka.NewObserver(ctx, s.cfg, s.backend.Options...)
	return err
}

// committedTopic finds the claims topic of a running service that has another one than --claims-topic names. Renewals
// commit an offset on that topic. The result is "" if no member is visible.
func (s *serviceLog) committedTopic(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second) // One broker that is down must not stop the run.
	defer cancel()
	admin := s.backend.Admin
	slots := kafkaname.Slots(s.cfg.Group)
	listed, _ := admin.ListGroups(ctx)
	for name, group := range listed {
		service, isSession := kafkaname.ParseSession(name)
		renews := isSession && service == s.cfg.Group && group.ProtocolType == kafkaname.SessionProtocol
		if name == s.cfg.Group { // Without a slots topic, its offsets can be those of any consumer.
			renews, _ = s.backend.Visible(ctx, slots)
		}
		if !renews {
			continue
		}
		offsets, _ := admin.FetchOffsets(ctx, name)
		for topic := range offsets {
			if topic != slots {
				return topic
			}
		}
	}
	return ""
}

// close frees the log's state. The next read opens it again.
func (s *serviceLog) close() {
	_ = s.observer.Close(context.Background()) // It cannot fail.
	s.observer = nil
}
