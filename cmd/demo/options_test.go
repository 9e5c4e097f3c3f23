package main

import (
	"io"
	"strings"
	"testing"
)

func TestABadOptionGetsAnExample(t *testing.T) {
	for option, want := range map[string]string{
		"--seed=-1":       `--seed is "-1": it must be a whole number from 0 to 2^64-1, as in --seed=42`,
		"--unfenced=yes":  `--unfenced is "yes": it must be true or false, as in --unfenced=true`,
		"--kafka=h:0":     "as in --kafka=host1,host2:9092",
		"--cassandra=a b": "as in --cassandra=host1,host2:9042",
		"--page=8080":     "as in --page=127.0.0.1:8080",
		"--join=7000":     "as in --join=127.0.0.1:7000",
	} {
		if _, err := parse([]string{option}, noEnv, io.Discard); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", option, err, want)
		}
	}
}

func TestVariablesLoseTheirLineEndings(t *testing.T) {
	o, err := parse([]string{"--kafka=h"}, func(string) string { return " value \r\n" }, io.Discard)
	if err != nil || o.kafka.User != "value" || o.kafka.Password != " value " {
		t.Errorf("got %+v, %v", o.kafka, err)
	}
}
