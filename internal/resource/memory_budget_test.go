package resource

import "testing"

// Statements and caches give way to the memory that nothing can reclaim. That must leave the collector its room even if
// all of its limits are reached at once.
func TestUnreclaimableBudgetsFitInTheHeap(t *testing.T) {
	b := Divide(GoLimit(1 << 30))
	// Consumers pause at five quarters of their budget. Open segments take half of Caches, and so do the other caches
	// together at their smallest.
	server := b.Consuming/4*5 + b.Decoding + b.StreamRows + b.StreamBuffers + b.Feeding + b.Uploading + b.Caches
	standalone, separate := b.State(true), b.State(false)
	controller := func(s StateBudget) int64 {
		return s.Definitions + s.History + s.Records + s.Commits + s.RecentKeys + s.Audit + b.Inline
	}
	for role, bytes := range map[string]int64{
		"standalone": controller(standalone) + server + b.Uploading + 2*(standalone.Records+b.Inline),
		"controller": controller(separate),
		"server":     server + separate.Definitions + separate.Records + b.Inline,
	} {
		if full := int64(heapState{limit: uint64(b.Total)}.full()); bytes > full {
			t.Errorf("%s: the limits add up to %s of %s", role, Bytes(bytes), Bytes(full))
		}
	}
}
