package server

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsonmatch"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/immutable"
	"github.com/alluviumdb/alluvium/segment/shred"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// This file counts the paths in the JSON columns of a server's segments, for system.json_paths.

// JSON documents can have any number of distinct keys. These constants limit the (path, type) pairs
// that are tracked, per column.
const (
	maxPerSegment = 1000
	maxPerTable   = 5000
	// bytesPerPath limits the total length of the paths, for each one that these limits or clusterstate.MaxJSONPaths allow.
	bytesPerPath = 256
)

// maxParsedRows is the row count of the largest sealed segment whose json columns are parsed to
// collect paths.
const maxParsedRows = 4096

// typeNames are the results of jsonb_typeof.
var typeNames = [segment.NumJSONTypes]string{
	segment.JSONString: "string", segment.JSONInt: "number", segment.JSONNumber: "number", segment.JSONBool: "boolean",
	segment.JSONNull: "null", segment.JSONArray: "array", segment.JSONObject: "object",
}

type typedPath struct{ path, typ string }

type pathCount struct {
	typedPath
	rows      int64
	firstSeen int64 // time of the oldest segment that contains the path, in Unix µs
}

// pathCounts lists paths in order of their first appearance, so that a limit drops the same ones
// every time.
type pathCounts struct {
	list  []pathCount
	index map[typedPath]int
	bytes int // of the paths in list
}

func (c *pathCounts) add(p pathCount, limit int) {
	if i, ok := c.index[p.typedPath]; ok {
		c.list[i].rows += p.rows
		c.list[i].firstSeen = min(c.list[i].firstSeen, p.firstSeen)
		return
	}
	if c.index == nil {
		c.index = map[typedPath]int{}
	}
	if len(c.list) < limit && c.bytes < limit*bytesPerPath {
		c.bytes += len(p.path)
		c.index[p.typedPath], c.list = len(c.list), append(c.list, p)
	}
}

// memoryBytes estimates the memory of the counts, or of a request's copies of them.
func (c *pathCounts) memoryBytes() int64 {
	const entryBytes = 128
	return int64(c.bytes + entryBytes*len(c.list))
}

// segmentCounts holds the JSON path counts of one column in one segment. rows is the number of rows
// counted so far.
type segmentCounts struct {
	pathCounts
	rows   uint32
	cached int64 // the bytes that pathCollector.added includes
}

// segmentPaths holds the counts of a segment's columns.
type segmentPaths struct {
	mu sync.Mutex
	// rowSum is the row checksum of the counted segment. It is 0 for a consuming one, which only grows.
	rowSum  uint64
	columns map[uint32]*segmentCounts
}

// pathCollector caches the counts of each segment. A call of Rows that times out thus leaves less work
// for the next one. The zero value caches nothing. It is safe for concurrent use.
type pathCollector struct {
	cache    sync.Map     // *segmentPaths by segment name
	added    atomic.Int64 // bytes since the cache was last emptied
	capacity atomic.Int64
}

func (c *pathCollector) setCapacity(bytes int64) {
	c.capacity.Store(bytes)
	c.grow(0)
}

// noteGrowth empties the cache if the growth of counts takes it beyond its limit.
func (c *pathCollector) noteGrowth(counts *segmentCounts) {
	size := counts.memoryBytes()
	c.grow(size - counts.cached)
	counts.cached = size
}

func (c *pathCollector) grow(bytes int64) {
	if c.added.Add(bytes) > c.capacity.Load() {
		c.added.Store(0)
		c.cache.Clear()
	}
}

// forget discards the counts of a segment that has left this server.
func (c *pathCollector) forget(segment string) { c.cache.Delete(segment) }

// tableColumn names a column in the rows of clusterstate.SystemJSONPaths.
type tableColumn struct{ table, column string }

