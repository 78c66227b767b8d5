package exec

import (
	"errors"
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
	// denseRows is the number of matching rows per block at which the inputs of an aggregation are
	// prefetched together with the filter columns. Fetching them only after filtering would then
	// skip little data.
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

// add adds document ranges of a column to the group. onlyIDs is true if no values are decoded.
func (fg *fetchGroup) add(c *scan.Column, docs []segment.DocRange, onlyIDs bool) {
	if id, ok := c.StoredID(); ok {
		fg.addStored(id, docs, onlyIDs)
	} else if c.Path != nil {
		for _, id := range c.Path.Reads {
			fg.addStored(id, docs, false)
		}
	}
}

func (fg *fetchGroup) addStored(id uint32, docs []segment.DocRange, onlyIDs bool) {
	i := slices.IndexFunc(fg.rows, func(r segment.Rows) bool { return r.Column == id && r.OnlyIDs == onlyIDs })
	if i < 0 {
		i, fg.rows = len(fg.rows), append(fg.rows, segment.Rows{Column: id, OnlyIDs: onlyIDs})
	}
	fg.rows[i].Docs = append(fg.rows[i].Docs, docs...)
}

// rangesOf covers ascending docs with ranges. They include no other document, whose dictionary
// blocks would be fetched too.
func rangesOf(docs []uint32) (out []segment.DocRange) {
	for _, d := range docs {
		if n := len(out); n > 0 && d <= out[n-1].To {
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
	// scans with a LIMIT, which may stop early. It does not apply to the first likely groups.
	slowStart bool
	likely    int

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
	if a.held >= a.window || a.slowStart && a.next >= a.likely && a.held >= a.read {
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
	likely := len(morsels)
	if a.slowStart {
		likely = q.likelyMorsels(morsels)
	}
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
		if i >= likely {
			most = min(most, all/2)
		}
		if fg == nil || fg.remote != m.sp.remote || bytes >= most {
			fg, bytes = &fetchGroup{remote: m.sp.remote, morsels: morsels[i:i]}, 0
			a.groups = append(a.groups, fg)
		}
		if i < likely {
			a.likely = len(a.groups)
		}
		m.ahead, m.fetchGroup = a, len(a.groups)-1
		fg.morsels, fg.users = fg.morsels[:len(fg.morsels)+1], fg.users+1
		n := m.sp.addReads(fg, m.blocks)
		bytes, all = bytes+n, all+n
	}
	return a
}

// likelyMorsels returns how many of the first morsels a leaf with a limit will probably read.
func (q *query) likelyMorsels(morsels []morsel) int {
	n := 0
	for missing := 2 * float64(q.Leaf.Limit); n < len(morsels) && missing > 0; n++ { // twice, because the rows are an estimate
		for _, b := range morsels[n].blocks {
			missing -= morsels[n].sp.Rows() * float64(b.N) / float64(morsels[n].sp.Docs)
		}
	}
	if op, ok := q.op.(*topN); ok {
		return op.contenders(n, len(morsels), func(i int) keyRange { return op.rangeOfMorsel(&morsels[i]) })
	}
	return n
}

// endReads releases the data fetched by a scan.
func (q *query) endReads(a *readAhead) {
	a.close()
	q.remote.read = a.read
}

// remoteBlocks returns the candidate blocks of a remote segment and decides whether the other columns
// that the scan reads are prefetched with those of the filter, or fetched for the matching rows.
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
	var early bool
	switch q.op.(type) {
	case *rows: // a wrong estimate would fetch every output column, so ignore estimates
		early = sp.All() && (q.Leaf.Limit < 0 || q.Leaf.Limit > segment.BlockRows)
	case *topN: // the output is fetched late anyway, and late sort keys would add a round trip
		early = true
	default:
		_, listed := sp.Listed(scan.Block{})
		early = listed || sp.Rows() >= float64(denseRows*len(blocks))
	}
	if early {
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
			if fg.add(c, docs, c.IsDict() && !slices.Contains(sp.early, i)); c.Meta != nil && !c.IsBuildSide() {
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
	if m.docs != nil {
		return w.readDeferred(m)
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
	err := w.read(m)
	if len(w.deferred) == 0 || err != nil && !errors.Is(err, errStop) {
		return err
	}
	// errStop ends only this morsel. The scan must not end before the deferred rows have been read.
	w.q.remote.deferred.add(m.sp, w.deferred)
	w.deferred, w.docs = nil, w.docs[:0]
	return nil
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
				fg.add(g.seg.Cols[c], ranges, false)
			}
		}
		g.fetchGroup, a.groups = len(a.groups), append(a.groups, fg)
	}
	return a
}
