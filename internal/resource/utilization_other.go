//go:build !unix

package resource

import (
	"math"
	"time"
)

func processorTime() time.Duration { return 0 }

// FileLimit returns no real limit on this platform.
func FileLimit() int64 { return math.MaxInt32 }

// DiskBytes returns zeros on this platform.
func DiskBytes(string) (used, total uint64) { return 0, 0 }
