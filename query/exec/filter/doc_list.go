package filter

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/segment"
)

// listOf returns the root node if the whole filter reduces to a document list.
func (flt *Filter) listOf() (*bitmapNode, bool) {
	x, ok := flt.filter.(*bitmapNode)
	return x, ok && x.dense == nil
}

// Listed returns the matching documents of b if the filter reduces to a document list.
func (flt *Filter) Listed(b scan.Block) ([]uint32, bool) {
	x, ok := flt.listOf()
	if !ok {
		return nil, false
	}
	return x.part(b), true
}

// Selected returns the matching rows of block b without evaluating anything, if the whole filter
// was precomputed as one bitmap over the segment. The result is read-only. Selected returns false
// for other filters and for a block that does not have exactly segment.BlockRows rows.
func (flt *Filter) Selected(b scan.Block) (column.Bitmap, bool) {
	x, ok := flt.filter.(*bitmapNode)
	from, to := int(b.From>>6), int(b.From>>6)+segment.BlockRows/64
	if !ok || b.N != segment.BlockRows || to > len(x.dense) {
		return nil, false
	}
	return x.dense[from:to], true
}

// ListedBlocks returns the row blocks that contain matches, if the whole filter was precomputed as
// a list of matching rows. Otherwise it returns false. If joined is true and there are at most
// scan.ChunkRows matches, the blocks are coalesced into one that spans the segment.
func (flt *Filter) ListedBlocks(joined bool) ([]scan.Block, bool) {
	x, ok := flt.listOf()
	if !ok {
		return nil, false
	}
	if n := len(x.list); joined && 0 < n && n <= scan.ChunkRows {
		return []scan.Block{{N: int(flt.Docs)}}, true
	}
	return x.blocks(flt.Docs), true
}

// blocks returns the blocks that contain at least one row of x.list. docs is the segment's row
// count.
func (x *bitmapNode) blocks(docs uint32) []scan.Block {
	var out []scan.Block
	for i := 0; i < len(x.list); {
		b := scan.BlockOf(int(x.list[i]/segment.BlockRows), docs)
		out = append(out, b)
		for i < len(x.list) && x.list[i] < b.From+uint32(b.N) {
			i++
		}
	}
	return out
}

// Estimated filter costs, in nanoseconds per document of the segment.
const (
	workOfBitmap = 0.02
	workOfScan   = 0.3
)

// Work estimates the time, in nanoseconds, to apply the filter to the whole segment.
func (flt *Filter) Work() float64 {
	if flt.filter == nil && flt.pred != nil {
		// Build has not chosen between indexes and scans yet, so assume a full scan.
		return workOfScan * float64(flt.Docs)
	}
	return nodeWork(flt.filter) * float64(flt.Docs)
}

func nodeWork(f filterNode) float64 {
	switch f := f.(type) {
	case nil, *docRangesNode:
		return 0
	case *bitmapNode:
		if f.dense == nil {
			return 0
		}
		return workOfBitmap
	case *andNode:
		first := f.parts[0]
		if docs, ok := first.(*docsNode); ok && stageOf(docs.pred) == stageVisibility && len(f.parts) > 1 {
			first = f.parts[1]
		}
		if nodeWork(first) == 0 {
			// The first condition is an index result, so assume that few rows reach the others.
			return workOfBitmap
		}
	}
	return workOfScan
}

// readsColumns reports whether applying a filter reads columns.
func readsColumns(f filterNode) bool {
	switch f := f.(type) {
	case nil, *bitmapNode, *docRangesNode:
		return false
	case *andNode:
		return slices.ContainsFunc(f.parts, readsColumns)
	case *orNode:
		return slices.ContainsFunc(f.parts, readsColumns)
	}
	return true
}
