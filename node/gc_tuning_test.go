package node

import (
	"runtime"
	"runtime/metrics"
	"testing"
)

func TestSmallHeapsAreNotCollectedAllTheTime(t *testing.T) {
	ballast()
	runtime.GC()
	goal := []metrics.Sample{{Name: "/gc/heap/goal:bytes"}}
	metrics.Read(goal)
	if got := goal[0].Value.Uint64(); got < 2*ballastBytes {
		t.Errorf("the next collection comes at %d bytes", got)
	}
}
