// Package delivery holds the parts of the cluster state that make each command take effect
// atomically and at most once, even though proposers retry commands and split large commands into
// several log entries.
package delivery

import (
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state/sortedmap"
)

// MaxResults limits the results kept to deduplicate retried commands.
const MaxResults = 1024

// Results caches the results of recent commands by idempotency key.
type Results struct {
	byKey sortedmap.Map[*pb.CachedResult]
	order sortedmap.Map[string] // idempotency keys by log index
}

// Get returns the cached result of a command.
func (r *Results) Get(key string) (*pb.CachedResult, bool) { return r.byKey.Get(key) }

// Add caches a result and evicts the oldest results.
func (r *Results) Add(a *pb.CachedResult) {
	r.Restore(a)
	for r.byKey.Len() > MaxResults {
		for at, old := range sortedmap.All(r.order, "") {
			r.order.Delete(at)
			r.byKey.Delete(old)
			break
		}
	}
}

// DropResponses removes the response messages, but keeps the keys and statuses.
func (r *Results) DropResponses() {
	for k, a := range sortedmap.All(r.byKey, "") {
		r.byKey.Set(k, &pb.CachedResult{Key: a.Key, Index: a.Index, Code: a.Code, Error: a.Error})
	}
}

// Snapshot emits the snapshot records in a deterministic order.
func (r *Results) Snapshot(put func(*pb.SnapshotRecord) bool) {
	for _, key := range sortedmap.All(r.order, "") {
		if a, ok := r.byKey.Get(key); ok {
			put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_CachedResult{CachedResult: a}})
		}
	}
}

// Restore loads a record that Snapshot emitted.
func (r *Results) Restore(v *pb.CachedResult) {
	r.byKey.Set(v.GetKey(), v)
	r.order.Set(sortedmap.Key64(v.GetIndex()), v.GetKey())
}
