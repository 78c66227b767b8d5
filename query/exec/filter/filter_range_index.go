package filter

import (
	"fmt"
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
	"github.com/alluviumdb/alluvium/segment"
)

// rangeIndexNode evaluates a value or ID range with the range index. Fully covered buckets match
// outright; documents in boundary buckets are rechecked.
type rangeIndexNode struct {
	col   int
	r     segment.ValueRange
	ids   bool // true if r is a range of dictionary IDs rather than of column values
	nulls bool // NULL rows pass
	index segment.RangeIndex
	span  segment.RangeSpan
	share float64
	src   plan.Expr
	neg   bool
}

func (x *rangeIndexNode) skips(b scan.Block) bool {
	return !x.nulls && len(x.index.Docs(b.Index, x.span.First, x.span.End)) == 0
}

func (x *rangeIndexNode) apply(run *Run, b scan.Block, sel column.Bitmap) error {
	hit := run.bitmap()
	defer run.put(hit)
	clear(hit)
	for _, at := range x.index.Docs(b.Index, x.span.FullFirst, x.span.FullEnd) {
		hit.Set(int(at))
	}
	cut := x.index.Docs(b.Index, x.span.First, x.span.FullFirst)
	if err := x.recheck(run, b, cut, sel, hit); err != nil {
		return err
	}
	cut = x.index.Docs(b.Index, x.span.FullEnd, x.span.End)
	if err := x.recheck(run, b, cut, sel, hit); err != nil {
		return err
	}
	if nulls := nullsOf(run.r.Segment.Cols[x.col], b, run); x.nulls && nulls != nil {
		kernel.Or(hit, nulls[:min(len(sel), len(nulls))])
	}
	kernel.And(sel, hit)
	return nil
}

// recheck handles a range index bucket that only partly overlaps the queried range. It reads the
// bucket's selected rows and sets the bits of hit for those in range.
func (x *rangeIndexNode) recheck(run *Run, b scan.Block, offsets []uint16, sel, hit column.Bitmap) error {
	if run.pos == nil {
		run.pos = run.r.Buf.Uint32s(2 * scan.ChunkRows)
	}
	run.pos = run.pos[:0]
	for _, at := range offsets {
		if sel.Get(int(at)) {
			run.pos = append(run.pos, b.From+uint32(at))
		}
	}
	run.read += int64(len(run.pos))
	for from := 0; from < len(run.pos); from += scan.ChunkRows {
		docs := run.pos[from:min(from+scan.ChunkRows, len(run.pos))]
		run.chunk = scan.Chunk{Docs: docs, N: len(docs)}
		run.r.Next(&run.chunk)
		if err := x.compare(run, b, docs, hit); err != nil {
			return err
		}
	}
	return nil
}

func (x *rangeIndexNode) compare(run *Run, b scan.Block, docs []uint32, hit column.Bitmap) error {
	col := &run.r.Cols[x.col]
	if x.ids {
		ids := col.ReadIDs(&run.chunk)
		kernel.KeepIDRange(docs, b.From, ids, uint32(x.r.LoInt), uint32(x.r.HiInt), hit)
		return nil
	}
	v, err := col.Read(run.r.Ctx, &run.chunk)
	if err != nil {
		return fmt.Errorf("segment %s, column %s: %w", run.r.Segment.Meta.Name, run.r.Segment.Cols[x.col].Meta.Name, err)
	}
	v = v.Flatten()
	switch v.Kind() {
	case schema.KindInt32:
		keepInts(v.Int32s[:v.N], x.r, docs, b.From, hit)
	case schema.KindInt64:
		keepInts(v.Int64s[:v.N], x.r, docs, b.From, hit)
	case schema.KindFloat32:
		keepFloats(v.Float32s[:v.N], x.r, docs, b.From, hit)
	default:
		keepFloats(v.Float64s[:v.N], x.r, docs, b.From, hit)
	}
	return nil
}

func keepInts[T int32 | int64](v []T, r segment.ValueRange, docs []uint32, from uint32, hit column.Bitmap) {
	for i, x := range v {
		if r.LoInt <= int64(x) && int64(x) <= r.HiInt {
			hit.Set(int(docs[i] - from))
		}
	}
}

