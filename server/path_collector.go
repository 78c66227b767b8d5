package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsonmatch"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/immutable"
	"github.com/alluviumdb/alluvium/segment/shred"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// This file counts the paths in the JSON columns of a server's segments, for system.json_paths.

// JSON documents can have any number of distinct keys. These constants limit the (path, type) pairs
// that are tracked per column.
const (
	maxPerSegment = 1000
	maxPerTable   = 5000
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
	if len(c.list) < limit {
		c.index[p.typedPath], c.list = len(c.list), append(c.list, p)
	}
}

// cacheKey identifies the counts of a column in a segment. A consuming segment only grows, so its
// key has no row checksum.
type cacheKey struct {
	segment string
	column  uint32
	rowSum  uint64
}

// segmentCounts holds the JSON path counts of one column in one segment. rows is the number of rows
// counted so far.
type segmentCounts struct {
	pathCounts
	rows uint32
	used bool // accessed by the current call of Rows; unused entries are evicted
}

// pathCollector caches the counts of each segment. A call of Rows that times out thus leaves less work
// for the next one. The zero value is ready, and it is safe for concurrent use.
type pathCollector struct {
	mu    sync.Mutex
	cache map[cacheKey]*segmentCounts
}

// Rows returns the rows of clusterstate.SystemJSONPaths. To count each segment once in the cluster,
// it covers only the segments whose first serving replica is the server self.
func (c *pathCollector) Rows(ctx context.Context, st *clusterview.State, self string, segments *segstore.Set) (*column.Batch, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cache == nil {
		c.cache = map[cacheKey]*segmentCounts{}
	}
	out := instance.NewRows(schema.Text, schema.Text, schema.Text, schema.Text, schema.Int64, schema.Int64)
	for _, t := range st.Tables {
		if t.Def == nil {
			continue
		}
		for _, f := range t.Def.Schema.Fields {
			if !shred.Supports(f.Type) {
				continue
			}
			counts, err := c.countColumn(ctx, t, f.ID, self, segments)
			if err != nil {
				return nil, err
			}
			for _, p := range counts {
				instance.AppendRow(out, t.Def.NameWithType(), f.Name, p.path, p.typ, p.rows, p.firstSeen)
			}
		}
	}
	for key, counts := range c.cache {
		if !counts.used {
			delete(c.cache, key)
		}
		counts.used = false
	}
	return out, nil
}

func (c *pathCollector) countColumn(ctx context.Context, t *clusterview.Table, id uint32, self string, segments *segstore.Set) ([]pathCount, error) {
	var all []pathCount
	for _, g := range t.Sorted() {
		h, serving := segments.Get(g.Name), clusterstate.Serving(g)
		if h == nil || !clusterstate.Visible(g) || len(serving) == 0 || serving[0] != self {
			continue
		}
		counts, err := c.countSegment(ctx, segments, h, id)
		if err != nil {
			return nil, fmt.Errorf("segment %s: %w", g.Name, err)
		}
		firstSeen := g.CreatedMicros
		if oldest, _, ok := clusterstate.SegmentTimes(t.Def, g); ok {
			firstSeen = oldest
		}
		for _, p := range counts {
			p.firstSeen = firstSeen
			all = append(all, p)
		}
	}
	// Only maxPerTable paths are kept. Add the most frequent first, so that many rare JSON paths in
	// old segments cannot crowd them out.
	slices.SortStableFunc(all, func(a, b pathCount) int { return cmp.Compare(b.rows, a.rows) })
	var total pathCounts
	for _, p := range all {
		total.add(p, maxPerTable)
	}
	return total.list, nil
}

func (c *pathCollector) countSegment(ctx context.Context, segments *segstore.Set, h *segstore.Handle, id uint32) ([]pathCount, error) {
	seg, err := segments.Open(ctx, h, nil)
	if missing := (*segstore.MissingError)(nil); errors.As(err, &missing) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer seg.Release()
	key := cacheKey{segment: h.Name, column: id}
	if m := seg.Metadata(); !m.Consuming {
		key.rowSum = m.RowSum
	}
	if c.cache[key] == nil {
		c.cache[key] = &segmentCounts{}
	}
	counts := c.cache[key]
	counts.used = true
	err = segment.Guard(func() error { return counts.catchUp(ctx, seg, id) })
	return counts.list, err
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
			// cache key.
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
