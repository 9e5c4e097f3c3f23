package endpointtest

import (
	"os"
	"strings"
)

// UnsetVariables hides the user's settings of the tenure command from a test process. It keeps TENURE_SIZE, which selects
// the long tests.
func UnsetVariables() {
	for _, entry := range os.Environ() {
		name, _, _ := strings.Cut(entry, "=")
		if strings.HasPrefix(name, "TENURE_") && name != "TENURE_SIZE" {
			os.Unsetenv(name)
		}
	}
}
