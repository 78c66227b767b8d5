package catalog

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
)

// pageBytes is PostgreSQL's block size, the unit of relpages.
const pageBytes = 8192

// consumingRowsTimeout limits how long pg_class waits for the servers. Clients read pg_class
// while they connect, so an unresponsive server must not hold them up for an estimate.
const consumingRowsTimeout = 250 * time.Millisecond

// withRelationSizes fills in reltuples and relpages if rows belongs to pg_class and the query reads
// either column. It returns a copy, because rows is cached until the next DDL. A relation whose
// size is unknown or hidden from the user keeps reltuples = -1.
func (c *Catalog) withRelationSizes(ctx *fn.Context, d *relationDef, rows *column.Batch, need []int) *column.Batch {
	if rows == nil || d.OID != oidPgClass {
		return rows
	}
	tuplesAt, pagesAt := d.Index["reltuples"], d.Index["relpages"]
	if !slices.Contains(need, tuplesAt) && !slices.Contains(need, pagesAt) {
		return rows
	}
	s, privileges := c.snapshot(), sessionPrivileges(ctx)
	parts := make([][]*schema.Table, rows.N)
	for i := range rows.N {
		oid := uint32(rows.Cols[d.Index["oid"]].Value(i).I)
		if e := s.byOID[oid]; e != nil && e.oid == oid && c.CanViewSize(privileges, oid) {
			parts[i] = e.parts()
		}
	}
	stats := c.stats(ctx, slices.Concat(parts...), sync.OnceValue(func() map[segmentKey]int64 { return c.consumingRows(ctx) }))
	tuples, pages := column.New(d.Cols[tuplesAt].Type, rows.N), column.New(d.Cols[pagesAt].Type, rows.N)
	for i := range rows.N {
		size := stats.sum(parts[i])
		size.bytes = max(size.bytes, min(size.rows+size.hidden, 1))
		if size.partial || len(parts[i]) == 0 {
			size = tableStats{rows: -1}
		}
		tuples.Append(numberValue(tuples.Type, size.rows))
		pages.Append(numberValue(pages.Type, min((size.bytes+pageBytes-1)/pageBytes, math.MaxInt32)))
	}
	out := &column.Batch{N: rows.N, Cols: slices.Clone(rows.Cols)}
	out.Cols[tuplesAt], out.Cols[pagesAt] = tuples, pages
	return out
}

// segmentKey identifies a segment by its name and that of its table, without the _OFFLINE or _REALTIME
// suffix. The partition tells the segment's own consumer from a feeder, which names the segment that it
// writes to, but counts all rows that it has read from its stream partition.
type segmentKey struct {
	table, name string
	partition   int32
}

// consumingRows queries the servers for the row counts of consuming segments, because heartbeats would
// not yet reflect a recent INSERT.
func (c *Catalog) consumingRows(ctx context.Context) map[segmentKey]int64 {
	ctx, cancel := context.WithTimeout(ctx, consumingRowsTimeout)
	defer cancel()
	// Ignore errors: for a server that does not respond, the row counts from its last heartbeat are
	// used.
	consumers, _ := c.src.Consumers(ctx)
	rows := map[segmentKey]int64{}
	for _, k := range consumers {
		if key := (segmentKey{rawName(k.Table), k.Segment, k.Partition}); k.Rows >= 0 {
			rows[key] = max(rows[key], k.Rows)
		}
	}
	return rows
}

// tableStats are sums over the segments of a table.
type tableStats struct {
	segments, consuming, rows, bytes int64
	// hidden counts the rows that are stored, but deleted or superseded.
	hidden int64
	// partial is true if no server reported the size of some consuming segment.
	partial bool
}

func (s tableStats) plus(o tableStats) tableStats {
	return tableStats{s.segments + o.segments, s.consuming + o.consuming, s.rows + o.rows, s.bytes + o.bytes, s.hidden + o.hidden, s.partial || o.partial}
}

// statsByTable is keyed by table ID.
type statsByTable map[uint32]tableStats

func (m statsByTable) sum(tables []*schema.Table) (sum tableStats) {
	for _, t := range tables {
		sum = sum.plus(m[t.ID])
	}
	return sum
}

// stats returns the sums over the visible segments of some distinct tables. It visits only the consuming
// segments, whose row counts come from the servers. current, if not nil, returns more recent row counts of
// those segments than the heartbeats have.
func (c *Catalog) stats(ctx context.Context, tables []*schema.Table, current func() map[segmentKey]int64) statsByTable {
	// Ask for the superseded rows first, so that the later count of stored rows includes them all.
	var superseded map[uint32]uint64
	if slices.ContainsFunc(tables, func(t *schema.Table) bool { return t.Model().HasKeyIndex() }) {
		superseded = c.src.SupersededRows(ctx)
	}
	out := statsByTable{}
	var consuming []Segment
	for _, t := range tables {
		sum := c.src.Totals(t.ID)
		out[t.ID] = tableStats{segments: sum.Segments, rows: sum.LiveRows, hidden: sum.Rows - sum.LiveRows, bytes: sum.Bytes}
		consuming = append(consuming, sum.Consuming...)
	}
	for page := range slices.Chunk(consuming, SegmentsPerPage) {
		// Call Observe before current applies its short timeout. Other queries share the cached status
		// of the instances, so its request must not be cut short.
		seen := c.src.Observe(ctx, page)
		for i := range page {
			if s := &page[i]; s.Visible() {
				out[s.TableID] = out[s.TableID].plus(segmentStats(s, seen, current))
			}
		}
	}
	for id, sum := range out {
		n := min(int64(superseded[id]), sum.rows)
		out[id] = sum.plus(tableStats{rows: -n, hidden: n})
	}
	return out
}

// segmentStats returns the share of one segment in its table's sums, with its superseded rows counted as
// visible. See Catalog.stats for current.
func segmentStats(s *Segment, seen Observation, current func() map[segmentKey]int64) tableStats {
	rows, bytes, known := seen.Size(s)
	out := tableStats{segments: 1, bytes: bytes}
	if s.State == "CONSUMING" {
		out.consuming = 1
		if current != nil {
			if n, ok := current()[segmentKey{rawName(s.Table), s.Name, s.Partition}]; ok {
				rows, known = max(rows, n), true
			}
		}
	}
	out.rows = max(rows-s.Deleted, 0)
	out.hidden, out.partial = rows-out.rows, !known
	return out
}
