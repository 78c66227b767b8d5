package filter

import (
	"errors"
	"fmt"
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/stats"
	"github.com/alluviumdb/alluvium/segment"
)

var errUnknownPredicate = errors.New("exec: unknown predicate")

// filterBuilder chooses the access paths for the predicates of one segment.
type filterBuilder struct {
	flt   *Filter
	exprs int // number of exprNodes built so far, used to assign exprNode.index
}

// scanCost estimates the nanoseconds needed to test the dictionary IDs of the given number of rows,
// assuming that the rows are evenly spread. It takes the cheaper of scanning every 512-row
// miniblock that they touch and reading the rows individually.
func (b *filterBuilder) scanCost(ids *IDs, rows float64) float64 {
	perID := costScanID
	if ids.set.bits == nil && kernel.Wide() {
		perID = costScanWide
	}
	docs := max(float64(b.flt.Docs), 1)
	touched := 1 - math.Pow(1-min(rows/docs, 1), miniblockWords*64)
	return min(docs*touched*perID, rows*costGatherID)
}

// indexCost estimates the nanoseconds of a sorted or inverted index lookup. It is effectively
// infinite without an index.
func (b *filterBuilder) indexCost(ids *IDs) float64 {
	c := b.flt.Cols[ids.Col]
	if c.Source.Ranges() != nil {
		return 100
	}
	if c.Source.Inverted() == nil {
		return 1e300
	}
	docs := b.flt.idsShare(ids) * float64(b.flt.Docs)
	sparse := docs * costPosting
	dense := float64(ids.set.n) * float64(scan.BlockCount(b.flt.Docs)) * costContainer
	return min(sparse, dense) + float64(ids.set.n)*200
}

// buildIDs chooses among cached documents, the range, sorted and inverted indexes, and an ID scan.
func (b *filterBuilder) buildIDs(ids *IDs, rows float64) (filterNode, error) {
	c := b.flt.Cols[ids.Col]
	share := b.flt.selectivity(ids)
	if ids.cached != nil {
		return &bitmapNode{pred: ids, share: share, dense: ids.cached.docs}, nil
	}
	if cost := b.idRangeCost(ids); cost < min(b.indexCost(ids), b.scanCost(ids, rows)) {
		return b.buildIDRange(ids, share), nil
	}
	if c.Source.Ranges() == nil {
		e, err := b.maybeCacheDocs(ids, min(b.indexCost(ids), b.scanCost(ids, rows)))
		if err != nil {
			return nil, err
		}
		if e != nil {
			return &bitmapNode{pred: ids, share: e.share, dense: e.docs}, nil
		}
	}
	if b.indexCost(ids) < b.scanCost(ids, rows) {
		if c.Source.Ranges() != nil {
			return b.buildSorted(ids, share), nil
		}
		return b.buildInverted(ids, share)
	}
	return &idNode{pred: ids, set: ids.set.segmentSet(), share: share}, nil
}

func (b *filterBuilder) indexError(c *scan.Column, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("segment %s, inverted index of %s: %w", b.flt.Meta.Name, c.Meta.Name, err)
}

// idNode filters rows by reading their dictionary IDs. If many rows are selected, it scans whole
// 512-row miniblocks. If few are, it reads them individually.
type idNode struct {
	pred  *IDs
	set   segment.IDSet
	share float64
}

// If a miniblock (512 packed rows) has fewer selected rows than these thresholds, reading their IDs
// individually is faster than scanning it.
const (
	gatherBelow     = 32
	gatherBelowWide = 8 // lower threshold for ID range predicates, which SIMD scans faster
)

func (x *idNode) gatherBelow() int {
	if x.set.Bits == nil && kernel.Wide() {
		return gatherBelowWide
	}
	return gatherBelow
}

func (x *idNode) skips(b scan.Block) bool { return false }

