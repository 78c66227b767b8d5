package testutil

import (
	"runtime"
	"runtime/metrics"
)

// AllocatedBytes returns the bytes that the process has allocated so far, including garbage. It briefly stops the
// world. runtime/metrics does not, but counts small objects late, so that a test would be charged for its setup.
func AllocatedBytes() int64 {
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.TotalAlloc)
}

// LiveBytes collects garbage and returns the size of the remaining heap.
func LiveBytes() int64 {
	runtime.GC()
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64())
}
