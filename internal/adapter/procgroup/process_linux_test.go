package procgroup

import (
	"os"
	"os/exec"
	"slices"
	"testing"

	"github.com/tenure-go/tenure/internal/testing/testutil"
)

func TestChildrenAreFoundWithAndWithoutTheKernelsList(t *testing.T) {
	child := exec.Command("sleep", "60")
	testutil.Must(t, child.Start())
	defer child.Wait()
	defer child.Process.Kill()
	want := []int{child.Process.Pid}
	if got := Children(os.Getpid()); !slices.Equal(got, want) {
		t.Errorf("Children = %v, want %v", got, want)
	}
	if got := scannedChildren(os.Getpid()); !slices.Equal(got, want) {
		t.Errorf("scannedChildren = %v, want %v", got, want)
	}
}
