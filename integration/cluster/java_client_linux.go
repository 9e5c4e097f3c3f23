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
	java, classPath := client.forTest(t)
	return []string{java, "-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", "-cp", classPath}
}

// KafkaStreams returns a java command, and the class path of Kafka Streams in the version of the default brokers. It skips or
// fails the test as [JavaClient] does.
func KafkaStreams(t testing.TB) (java, classPath string) {
	t.Helper()
	return artifact{group: "org.apache.kafka", name: "kafka-streams", version: commonKafka.Version}.forTest(t)
}

// MirrorMaker returns the command of MirrorMaker 2. Append a properties file to run it. It skips or fails the test as [JavaClient] does.
func MirrorMaker(t testing.TB) []string {
	t.Helper()
	mirror := Kafka{Version: "3.9.1"}.artifact()
	mirror.name = "connect-mirror"
	java, classPath := mirror.forTest(t)
	return []string{java, "-Xmx384m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
		"-cp", classPath, "org.apache.kafka.connect.mirror.MirrorMaker"}
}

func (a artifact) forTest(t testing.TB) (java, classPath string) {
	t.Helper()
	java, err := findJava(t.Context(), javaMajor, javaCandidates())
	if err != nil && !underCI() {
		t.Skip("left out: ", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	lib, err := a.jars(t.Context(), sayTo(t.Output()))
	if errors.Is(err, errNoMaven) && !underCI() {
		t.Skip("left out: ", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	return java, filepath.Join(lib, "*")
}
