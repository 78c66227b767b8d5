package state

import (
	"github.com/alluviumdb/alluvium/api/pb"
)

// Each command takes effect atomically and at most once, even though proposers retry commands and
// split large commands into several log entries. commandResults, writerTable, requestKeys and
// commandParts provide this guarantee.

// maxResults limits the results kept to deduplicate retried commands.
const maxResults = 1024

// commandResults caches the results of recent commands by idempotency key.
type commandResults struct {
	byKey sortedMap[*pb.CachedResult]
	order sortedMap[string] // idempotency keys by log index
}

// Get returns the cached result of a command.
func (r *commandResults) Get(key string) (*pb.CachedResult, bool) { return r.byKey.Get(key) }

// Add caches a result and evicts the oldest results.
func (r *commandResults) Add(a *pb.CachedResult) {
	r.Restore(a)
	for r.byKey.Len() > maxResults {
		for at, old := range entriesWithPrefix(r.order, "") {
			r.order.Delete(at)
			r.byKey.Delete(old)
			break
		}
	}
}

// DropResponses removes the response messages, but keeps the keys and statuses.
func (r *commandResults) DropResponses() {
	for k, a := range entriesWithPrefix(r.byKey, "") {
		r.byKey.Set(k, &pb.CachedResult{Key: a.Key, Index: a.Index, Code: a.Code, Error: a.Error})
	}
}

// Snapshot emits the snapshot records in a deterministic order.
func (r *commandResults) Snapshot(put func(*pb.SnapshotRecord) bool) {
	for _, key := range entriesWithPrefix(r.order, "") {
		if a, ok := r.byKey.Get(key); ok {
			put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_CachedResult{CachedResult: a}})
		}
	}
}

// Restore loads a record that Snapshot emitted.
func (r *commandResults) Restore(v *pb.CachedResult) {
	r.byKey.Set(v.GetKey(), v)
	r.order.Set(key64(v.GetIndex()), v.GetKey())
}
