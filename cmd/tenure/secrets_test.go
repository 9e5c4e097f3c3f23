package main

import (
	"strings"
	"testing"
	"testing/synctest"
)

func TestStatusRepeatsNoSecretFlag(t *testing.T) {
	for _, flags := range []string{"--kafka-oauth-file=s3cret --kafka-oauth-extensions=key=s3cret", "--kafka-user=app --kafka-password-file=s3cret", "--kafka-cert=s3cret --kafka-key=s3cret"} {
		synctest.Test(t, func(t *testing.T) {
			if out := newSite(t, "east").want(3, "next: tenure", append(strings.Fields(flags), "status")...); strings.Contains(out, "s3cret") {
				t.Errorf("the output has the secret:\n%s", out)
			}
		})
	}
}

func TestUnknownFlagIsPrintedWithoutItsValue(t *testing.T) {
	for _, c := range []struct {
		args []string
		name string
	}{
		{[]string{"-ps3cret"}, "-p"},
		{[]string{"-p=s3cret"}, "-p"},
		{[]string{"-p", "s3cret"}, "-p"},
		{[]string{"-ps3cret\r"}, "-p"},
		{[]string{"-p'x' in -s3cret"}, "-p"},
		{[]string{"-password=s3cret"}, "-p"},
		{[]string{"--password=s3cret"}, "--password"},
		{[]string{"--password:s3cret"}, "--password"},
		{[]string{"--password s3cret"}, "--password"},
		{[]string{"--password", "s3cret "}, "--password"},
		{[]string{"---password=s3cret"}, "---password"},
		{[]string{"--=s3cret"}, "--"},
	} {
		for _, args := range [][]string{append([]string{"status"}, c.args...), append(c.args, "list"), append([]string{"run", "job"}, c.args...)} {
			if out := (cli{T: t}).want(2, "unknown flag: "+c.name+"\n", args...); strings.Contains(out, "s3cret") {
				t.Errorf("%q prints the secret:\n%s", args, out)
			}
		}
	}
}

func TestFlagWithATypographicDashIsNotPrinted(t *testing.T) {
	for _, flag := range []string{"–password=s3cret", "–ps3cret", "—password=s3cret", "−ps3cret", "–-password=s3cret"} {
		for _, command := range []string{"status", "list", "doctor", "holder", "run"} {
			if out := (cli{T: t}).want(2, "argument 2 starts with the typographic dash", command, flag); strings.Contains(out, "s3cret") {
				t.Errorf("%s %s prints the secret:\n%s", command, flag, out)
			}
		}
	}
}
