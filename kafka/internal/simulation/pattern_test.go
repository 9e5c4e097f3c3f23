package simulation

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

// A stream with a pattern reads one topic for each table. Its start offset is the end of the log, which must apply to none of them.
const (
	tablePattern = `table-\d`
	tableNames   = 4 // The first table is never dropped, so that every member has work.
)

// A table is one topic of the pattern. A later topic with the same name is another table.
type table struct {
	topic     *topic
	keyPrefix string // No other table has it, so the paths of all tables can start at inputTopic.
}

// newPatternPlan adds changes of the tables to the faults of a seed. Any nine consecutive seeds have each service on all versions.
func newPatternPlan(seed uint64) plan {
	p := newPlan(seed)
	r := rand.New(rand.NewPCG(seed, 3))
	p.Service = []serviceKind{handleService, sinkService, workService}[(seed+(seed+2)/3)%3]
	p.Counter = counterSettings{}
	p.Worker = workerSettings{
		Pattern:     true,
		Concurrency: pick(r, 1, 4),
		DeadLetters: p.Service == handleService && oneIn(r, 2),
		Bursts:      oneIn(r, 2),
		Aborts:      oneIn(r, 2),
	}
	if p.Service != sinkService {
		p.Worker.Cost = pick(r, 0, 30*ms)
	}
	p.Faults = newFaults(r, p.Service)
	for range 3 + r.IntN(5) {
		p.Faults = append(p.Faults, randomFault(r, pick(r, createTable, createTable, dropTable), 50*sec))
	}
	if oneIn(r, 3) {
		p.Faults = append(p.Faults, randomFault(r, restartMembers, 40*sec))
	}
	return p
}

func TestPatternsUnderRandomFaults(t *testing.T) {
	testutil.SkipIfShort(t)
	requireBuildTag(t)
	first := testutil.Seed(t, 1)
	for i := range max(1, numberOfSeeds(t)/3) {
		p := newPatternPlan(first + i)
		t.Run(fmt.Sprint(p.Service, "/", p.Seed), func(t *testing.T) {
			t.Parallel()
			run(t, p)
		})
	}
}

// createFirstTable waits for the group's first start.
func (s *stream) createFirstTable() {
	s.w.poll(untilRunEnds, func() bool { return s.w.groups["stream"] != nil && len(s.w.groups["stream"].members) > 0 })
	s.addTable("table-0", s.w.Partitions)
}

// changeTable drops a random table if it exists, and creates it again for createTable.
func (s *stream) changeTable(kind faultKind) {
	w := s.w
	if len(s.tables) == 0 {
		return
	}
	name := fmt.Sprint("table-", 1+w.random.IntN(tableNames-1))
	if i := slices.IndexFunc(s.tables, func(t table) bool { return t.topic.name == name }); i >= 0 {
		s.dropTable(i)
	}
	if kind == createTable {
		s.addTable(name, 1+w.random.IntN(3))
	}
}

func (s *stream) addTable(name string, partitions int) {
	w := s.w
	number := w.nextID()
	var id [16]byte
	copy(id[:], fmt.Sprint("table ", number))
	w.note("FAULT %s is created with %d partitions", name, partitions)
	w.addTopic(name, partitions, id, false)
	w.extendFaults(0)
	t := table{topic: w.topic(name, id), keyPrefix: fmt.Sprint("t", number, "-")}
	s.tables = append(s.tables, t)
	s.produceTable(t) // No member knows the topic yet.
}

// dropTable stops waiting for the table's inputs. Their outputs can still follow, each once and in order.
func (s *stream) dropTable(i int) {
	t := s.tables[i]
	s.w.note("FAULT %s is deleted", t.topic.name)
	s.w.deleteTopic(t.topic)
	s.tables = slices.Delete(s.tables, i, i+1)
	for path, inputs := range s.expected {
		if !strings.HasPrefix(path.key, t.keyPrefix) {
			continue
		}
		for _, input := range inputs {
			delete(s.unanswered, input)
		}
	}
}

func (s *stream) produceTable(t table) {
	for partition := range t.topic.logs {
		for range s.inputsOfRound() {
			path := recordPath{from: inputTopic, key: t.keyPrefix + countedKey(partition, s.w.random.IntN(3))}
			s.produceOnPath(path, t.topic.name, partition)
		}
	}
}
