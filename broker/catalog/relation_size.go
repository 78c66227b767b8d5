package catalog

import (
	"context"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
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
	sizes := sync.OnceValue(func() map[string]tableStats { return c.tableSizes(ctx) })
	tuples, pages := column.New(d.Cols[tuplesAt].Type, rows.N), column.New(d.Cols[pagesAt].Type, rows.N)
	for i := range rows.N {
		oid := uint32(rows.Cols[d.Index["oid"]].Value(i).I)
		size := tableStats{partial: true}
		if e := s.byOID[oid]; e != nil && e.oid == oid && e.storageTable() != "" && c.CanViewSize(privileges, oid) {
			size = sizes()[e.storageTable()]
		}
		if size.partial {
			size = tableStats{rows: -1}
		}
		tuples.Append(numberValue(tuples.Type, size.rows))
		pages.Append(numberValue(pages.Type, min((size.bytes+pageBytes-1)/pageBytes, math.MaxInt32)))
	}
	out := &column.Batch{N: rows.N, Cols: slices.Clone(rows.Cols)}
	out.Cols[tuplesAt], out.Cols[pagesAt] = tuples, pages
	return out
}

// tableSizes returns the rows and bytes of each table, keyed by its name without the _OFFLINE or
// _REALTIME suffix. It queries the servers for the row counts of consuming segments, because
// heartbeats would not yet reflect a recent INSERT.
func (c *Catalog) tableSizes(ctx context.Context) map[string]tableStats {
	type segmentKey struct{ table, name string }
	current := map[segmentKey]int64{}
	// Call Observe before applying the short timeout. Other queries share its cached result, so it
	// must not be cut short.
	seen, sizes := c.src.Observe(ctx), map[string]tableStats{}
	ctx, cancel := context.WithTimeout(ctx, consumingRowsTimeout)
	defer cancel()
	// Ignore errors: for a server that does not respond, the row counts from its last heartbeat are
	// used.
	consumers, _ := c.src.Consumers(ctx)
	for _, k := range consumers {
		if key := (segmentKey{rawName(k.Table), k.Segment}); k.Rows >= 0 {
			current[key] = max(current[key], k.Rows)
		}
	}
	for _, s := range c.src.Segments() {
		if !s.Visible() {
			continue
		}
		name := rawName(s.Table)
		rows, bytes, known := seen.Size(&s)
		if n, ok := current[segmentKey{name, s.Name}]; ok && s.State == "CONSUMING" {
			rows, known = max(rows, n), true
		}
		size := sizes[name]
		size.rows += seen.LiveRows(&s, rows)
		size.bytes += max(bytes, min(rows, 1))
		size.partial = size.partial || !known
		sizes[name] = size
	}
	return sizes
}
