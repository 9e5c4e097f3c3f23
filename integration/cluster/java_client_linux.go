package cluster

import (
	"errors"
	"path/filepath"
	"testing"
)

// JavaClient returns a java command and its arguments, with a version of Kafka's Java client on the class path. Append a
// source file to run it. The empty version stands for that of the default brokers. Without Java or Maven, the test is
// skipped or fails as in [Kafka.ForTest].
func JavaClient(t testing.TB, version string) []string {
	t.Helper()
	client := commonKafka.artifact()
	if version != "" {
		client.name = "kafka-clients"
		client.version = version
	}
	java, err := findJava(t.Context(), javaMajor, javaCandidates())
	if err != nil && !underCI() {
		t.Skip("left out: ", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	lib, err := client.jars(t.Context(), sayTo(t.Output()))
	if errors.Is(err, errNoMaven) && !underCI() {
		t.Skip("left out: ", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	return []string{java, "-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", "-cp", filepath.Join(lib, "*")}
}
