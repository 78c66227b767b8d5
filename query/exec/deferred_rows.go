package exec

import (
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/segment"
)

// deferredRows holds rows of remote segments that have passed the filter, and whose other columns
// (segPlan.late) have not been fetched. Collecting them across morsels, segments and workers lets
// their requests run concurrently. It is safe for concurrent use.
type deferredRows struct {
	mu      sync.Mutex
	morsels []morsel // each has docs instead of blocks
	rows    int
}

func (d *deferredRows) add(sp *segPlan, docs []uint32) {
	slices.Sort(docs) // a sink may have asked for blocks or chunks in reverse order
	d.mu.Lock()
	defer d.mu.Unlock()
	d.morsels, d.rows = append(d.morsels, morsel{sp: sp, docs: docs}), d.rows+len(docs)
}

// take removes and returns all rows, unless there are fewer than least.
func (d *deferredRows) take(least int) []morsel {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.rows < least {
		return nil
	}
	all := d.morsels
	d.morsels, d.rows = nil, 0
	return all
}

// deferredBatch returns the number of deferred rows from which they are read before the scan has ended.
func (q *query) deferredBatch() int {
	if _, unordered := q.op.(*rows); unordered && q.Leaf.Limit >= 0 {
		return int(min(q.Leaf.Limit, segment.BlockRows))
	}
	return segment.BlockRows
}

// deferChunk notes the rows of the current chunk. It returns errStop once the rows of this morsel
// alone reach the limit of a projection.
func (w *worker) deferChunk() error {
	for i := range w.chunk.N {
		w.deferred = append(w.deferred, w.chunk.Doc(i))
	}
	if _, unordered := w.q.op.(*rows); unordered && w.joins == nil && w.q.Leaf.Limit >= 0 && int64(len(w.deferred)) >= w.q.Leaf.Limit {
		w.deferred = w.deferred[:w.q.Leaf.Limit]
		return errStop
	}
	return nil
}

// runDeferred fetches the remaining columns of the deferred rows and passes the rows on, unless there
// are fewer than least.
func (w *worker) runDeferred(least int) error {
	morsels := w.q.remote.deferred.take(least)
	if morsels == nil {
		return nil
	}
	a := w.q.newReadAhead()
	defer a.close()
	for i := range morsels {
		m := &morsels[i]
		fg, docs := &fetchGroup{remote: m.sp.remote, users: 1}, rangesOf(m.docs)
		for _, c := range m.sp.late {
			fg.add(m.sp.Cols[c], docs, false)
		}
		m.ahead, m.fetchGroup, a.groups = a, i, append(a.groups, fg)
	}
	for i := range morsels {
		if err := w.runTimed(&morsels[i]); err != nil {
			return err
		}
	}
	return nil
}

// readDeferred passes on the rows of a morsel of deferredRows, once their columns have arrived.
func (w *worker) readDeferred(m *morsel) error {
	if err := w.await(m.ahead.begin(m.fetchGroup, nil)); err != nil {
		return err
	}
	if err := w.open(m.sp); err != nil {
		return err
	}
	for docs := range slices.Chunk(m.docs, scan.ChunkRows) {
		if err := w.checkpoint(); err != nil {
			return err
		}
		w.chunk = scan.Chunk{Docs: docs, N: len(docs)}
		w.chunk.Compact()
		if err := w.push(); err != nil {
			return err
		}
		if err := w.mem.Set(w.sink.Bytes()); err != nil {
			return err
		}
	}
	if w.joins == nil {
		return nil
	}
	return w.joins.Flush()
}
