package sink

import "github.com/tenure-go/tenure/internal/sinks/sinkrun"

// ErrGroupReset reaches the OnTrouble hooks when the group's offset of a partition was reset or deleted. The sink continues at its
// stored offset, and the error names the "tenure sink seek" command that moves it.
var ErrGroupReset = sinkrun.ErrGroupReset
