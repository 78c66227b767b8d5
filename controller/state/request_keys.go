package state

import (
	"bytes"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// A client's idempotency key is retained for requestRetention, or until maxRequests newer keys exist.
const (
	requestRetention = 24 * time.Hour
	maxRequests      = 250_000
)

// requestKeys holds the idempotency keys that clients attached to commits. A key is recorded by the
// log entry that commits the rows, so either both take effect or neither does.
type requestKeys struct {
	byKey  sortedMap[*pb.RequestKey]
	byTime sortedMap[*pb.RequestKey]
}

func timeKey(r *pb.RequestKey) string {
	return key64(uint64(r.GetTimeMicros())) + string(r.GetKey())
}

// Claim records r, which may be nil. If the key is known, it fails with CodeDuplicateRequest for
// the same content and with CodeTokenReused for different content.
func (rs *requestKeys) Claim(e logEntry, r *pb.RequestKey) error {
	if r == nil {
		return nil
	}
	if old, ok := rs.byKey.Get(string(r.Key)); ok {
		if bytes.Equal(old.Digest, r.Digest) {
			return api.Errorf(clusterstate.CodeDuplicateRequest, "the request is already committed")
		}
		return api.Errorf(clusterstate.CodeTokenReused, "the idempotency key was already used for a different request")
	}
	if !r.CheckOnly {
		rs.evict(e.Command.TimeMicros)
		rs.Restore(&pb.RequestKey{Key: r.Key, Digest: r.Digest, TimeMicros: e.Command.TimeMicros})
	}
	return nil
}

// evict frees space for one key. It removes only a few expired keys, to keep each commit fast.
func (rs *requestKeys) evict(nowMicros int64) {
	const maxEvictions = 16
	evicted := 0
	for at, old := range entriesWithPrefix(rs.byTime, "") {
		if evicted == maxEvictions || rs.byKey.Len() < maxRequests && nowMicros-old.TimeMicros <= requestRetention.Microseconds() {
			return
		}
		rs.byTime.Delete(at)
		rs.byKey.Delete(string(old.Key))
		evicted++
	}
}

// Snapshot emits the snapshot records in a deterministic order.
func (rs *requestKeys) Snapshot(put func(*pb.SnapshotRecord) bool) {
	for r := range valuesWithPrefix(rs.byTime, "") {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_RequestKey{RequestKey: r}})
	}
}

// Restore loads a record that Snapshot emitted.
func (rs *requestKeys) Restore(r *pb.RequestKey) {
	rs.byKey.Set(string(r.GetKey()), r)
	rs.byTime.Set(timeKey(r), r)
}
