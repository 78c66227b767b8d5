package exec

import (
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/segment"
)

const (
	// maxReadAheadBytes limits the bytes prefetched per leaf. It sustains several GB/s at 30 ms store
	// latency.
	maxReadAheadBytes = 128 << 20
	// maxFetchGroupBytes is the size at which no more morsels are added to a fetchGroup, the unit
	// in which remote data is fetched.
	maxFetchGroupBytes = 16 << 20
	// denseRows is the number of matching rows per block at which output columns are prefetched
	// together with the filter columns. Fetching them only after filtering would then skip almost
	// no data.
	denseRows = 2
)

// fetchGroup is a set of row ranges of one remote segment that are fetched together.
type fetchGroup struct {
	remote  segment.Remote
	rows    []segment.Rows
	morsels []morsel
	// Guarded by readAhead.mu.
	users   int // number of unfinished morsels that need this data
	fetched segment.Prefetch
}

// add adds document ranges of a column to the group.
func (fg *fetchGroup) add(c *scan.Column, docs []segment.DocRange) {
	if id, ok := c.StoredID(); ok {
		fg.addStored(id, docs)
	} else if c.Path != nil {
		for _, id := range c.Path.Reads {
			fg.addStored(id, docs)
		}
	}
}

func (fg *fetchGroup) addStored(id uint32, docs []segment.DocRange) {
	i := slices.IndexFunc(fg.rows, func(r segment.Rows) bool { return r.Column == id })
	if i < 0 {
		i, fg.rows = len(fg.rows), append(fg.rows, segment.Rows{Column: id})
	}
	fg.rows[i].Docs = append(fg.rows[i].Docs, docs...)
}

// rangesOf covers ascending docs with ranges, coalescing nearby documents.
func rangesOf(docs []uint32) (out []segment.DocRange) {
	const near = 512
	for _, d := range docs {
		if n := len(out); n > 0 && d < out[n-1].To+near {
			out[n-1].To = d + 1
		} else {
			out = append(out, segment.DocRange{From: d, To: d + 1})
		}
	}
	return out
}

// readAhead prefetches the data of remote segments in scan order, one fetchGroup at a time. It
// keeps each group's data pinned in the cache until all morsels that read the data are done. It is
// safe for concurrent use.
type readAhead struct {
	groups []*fetchGroup
	window int64
	// slowStart limits the amount of prefetched data to the amount already consumed. It is set for
	// scans with a LIMIT, which may stop early.
	slowStart bool

	mu         sync.Mutex
	next       int // index of the first group that has been neither fetched nor skipped
	held, read int64
}

// begin starts fetching the data of a.groups[i], unless that has already started, and returns a
// handle to wait on. It also prefetches the following fetch groups within the budget, skipping any
// for which the optional callback useless returns true.
func (a *readAhead) begin(i int, useless func(*fetchGroup) bool) segment.Prefetch {
	a.mu.Lock()
	defer a.mu.Unlock()
	fg := a.groups[i]
	a.fetch(fg)
	for a.next = max(a.next, i+1); a.next < len(a.groups); a.next++ {
		// Prefetch the immediately following group even without budget. It may share cached data
		// with the current group, which could otherwise be evicted in between.
		if a.next > i+1 && !a.hasBudget(fg.remote) {
			break
		}
		if later := a.groups[a.next]; later.users > 0 && (useless == nil || !useless(later)) {
			a.fetch(later)
		}
	}
	return fg.fetched
}

func (a *readAhead) hasBudget(r segment.Remote) bool {
	if a.held >= a.window || a.slowStart && a.held >= a.read {
		return false
	}
	limit, held := r.CacheUsage()
	return held < limit/4*3
}

func (a *readAhead) fetch(fg *fetchGroup) {
	if fg.fetched == nil {
		fg.fetched = fg.remote.Fetch(fg.rows)
		a.held += fg.fetched.Bytes()
	}
}

// end marks one morsel of group i as done.
func (a *readAhead) end(i int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	fg := a.groups[i]
	if fg.users--; fg.users == 0 && fg.fetched != nil {
		a.held, a.read = a.held-fg.fetched.Bytes(), a.read+fg.fetched.Bytes()
		fg.fetched.Release()
		fg.fetched = nil
	}
}

// close releases all remaining fetches. The workers must have stopped.
func (a *readAhead) close() {
	for _, fg := range a.groups {
		if fg.fetched != nil {
			fg.fetched.Release()
		}
	}
}

func (q *query) newReadAhead() *readAhead {
	return &readAhead{window: min(q.remote.budget, maxReadAheadBytes)}
}

// planReads assigns the morsels of remote segments to fetch groups.
func (q *query) planReads(morsels []morsel) *readAhead {
	a := q.newReadAhead()
	a.slowStart = q.Leaf.Limit >= 0 && !q.Leaf.Aggregate
	var fg *fetchGroup
	a.read = q.remote.read
	bytes, all := int64(0), a.read
	for i := range morsels {
		m := &morsels[i]
		if m.sp.remote == nil {
			fg = nil
			continue
		}
		most := min(a.window/4, maxFetchGroupBytes)
		if a.slowStart {
			most = min(most, all/2)
		}
		if fg == nil || fg.remote != m.sp.remote || bytes >= most {
			fg, bytes = &fetchGroup{remote: m.sp.remote, morsels: morsels[i:i]}, 0
			a.groups = append(a.groups, fg)
		}
		m.ahead, m.fetchGroup = a, len(a.groups)-1
		fg.morsels, fg.users = fg.morsels[:len(fg.morsels)+1], fg.users+1
		n := m.sp.addReads(fg, m.blocks)
		bytes, all = bytes+n, all+n
	}
	return a
}