func (x *idNode) apply(run *Run, b scan.Block, sel column.Bitmap) error {
	c := run.r.Segment.Cols[x.pred.Col]
	any, within := x.zone(c, b)
	switch {
	case within:
		if !x.pred.Nulls {
			x.dropNulls(c, b, sel, run)
		}
		return nil
	case !any:
		x.onlyNulls(c, b, sel, run)
		return nil
	}
	if isSparse(sel, x.gatherBelow()) {
		x.gather(run, b, sel)
		return nil
	}
	hit := run.bitmap()
	defer run.put(hit)
	nulls := nullsOf(c, b, run)
	for lo, hi := nextMiniblocks(sel, 0); lo < hi; lo, hi = nextMiniblocks(sel, hi) {
		from, n := miniblockRows(b, lo, hi)
		run.read += int64(n)
		part := hit[lo:hi]
		c.Source.MatchIDs(b.From+uint32(from), n, x.set, part)
		if nulls != nil {
			x.fixNulls(nulls[lo:min(hi, len(nulls))], part)
		}
		kernel.And(sel[lo:hi], part)
	}
	return nil
}

// zone uses the zone map to report whether any IDs of b may match, and whether all do.
func (x *idNode) zone(c *scan.Column, b scan.Block) (any, within bool) {
	z := c.Source.Zones()
	if z == nil || b.Index >= len(z.MinInt) || b.Index >= len(z.MaxInt) || !c.Dict.Sorted() {
		return true, false
	}
	lo, hi := z.MinInt[b.Index], z.MaxInt[b.Index]
	if lo < 0 || hi < lo || hi >= int64(x.pred.set.size) {
		return true, false
	}
	return x.pred.set.overlaps(uint32(lo), uint32(hi))
}

// nullsOf returns the NULL rows of a block, nil when there is none.
func nullsOf(c *scan.Column, b scan.Block, run *Run) column.Bitmap {
	dense := c.NullBits(run.r.Buf, run.r.Segment.Docs)
	if dense == nil {
		return nil
	}
	return dense[b.From>>6:]
}

func (x *idNode) dropNulls(c *scan.Column, b scan.Block, sel column.Bitmap, run *Run) {
	kernel.AndNot(sel, nullsOf(c, b, run))
}

func (x *idNode) onlyNulls(c *scan.Column, b scan.Block, sel column.Bitmap, run *Run) {
	nulls := nullsOf(c, b, run)
	if !x.pred.Nulls || nulls == nil {
		clear(sel)
		return
	}
	kernel.And(sel, nulls)
}

// fixNulls sets or clears the bits of hit for NULL rows, depending on whether the predicate accepts
// NULL. The dictionary ID stored for a NULL row is arbitrary, so comparing it gives no valid
// result.
func (x *idNode) fixNulls(nulls, hit column.Bitmap) {
	if x.pred.Nulls {
		kernel.Or(hit, nulls)
	} else {
		kernel.AndNot(hit, nulls)
	}
}

// gather reads and tests only the rows of sel.
func (x *idNode) gather(run *Run, b scan.Block, sel column.Bitmap) {
	if run.pos == nil {
		run.pos = run.r.Buf.Uint32s(2 * scan.ChunkRows)
	}
	run.pos = kernel.Positions(sel, b.From, run.pos[:0])
	clear(sel)
	col := &run.r.Cols[x.pred.Col]
	run.read += int64(len(run.pos))
	for from := 0; from < len(run.pos); from += scan.ChunkRows {
		docs := run.pos[from:min(from+scan.ChunkRows, len(run.pos))]
		run.chunk = scan.Chunk{Docs: docs, N: len(docs)}
		run.r.Next(&run.chunk)
		ids := col.ReadIDs(&run.chunk)
		if x.set.Bits != nil {
			kernel.KeepIDBits(docs, b.From, ids, x.set.Bits, sel)
		} else {
			kernel.KeepIDRange(docs, b.From, ids, x.set.Lo, x.set.Hi, sel)
		}
		nulls := col.ReadNulls(&run.chunk)
		for i := kernel.FirstSet(nulls, 0); i >= 0; i = kernel.FirstSet(nulls, i+1) {
			sel.Clear(int(docs[i] - b.From))
			if x.pred.Nulls {
				sel.Set(int(docs[i] - b.From))
			}
		}
	}
}

func (x *idNode) trace(flt *Filter, dst []stats.Filter) []stats.Filter {
	return append(dst, stats.Filter{Predicate: describe(x.pred.src, x.pred.neg), Method: "id scan", Selectivity: x.share})
}
