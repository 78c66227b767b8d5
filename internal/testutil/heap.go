package testutil

import (
	"runtime"
	"runtime/metrics"
)

// AllocatedBytes returns the bytes that the process has allocated so far, including garbage. Small
// objects are counted with a delay.
func AllocatedBytes() int64 { return readMetric("/gc/heap/allocs:bytes") }

// LiveBytes collects garbage and returns the size of the remaining heap.
func LiveBytes() int64 {
	runtime.GC()
	return readMetric("/gc/heap/live:bytes")
}

func readMetric(name string) int64 {
	sample := []metrics.Sample{{Name: name}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64())
}
