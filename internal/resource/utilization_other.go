//go:build !unix

package resource

import "time"

func processorTime() time.Duration { return 0 }

// DiskBytes returns zeros on this platform.
func DiskBytes(string) (used, total uint64) { return 0, 0 }
