package filter

import (
	"fmt"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/stats"
)

// predKeyBitmap is a runtime filter that is TRUE if a raw integer column's value is a build-side
// key. It is never TRUE for NULL.
type predKeyBitmap struct {
	col   int
	set   *scan.IntSet
	share float64
}

// keyBitmapNode applies a predKeyBitmap.
type keyBitmapNode struct{ pred *predKeyBitmap }

func (x *keyBitmapNode) skips(b scan.Block) bool { return false }

// excludesBlock reports whether block b cannot match, because no join key lies between the block's minimum
// and maximum in the zone map.
func (x *keyBitmapNode) excludesBlock(c *scan.Column, b scan.Block) bool {
	z := c.Source.Zones()
	if z == nil || b.Index >= len(z.MinInt) || b.Index >= len(z.MaxInt) {
		return false
	}
	set := x.pred.set
	lo, hi := max(z.MinInt[b.Index], set.Least), min(z.MaxInt[b.Index], set.Least+int64(len(set.Bits))*64-1)
	return lo > hi || kernel.CountRange(set.Bits, int(lo-set.Least), int(hi-set.Least)+1) == 0
}

func (x *keyBitmapNode) apply(run *Run, b scan.Block, sel column.Bitmap) error {
	c := run.r.Segment.Cols[x.pred.col]
	if x.excludesBlock(c, b) {
		clear(sel)
		return nil
	}
	kernel.AndNot(sel, nullsOf(c, b, run))
	size := chunkSize(scan.ChunkRows) // the keys are integers
	if isSparse(sel, gatherBelow) {
		return run.filterSparse(b, sel, &size, x.match)
	}
	for lo, hi := nextMiniblocks(sel, 0); lo < hi; lo, hi = nextMiniblocks(sel, hi) {
		from, n := miniblockRows(b, lo, hi)
		if err := run.filterDense(b.From+uint32(from), n, sel[lo:hi], &size, x.match); err != nil {
			return err
		}
	}
	return nil
}

// match returns a bitmap of the rows in run.chunk whose column value is one of the join's
// build-side keys.
func (x *keyBitmapNode) match(run *Run) (column.Bitmap, error) {
	v, err := run.r.Cols[x.pred.col].Read(run.r.Ctx, &run.chunk)
	if err != nil {
		return nil, fmt.Errorf("segment %s: %w", run.r.Segment.Meta.Name, err)
	}
	run.read += int64(v.N)
	if run.hit == nil {
		run.hit = run.r.Buf.Bitmap(scan.ChunkRows)
	}
	hit := run.hit[:column.Words(v.N)]
	x.pred.set.Match(v, hit)
	return hit, nil
}

func (x *keyBitmapNode) trace(_ *Filter, dst []stats.Filter) []stats.Filter {
	return append(dst, stats.Filter{Predicate: describe(nil, false), Method: "number set", Selectivity: x.pred.share})
}
