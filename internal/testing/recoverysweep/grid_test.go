package recoverysweep

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"time"
)

// A target is what becomes slow.
type target string

const (
	oneServer  target = "server"
	allServers target = "all"
	oneLink    target = "link"
	// These two cases begin with the loss of all connections.
	allLogins target = "logins"
	allDials  target = "dials"
)

// A change is what happens to the members during the delay.
type change string

const (
	noChange    change = "nothing"
	memberJoins change = "join"
	allStart    change = "start"
)

var (
	services   = []service{leaderService, shardService, sinkService}
	writeTimes = []time.Duration{2 * time.Millisecond, 50 * time.Millisecond, 200 * time.Millisecond}
	delays     = []time.Duration{300 * time.Millisecond, time.Second, 3 * time.Second, 10 * time.Second}
	targets    = []target{oneServer, allServers, oneLink, allLogins, allDials}
	changes    = []change{noChange, memberJoins, allStart}
)

// A point is one case of the sweep.
type point struct {
	service   service
	write     time.Duration // The usual time of a replicated write.
	delay     time.Duration
	affected  target
	meanwhile change
}

func (p point) String() string {
	return fmt.Sprintf("%s/%v/%v/%s/%s", p.service.name, p.write, p.delay, p.affected, p.meanwhile)
}

// grid returns all cases.
func grid() (points []point) {
	for _, s := range services {
		for _, write := range writeTimes {
			for _, delay := range delays {
				for _, affected := range targets {
					for _, meanwhile := range changes {
						points = append(points, point{s, write, delay, affected, meanwhile})
					}
				}
			}
		}
	}
	return points
}

// sample returns one case for each target. Together they have every service, and every value of the other dimensions.
func sample(seed uint64) (points []point) {
	random := rand.New(rand.NewPCG(seed, 0))
	write := shuffled(writeTimes, random)
	delay := shuffled(delays, random)
	meanwhile := shuffled(changes, random)
	for i, affected := range shuffled(targets, random) {
		s := services[i%len(services)]
		points = append(points, point{s, write[i%len(write)], delay[i%len(delay)], affected, meanwhile[i%len(meanwhile)]})
	}
	return points
}

func shuffled[T any](values []T, random *rand.Rand) (result []T) {
	for _, i := range random.Perm(len(values)) {
		result = append(result, values[i])
	}
	return result
}

// choices returns the random source of a case. It does not depend on which other cases run.
func (p point) choices(seed uint64) *rand.Rand {
	return rand.New(rand.NewPCG(seed, uint64(crc32.ChecksumIEEE([]byte(p.String())))))
}
