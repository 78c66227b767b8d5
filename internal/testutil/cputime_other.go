//go:build !unix

package testutil

import "time"

// CPUTime returns 0 on systems without getrusage.
func CPUTime() time.Duration { return 0 }
