package supervisor

import (
	"errors"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestShellLeavesNoProcess(t *testing.T) {
	var output strings.Builder
	err := Shell(t.Context(), "sleep 600 >/dev/null & printf $!; exit 7", &output)
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 7 {
		t.Errorf("the script ends with %v", err)
	}
	pid, err := strconv.Atoi(output.String())
	testutil.Must(t, err)
	testutil.Until(t, time.Minute, "its child has ended", func() bool { return syscall.Kill(pid, 0) != nil || isZombie(pid) })
}
