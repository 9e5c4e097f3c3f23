package crontab

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestNumberThatOverflowsIsRefused(t *testing.T) {
	for _, minute := range []string{"4294967299", "1-4294967299", "*/4294967297", "*/2147483648", "5/4294967297", "?/4294967297", "*/99999999999999999999"} {
		if _, err := Parse(minute+" 3 * * *", time.UTC); !strings.Contains(fmt.Sprint(err), "the minute is") {
			t.Errorf("%q: got %v, want a refusal", minute, err)
		}
	}
}