func keepFloats[T float32 | float64](v []T, r segment.ValueRange, docs []uint32, from uint32, hit column.Bitmap) {
	for i, x := range v {
		if kernel.CompareFloats(r.LoFloat, float64(x)) <= 0 && kernel.CompareFloats(float64(x), r.HiFloat) <= 0 {
			hit.Set(int(docs[i] - from))
		}
	}
}

func (x *rangeIndexNode) trace(flt *Filter, dst []stats.Filter) []stats.Filter {
	return append(dst, stats.Filter{Predicate: describe(x.src, x.neg), Method: "range index", Selectivity: x.share})
}

// rangeIndexCost estimates the nanoseconds of a range index lookup. It is effectively infinite
// without an index.
func rangeIndexCost(c *scan.Column, r segment.ValueRange, docs uint32) float64 {
	if c.Ranges == nil {
		return 1e300
	}
	s := c.Ranges.Span(r)
	full := float64(c.Ranges.Count(s.FullFirst, s.FullEnd))
	cut := float64(c.Ranges.Count(s.First, s.End)) - full
	return full*costBucketDoc + cut*costRecheckDoc + float64(scan.BlockCount(docs))*costBucketBlock
}

// indexedShare estimates selectivity from the range index, counting half of each boundary bucket.
func indexedShare(x segment.RangeIndex, r segment.ValueRange, docs uint32) float64 {
	s := x.Span(r)
	n := float64(x.Count(s.First, s.End)+x.Count(s.FullFirst, s.FullEnd)) / 2
	return min(1, n/float64(max(docs, 1)))
}

// rangeScanCost estimates the nanoseconds to scan raw values in the blocks that zone maps cannot
// decide.
func (b *filterBuilder) rangeScanCost(p *predRange, rows float64) float64 {
	perValue := costScanValue
	if kernel.Wide() {
		perValue = costScanValueWide
	}
	docs := max(float64(b.flt.Docs), 1)
	touched := 1 - math.Pow(1-min(rows/docs, 1), miniblockWords*64)
	return docs * touched * perValue * b.undecided(p)
}

// undecided returns the fraction of blocks that the zone map cannot fully accept or reject.
func (b *filterBuilder) undecided(p *predRange) float64 {
	c, x := b.flt.Cols[p.col], rangeNode{pred: p}
	blocks, open := scan.BlockCount(b.flt.Docs), 0
	for i := range blocks {
		if any, within := x.zone(c, scan.BlockOf(i, b.flt.Docs)); any && !within {
			open++
		}
	}
	return float64(open) / float64(max(blocks, 1))
}

// rangeCost returns the lower of the scan and index costs.
func (b *filterBuilder) rangeCost(p *predRange, rows float64) float64 {
	return min(b.rangeScanCost(p, rows), rangeIndexCost(b.flt.Cols[p.col], p.r, b.flt.Docs))
}

// buildRange scans the values or uses the range index.
func (b *filterBuilder) buildRange(p *predRange, rows float64) filterNode {
	share := b.flt.selectivity(p)
	c := b.flt.Cols[p.col]
	if c.Ranges == nil || rangeIndexCost(c, p.r, b.flt.Docs) >= b.rangeScanCost(p, rows) {
		return &rangeNode{pred: p, share: share}
	}
	return &rangeIndexNode{
		col: p.col, r: p.r, index: c.Ranges, span: c.Ranges.Span(p.r), share: share, src: p.src, neg: p.neg,
	}
}

// idSpan converts a contiguous ID set to a value range.
func idSpan(s *idSet) segment.ValueRange { return intRange(int64(s.lo), int64(s.hi)) }

// idRangeCost estimates the nanoseconds of a range index lookup for a set of dictionary IDs. It is
// effectively infinite unless the set is contiguous.
func (b *filterBuilder) idRangeCost(ids *IDs) float64 {
	if ids.set.bits != nil || ids.set.n == 0 {
		return 1e300
	}
	return rangeIndexCost(b.flt.Cols[ids.Col], idSpan(&ids.set), b.flt.Docs)
}

// buildIDRange uses the range index for a contiguous range of dictionary IDs.
func (b *filterBuilder) buildIDRange(ids *IDs, share float64) filterNode {
	c, r := b.flt.Cols[ids.Col], idSpan(&ids.set)
	return &rangeIndexNode{
		col: ids.Col, r: r, ids: true, nulls: ids.Nulls && c.HasNulls(),
		index: c.Ranges, span: c.Ranges.Span(r), share: share, src: ids.src, neg: ids.neg,
	}
}