// Rows returns the rows of clusterstate.SystemJSONPaths for the named segments.
func (c *pathCollector) Rows(ctx context.Context, pool *resource.Pool, st *clusterview.State, segments *segstore.Set, names []string) (*column.Batch, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	memory := pool.Open(ctx, pool.Size()/2, cancel)
	defer memory.Close()
	bySegment, err := inspectSegments(ctx, segments, names, func(ctx context.Context, h *segstore.Handle) (map[tableColumn][]pathCount, error) {
		return c.countSegment(ctx, memory, st.Tables[h.TableID], segments, h)
	})
	if err != nil {
		return nil, err
	}
	byColumn := map[tableColumn][]pathCount{}
	for _, columns := range bySegment {
		for col, counts := range columns {
			byColumn[col] = append(byColumn[col], counts...)
		}
	}
	out := instance.NewRows(schema.Text, schema.Text, schema.Text, schema.Text, schema.Int64, schema.Int64)
	for _, p := range mostFrequentPaths(byColumn) {
		instance.AppendRow(out, p.table, p.column, p.path, p.typ, p.rows, p.firstSeen)
	}
	return out, nil
}

// columnPath is a path of a column, with its counts over all segments.
type columnPath struct {
	tableColumn
	pathCount
}

// mostFrequentPaths adds up the segments' counts, and returns as many of the most frequent paths as one response may have.
func mostFrequentPaths(byColumn map[tableColumn][]pathCount) (kept []columnPath) {
	trim := func() {
		slices.SortFunc(kept, func(a, b columnPath) int {
			return cmp.Or(cmp.Compare(b.rows, a.rows), cmp.Compare(len(a.path), len(b.path)), // a column's root comes first
				cmp.Compare(a.table, b.table), cmp.Compare(a.column, b.column), cmp.Compare(a.path, b.path), cmp.Compare(a.typ, b.typ))
		})
		n := 0
		for bytes := 0; n < min(len(kept), clusterstate.MaxJSONPaths) && bytes < clusterstate.MaxJSONPaths*bytesPerPath; n++ {
			bytes += len(kept[n].path)
		}
		kept = kept[:n]
	}
	for col, all := range byColumn {
		// Only maxPerTable paths are kept. Add the most frequent first, so that many rare JSON paths in
		// old segments cannot crowd them out.
		slices.SortStableFunc(all, func(a, b pathCount) int { return cmp.Compare(b.rows, a.rows) })
		var total pathCounts
		for _, p := range all {
			total.add(p, maxPerTable)
		}
		for _, p := range total.list {
			kept = append(kept, columnPath{col, p})
		}
		if len(kept) > 2*clusterstate.MaxJSONPaths {
			trim()
		}
	}
	trim()
	return kept
}

// countSegment returns the paths of each JSON column of a segment. t is nil if the table was dropped.
func (c *pathCollector) countSegment(
	ctx context.Context, memory *resource.Account, t *clusterview.Table, segments *segstore.Set, h *segstore.Handle,
) (map[tableColumn][]pathCount, error) {
	g := t.Segment(h.Name)
	if g == nil || t.Def == nil {
		return nil, nil
	}
	cached, _ := c.cache.LoadOrStore(h.Name, &segmentPaths{})
	if segments.Get(h.Name) == nil {
		c.forget(h.Name) // the reconcile loop may have called forget already
	}
	paths := cached.(*segmentPaths)
	paths.mu.Lock()
	defer paths.mu.Unlock()
	firstSeen := g.CreatedMicros
	if oldest, _, ok := clusterstate.SegmentTimes(t.Def, g); ok {
		firstSeen = oldest
	}
	out := map[tableColumn][]pathCount{}
	for _, f := range t.Def.Schema.Fields {
		if !shred.Supports(f.Type) {
			continue
		}
		if !paths.isComplete(g, f.ID) {
			if err := paths.update(ctx, segments, h, f.ID); err != nil {
				return nil, err
			}
		}
		c.noteGrowth(paths.columns[f.ID])
		// The request has its own copies, and keeps the counts in memory even if the cache is emptied.
		if err := memory.Reserve(2 * paths.columns[f.ID].memoryBytes()); err != nil {
			return nil, err
		}
		list := slices.Clone(paths.columns[f.ID].list)
		for i := range list {
			list[i].firstSeen = firstSeen
		}
		out[tableColumn{t.Def.NameWithType(), f.Name}] = list
	}
	return out, nil
}

