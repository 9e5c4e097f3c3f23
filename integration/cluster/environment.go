package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// variables name an existing cluster that tests may write to. They differ from the variables of the tenure command,
// whose cluster may be in production.
type variables struct{ addresses, user, password string }

var (
	cassandraVariables = variables{"TENURE_TEST_CASSANDRA", "TENURE_TEST_CASSANDRA_USER", "TENURE_TEST_CASSANDRA_PASSWORD"}
	kafkaVariables     = variables{"TENURE_TEST_KAFKA", "TENURE_TEST_KAFKA_USER", "TENURE_TEST_KAFKA_PASSWORD"}
)

// clientPrefixes begin the names of variables that direct the tenure command or a SQL client to a server.
var clientPrefixes = []string{"TENURE_CASSANDRA", "TENURE_KAFKA", "TENURE_KEYSPACE", "TENURE_GROUP", "PG", "MYSQL_"}

// unsetClientVariables hides the user's servers from drivers and child processes. For example, pgx and initdb read PGPORT.
func unsetClientVariables() {
	for _, entry := range os.Environ() {
		name, _, _ := strings.Cut(entry, "=")
		if slices.ContainsFunc(clientPrefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
			os.Unsetenv(name)
		}
	}
}

// serversVariable says how servers are started here, and in which order the ways are tried.
const serversVariable = "TENURE_SERVERS"

const (
	byJVM    = "jvm"
	byDocker = "containers"
)

// ways returns what serversVariable says. JVM processes come first by default: they come in every version that Maven has,
// and can have clocks that disagree.
func ways() ([]string, error) {
	text := os.Getenv(serversVariable)
	if text == "" {
		return []string{byJVM, byDocker}, nil
	}
	var order []string
	for way := range strings.SplitSeq(text, ",") {
		way = strings.TrimSpace(way)
		if way != byJVM && way != byDocker || slices.Contains(order, way) {
			return nil, fmt.Errorf("cluster: %s is %q: it must be %s, %s, or both with a comma, the preferred one first", serversVariable, text, byJVM, byDocker)
		}
		order = append(order, way)
	}
	return order, nil
}

// givenLimit lets containers come up that were started with the test, and is short enough for a mistyped address.
const givenLimit = time.Minute

// given is a cluster that the environment names.
type given struct {
	from           variables
	addresses      []string
	user, password string
}

// given returns nil when the environment names no cluster, or all faults of what it says.
func (v variables) given() (*given, error) {
	list, user, password := os.Getenv(v.addresses), os.Getenv(v.user), os.Getenv(v.password)
	if list == "" {
		return nil, nil
	}
	var faults []error
	g := &given{from: v, user: user, password: password}
	for a := range strings.SplitSeq(list, ",") {
		if a = strings.TrimSpace(a); a == "" {
			faults = append(faults, fmt.Errorf("cluster: %s is %q: it must be addresses with one comma between two, as 10.0.0.1,10.0.0.2", v.addresses, list))
			break
		}
		g.addresses = append(g.addresses, a)
	}
	if (user == "") != (password == "") {
		faults = append(faults, fmt.Errorf("cluster: set both %s and %s, or neither", v.user, v.password))
	}
	if err := errors.Join(faults...); err != nil {
		return nil, err
	}
	return g, nil
}

// connect waits until every given node lets a client log in; healthy looks at one.
func (g *given) connect(ctx context.Context, auth bool, healthy func(context.Context, string) error, say func(string, ...any)) (*Cluster, error) {
	if auth && g.user == "" {
		return nil, fmt.Errorf("%w: the test needs servers that ask for a login: set %s and %s for those of %s, or unset it",
			ErrNoServer, g.from.user, g.from.password, g.from.addresses)
	}
	say("waiting for %s=%s", g.from.addresses, strings.Join(g.addresses, ","))
	c := &Cluster{
		chosen: "addresses from the environment: " + strings.Join(g.addresses, ", "),
		user:   g.user, password: g.password, healthy: healthy,
	}
	for i, address := range g.addresses {
		c.nodes = append(c.nodes, &Node{cluster: c, name: fmt.Sprintf("node %d (%s)", i, address), address: address})
	}
	ctx, cancel := context.WithTimeoutCause(ctx, givenLimit, fmt.Errorf("no cluster after %s", givenLimit))
	defer cancel()
	if err := c.settle(ctx); err != nil {
		return nil, fmt.Errorf("cluster: %s=%s: %w", g.from.addresses, strings.Join(g.addresses, ","), err)
	}
	return c, nil
}

// underCI reports whether a test that cannot run must fail: CI is set, as every common CI service does, and not to false.
func underCI() bool {
	value := os.Getenv("CI")
	if yes, err := strconv.ParseBool(value); err == nil {
		return yes
	}
	return value != ""
}
