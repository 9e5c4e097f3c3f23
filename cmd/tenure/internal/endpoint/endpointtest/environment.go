package endpointtest

import (
	"os"
	"strings"
)

// UnsetVariables hides the user's settings of the tenure command from a test process. It also unsets TENURE_SIZE, because
// the command warns about unknown variables. So testutil.Long is always false in that process.
func UnsetVariables() {
	for _, entry := range os.Environ() {
		name, _, _ := strings.Cut(entry, "=")
		if strings.HasPrefix(name, "TENURE_") {
			os.Unsetenv(name)
		}
	}
}