// isComplete reports whether all rows of a column of g are counted, so that g need not be opened.
func (p *segmentPaths) isComplete(g *pb.Segment, id uint32) bool {
	return p.rowSum != 0 && p.rowSum == g.RowSum && p.columns[id] != nil && uint64(p.columns[id].rows) == g.Rows
}

// update opens a segment and counts the remaining rows of a column.
func (p *segmentPaths) update(ctx context.Context, segments *segstore.Set, h *segstore.Handle, id uint32) error {
	seg, err := segments.Open(ctx, h, nil)
	if err != nil {
		return err
	}
	defer seg.Release()
	var rowSum uint64
	if m := seg.Metadata(); !m.Consuming {
		rowSum = m.RowSum
	}
	if p.columns == nil || p.rowSum != rowSum {
		p.rowSum, p.columns = rowSum, map[uint32]*segmentCounts{}
	}
	if p.columns[id] == nil {
		p.columns[id] = &segmentCounts{}
	}
	return segment.Guard(func() error { return p.columns[id].catchUp(ctx, seg, id) })
}

// catchUp counts the rows of seg that have not been counted yet.
func (c *segmentCounts) catchUp(ctx context.Context, seg segment.Segment, id uint32) error {
	m := seg.Metadata().Column(id)
	_, remote := seg.(*immutable.Remote)
	if m == nil || !shred.Supports(m.Type) {
		return nil
	}
	// Finding the infrequent paths of a json column requires parsing all of its values. That is too
	// expensive for a large sealed segment, as is reading a column from the deep store.
	costly := remote || m.Type == schema.JSON && !seg.Metadata().Consuming && seg.NumDocs() > maxParsedRows
	for c.rows < seg.NumDocs() {
		var paths []segment.JSONPath
		var err error
		n := seg.NumDocs() - c.rows
		switch dir, shredded := m.JSON.(*shred.Directory); {
		case shredded && costly:
			// Count only the JSON paths that the column's metadata lists, which is already in
			// memory.
			c.pathCounts = pathCounts{}
			for _, p := range dir.Paths {
				paths = append(paths, p.JSONPath)
			}
		case costly:
			// Parsing the column is too expensive. Do not advance c.rows, so that the paths are
			// counted if the segment is later rewritten with JSON sub-columns, which keeps its
			// row checksum.
			return nil
		case shredded:
			// Start over, because this file may have replaced a segment that was partly counted.
			c.pathCounts = pathCounts{}
			paths, err = dir.Stats(ctx, seg, maxPerSegment)
		default:
			n = min(n, segment.BlockRows)
			paths, err = shred.TextStats(ctx, rowWindow{seg, c.rows, n}, id, maxPerSegment)
		}
		if err != nil {
			return err
		}
		c.rows += n
		for _, p := range paths {
			c.addPath(p)
		}
	}
	return nil
}

func (c *segmentCounts) addPath(p segment.JSONPath) {
	path := jsonmatch.FormatKeys(p.Keys)
	for t, rows := range p.Counts {
		if rows > 0 {
			c.add(pathCount{typedPath: typedPath{path, typeNames[t]}, rows: int64(rows)}, maxPerSegment)
		}
	}
}

// rowWindow exposes n rows of a segment to shred.TextStats, which calls only Column.Read.
type rowWindow struct {
	segment.Segment
	from, n uint32
}

// NumDocs implements segment.Segment.
func (w rowWindow) NumDocs() uint32 { return w.n }

// Column implements segment.Segment.
func (w rowWindow) Column(id uint32) (segment.Column, error) {
	c, err := w.Segment.Column(id)
	return windowColumn{c, w.from}, err
}

type windowColumn struct {
	segment.Column
	from uint32
}

// Read implements segment.Column.
func (c windowColumn) Read(from uint32, n int, dst *column.Vector) error {
	return c.Column.Read(c.from+from, n, dst)
}
