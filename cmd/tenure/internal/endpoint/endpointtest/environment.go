package endpointtest

import (
	"os"
	"strings"
)

// UnsetVariables hides the user's settings of the tenure command from a test process.
func UnsetVariables() {
	for _, entry := range os.Environ() {
		name, _, _ := strings.Cut(entry, "=")
		if strings.HasPrefix(name, "TENURE_") {
			os.Unsetenv(name)
		}
	}
}
