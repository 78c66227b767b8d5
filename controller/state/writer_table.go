package state

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
)

// maxWriters limits how many writing processes are tracked for commit deduplication.
const maxWriters = 1000

// writerTable deduplicates the numbered commits of each writing process.
type writerTable struct {
	byID sortedMap[*pb.Writer]
}

// Has reports whether c was already applied.
func (ws *writerTable) Has(c *pb.CommitWrites) bool {
	w, ok := ws.byID.Get(c.Writer)
	return ok && (c.Number <= w.Acknowledged || slices.Contains(w.Applied, c.Number))
}

// Deduplicate reports whether c was already applied, and otherwise records it.
func (ws *writerTable) Deduplicate(e logEntry, c *pb.CommitWrites) bool {
	if c.Writer == "" {
		return false // a commit without a writer ID is deduplicated by its idempotency key
	}
	old, _ := ws.byID.Get(c.Writer)
	if old == nil {
		ws.evict()
		old = &pb.Writer{Id: c.Writer}
	}
	at, known := slices.BinarySearch(old.Applied, c.Number)
	if known || c.Number <= old.Acknowledged {
		return true
	}
	w := &pb.Writer{Id: c.Writer, Acknowledged: max(old.Acknowledged, c.Acknowledged), TimeMicros: e.Command.TimeMicros}
	w.Applied = slices.DeleteFunc(slices.Insert(slices.Clone(old.Applied), at, c.Number), func(n uint64) bool { return n <= w.Acknowledged })
	ws.byID.Set(w.Id, w)
	return false
}

// evict evicts the least recently active writers until another fits.
func (ws *writerTable) evict() {
	for ws.byID.Len() >= maxWriters {
		oldest := slices.MinFunc(slices.Collect(valuesWithPrefix(ws.byID, "")), func(a, b *pb.Writer) int {
			return cmp.Or(cmp.Compare(a.TimeMicros, b.TimeMicros), cmp.Compare(a.Id, b.Id))
		})
		ws.byID.Delete(oldest.Id)
	}
}

// Snapshot emits the snapshot records in a deterministic order.
func (ws *writerTable) Snapshot(put func(*pb.SnapshotRecord) bool) {
	for w := range valuesWithPrefix(ws.byID, "") {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Writer{Writer: w}})
	}
}

// Restore loads a record that Snapshot emitted.
func (ws *writerTable) Restore(v *pb.Writer) {
	ws.byID.Set(v.GetId(), v)
}
