package scatter

import (
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
)

// readWatermarks provides monotonic reads on the consuming partitions of streams. It records how many
// rows of each partition this broker's queries have seen. Each fragment carries the watermark and the
// server waits to reach it; otherwise COUNT(*) could decrease after a failover to a lagging replica. A sole
// replica needs this too: its own watermark is only as recent as its disk or its last heartbeat.
type readWatermarks struct {
	mu sync.Mutex
	m  map[partitionKey]uint64
	// kept is the size of m after the last eviction.
	kept int
}

type partitionKey struct{ table, partition uint32 }

// marks returns the row position that the server must have ingested in each consuming partition of
// asg before it reads. The result shared is the number of leading entries whose partitions are
// tracked for monotonic reads (see readWatermarks). The server's response updates the watermarks of
// these partitions.
func (l *leafRun) marks(st *clusterview.State, asg *routing.Assignment) (out []plan.SnapshotMark, shared int) {
	if l.leaf.Temporal != nil {
		return l.bucketMarks(st, asg), 0
	}
	if l.src.at == nil {
		return l.r.s.watermarks.marks(l.src.st, l.leaf.Table.ID, asg)
	}
	for _, name := range asg.Consuming {
		seg := l.src.st.Segment(l.leaf.Table.ID, name)
		if i := slices.IndexFunc(l.src.cut, func(m plan.SnapshotMark) bool { return m.Partition == seg.GetPartition() }); seg != nil && i >= 0 {
			out = append(out, l.src.cut[i])
		}
	}
	return out, 0
}

// marks returns the row position that a server must have ingested in each of asg's consuming
// partitions before it reads them. The partitions that are tracked for monotonic reads come first,
// and shared is their number.
func (w *readWatermarks) marks(st *clusterview.State, table uint32, asg *routing.Assignment) (out []plan.SnapshotMark, shared int) {
	var rest []plan.SnapshotMark
	for _, name := range asg.Consuming {
		seg := st.Segment(table, name)
		if seg == nil {
			continue
		}
		if schema.IsWritePartition(seg.Partition) {
			rest = append(rest, plan.SnapshotMark{Partition: seg.Partition, Seq: st.Tables[table].BucketOf(seg.Partition).NextSeq()})
			continue
		}
		w.mu.Lock()
		out = append(out, plan.SnapshotMark{Partition: seg.Partition, Seq: w.m[partitionKey{table, seg.Partition}]})
		w.mu.Unlock()
	}
	if out == nil {
		return rest, 0
	}
	return append(out, rest...), len(out)
}

// note advances the watermarks to the row positions that a server has reported. A position
// below the one that the request required (asked) means that the stream has lost rows, so the
// watermark is lowered.
func (w *readWatermarks) note(st *clusterview.State, table uint32, asked []plan.SnapshotMark, shown []stats.ReadWatermark) {
	if len(shown) == 0 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.m == nil {
		w.m = map[partitionKey]uint64{}
	}
	if len(w.m) > 2*w.kept {
		w.evictDropped(st)
	}
	for i, x := range shown {
		key := partitionKey{table, x.Partition}
		if cut := i < len(asked) && x.Rows < asked[i].Seq; cut && w.m[key] == asked[i].Seq || x.Rows > w.m[key] {
			w.m[key] = x.Rows
		}
	}
}

// evictDropped removes the entries of dropped tables. The caller holds mu.
func (w *readWatermarks) evictDropped(st *clusterview.State) {
	for key := range w.m {
		if st.Tables[key.table] == nil {
			delete(w.m, key)
		}
	}
	w.kept = len(w.m)
}
