package resource

import "testing"

// Statements and caches give way to the memory that nothing can reclaim. That must leave the collector its room even if
// all of its limits are reached at once. Buffers of a fixed size, such as the controller's recent keys, come on top.
func TestUnreclaimableBudgetsFitInTheHeap(t *testing.T) {
	b := Divide(1 << 30)
	// Consumers pause at five quarters of their budget. Open segments take half of Caches, and so do the other caches
	// together at their smallest.
	server := b.Consuming/4*5 + b.Decoding + b.Caches
	standalone, separate := b.State(true), b.State(false)
	for role, bytes := range map[string]int64{
		"standalone": server + standalone.Definitions + standalone.History + 3*standalone.Records + standalone.Commits,
		"controller": separate.Definitions + separate.History + separate.Records + separate.Commits,
		"server":     server + separate.Definitions + separate.Records,
	} {
		if full := int64(heapState{limit: uint64(b.Total)}.full()); bytes > full {
			t.Errorf("%s: the limits add up to %s of %s", role, Bytes(bytes), Bytes(full))
		}
	}
}