// endReads releases the data fetched by a scan.
func (q *query) endReads(a *readAhead) {
	a.close()
	q.remote.read = a.read
	for _, w := range q.workers {
		w.dropLate()
	}
}

// remoteBlocks returns the candidate blocks of a remote segment and decides whether non-filter
// columns are prefetched or fetched lazily.
func (q *query) remoteBlocks(sp *segPlan) []scan.Block {
	blocks := slices.DeleteFunc(sp.blocks(false), func(b scan.Block) bool {
		_, some := sp.Scans(b, nil)
		return !some
	})
	cols := slices.Clone(q.remote.joined)
	for _, x := range q.scanned() {
		cols = append(cols, sp.Computed(x).Cols...)
	}
	slices.Sort(cols)
	cols = slices.Compact(cols)
	_, listed := sp.Listed(scan.Block{})
	_, unordered := q.op.(*rows)
	few := unordered && q.Leaf.Limit >= 0 && q.Leaf.Limit <= segment.BlockRows
	if !few && (listed || sp.Rows() >= float64(denseRows*len(blocks))) {
		sp.early = cols
	} else {
		sp.late = cols
	}
	return blocks
}

// addReads adds to fetch group fg the column ranges that a scan of blocks is certain to read. It
// returns their estimated size in bytes.
func (sp *segPlan) addReads(fg *fetchGroup, blocks []scan.Block) (bytes int64) {
	var cols []int
	for _, b := range blocks {
		docs := []segment.DocRange{{From: b.From, To: b.From + uint32(b.N)}}
		if listed, ok := sp.Listed(b); ok {
			docs = rangesOf(listed)
		}
		cols, _ = sp.Scans(b, cols[:0])
		cols = append(cols, sp.early...)
		slices.Sort(cols)
		for _, i := range slices.Compact(cols) {
			c := sp.Cols[i]
			if fg.add(c, docs); c.Meta != nil && !c.IsBuildSide() {
				bytes += storedBytes(sp.Meta, c.Meta) * int64(b.N) / int64(sp.Docs)
			}
		}
	}
	return bytes
}

// storedBytes returns the size of the data that reading all rows of column c fetches.
func storedBytes(m *segment.Metadata, c *segment.ColumnMeta) int64 {
	bytes := c.Bytes
	if c.Encoding == segment.EncodingShredded {
		for _, id := range c.JSON.Inputs(nil) {
			bytes += m.Column(id).Bytes
		}
	}
	return int64(bytes)
}

// doRemote waits for the data of a remote morsel and runs it.
func (w *worker) doRemote(m *morsel) error {
	defer m.ahead.end(m.fetchGroup)
	if w.sink.Done() {
		return errStop
	}
	if w.skips(m) {
		return nil
	}
	useless := func(fg *fetchGroup) bool {
		return !slices.ContainsFunc(fg.morsels, func(m morsel) bool { return !w.skips(&m) })
	}
	if err := w.await(m.ahead.begin(m.fetchGroup, useless)); err != nil {
		return err
	}
	return w.read(m)
}

// skips reports whether the sink can skip every block of m.
func (w *worker) skips(m *morsel) bool {
	s, ok := w.sink.(skipper)
	return ok && !slices.ContainsFunc(m.blocks, func(b scan.Block) bool { return !s.SkipBlock(m.sp.Segment, b) })
}

// await waits for a fetch, yielding the CPU slot meanwhile.
func (w *worker) await(f segment.Prefetch) error {
	if f.Ready() {
		return f.Wait()
	}
	return w.cpu.RunBlocking(f.Wait)
}

// fetchLate fetches, for the rows that just passed the filter, the columns of a remote segment that
// were not prefetched. The data stays pinned until the next call.
func (w *worker) fetchLate() error {
	docs := []segment.DocRange{{From: w.chunk.From, To: w.chunk.From + uint32(w.chunk.N)}}
	if w.chunk.Docs != nil {
		docs = rangesOf(w.chunk.Docs)
	}
	var fg fetchGroup
	for _, i := range w.sp.late {
		fg.add(w.sp.Cols[i], docs)
	}
	f := w.sp.remote.Fetch(fg.rows)
	w.dropLate()
	w.late = f
	return w.await(f)
}

func (w *worker) dropLate() {
	if w != nil && w.late != nil {
		w.late.Release()
		w.late = nil
	}
}

// planFetch plans the fetch of the output columns of rows, with one fetch group per remote segment.
// It returns nil if all segments are local.
func (op *topN) planFetch(rows []topRow, groups []rowsOfSegment) *readAhead {
	if op.q.remote == nil {
		return nil
	}
	a := op.q.newReadAhead()
	for i := range groups {
		g := &groups[i]
		if g.remote = segment.RemoteOf(g.seg.Source); g.remote == nil {
			continue
		}
		docs := make([]uint32, len(g.at))
		for k, row := range g.at {
			docs[k] = rows[row].doc
		}
		fg, ranges := &fetchGroup{remote: g.remote, users: 1}, rangesOf(docs)
		for _, x := range op.out {
			for _, c := range g.seg.Computed(x).Cols {
				fg.add(g.seg.Cols[c], ranges)
			}
		}
		g.fetchGroup, a.groups = len(a.groups), append(a.groups, fg)
	}
	return a
}
