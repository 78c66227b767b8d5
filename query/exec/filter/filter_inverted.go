package filter

import (
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/stats"
	"github.com/alluviumdb/alluvium/segment"
)

// buildInverted unions the posting lists of the IDs into a dense bitmap. A single sparse posting
// list stays a list.
func (b *filterBuilder) buildInverted(ids *IDs, share float64) (filterNode, error) {
	c := b.flt.Cols[ids.Col]
	inv := c.Source.Inverted()
	nulls := ids.Nulls && c.HasNulls()
	if ids.set.n == 1 && !nulls {
		id, few := ids.set.first(), int(b.flt.Docs/sparseFraction)
		if list, ok, err := b.list(inv, id, min(few, maxList)); ok || err != nil {
			return &bitmapNode{pred: ids, share: share, list: list}, b.indexError(c, err)
		}
		if uint64(inv.Count(id)) <= uint64(few) {
			docs, err := inv.Postings(id)
			if err != nil {
				return nil, b.indexError(c, err)
			}
			return newBitmapNode(ids, share, docs, b.flt), nil
		}
	}
	x := &bitmapNode{pred: ids, share: share, dense: b.flt.Task.Buf.Bitmap(int(b.flt.Docs))}
	if nulls {
		copy(x.dense, c.NullBits(&b.flt.Task.Buf, b.flt.Docs))
	}
	return x, b.unionPostings(c, &ids.set, x.dense)
}

// unionPostings ORs the posting lists of set into dst.
func (b *filterBuilder) unionPostings(c *scan.Column, set *idSet, dst column.Bitmap) (err error) {
	inv := c.Source.Inverted()
	set.each(func(id uint32) bool {
		err = inv.SetDocs(id, dst)
		return err == nil
	})
	return b.indexError(c, err)
}

// maxList is the largest number of matching documents that is stored as a list instead of a bitmap.
const maxList = 1024

// list returns the posting list of dictionary ID id as a slice. ok is false if it has more than
// limit rows or the index does not support listing.
func (b *filterBuilder) list(inv segment.InvertedIndex, id uint32, limit int) (docs []uint32, ok bool, err error) {
	lister, ok := inv.(segment.DocLister)
	if !ok {
		return nil, false, nil
	}
	return lister.AppendDocs(id, limit, b.flt.Task.Buf.Uint32s(limit)[:0])
}

// bitmapNode is a set of documents found by an index: a sorted list when they
// are few, else a dense bitmap over the segment.
type bitmapNode struct {
	pred  *IDs
	share float64
	list  []uint32
	dense column.Bitmap // one bit per row of the segment; nil if the matches are in list instead
}

func newBitmapNode(ids *IDs, share float64, docs *roaring.Bitmap, flt *Filter) *bitmapNode {
	x, n := &bitmapNode{pred: ids, share: share}, flt.Docs
	if size := docs.GetCardinality(); size*sparseFraction <= uint64(n) {
		x.list = flt.Task.Buf.Uint32s(int(size))
		x.list = x.list[:docs.ManyIterator().NextMany(x.list)]
		if end, _ := slices.BinarySearch(x.list, n); end < len(x.list) {
			x.list = x.list[:end]
		}
		return x
	}
	x.dense = scan.DenseBits(&flt.Task.Buf, docs, n)
	return x
}

func (x *bitmapNode) bytes() int64 { return int64(8*cap(x.dense) + 4*cap(x.list)) }

// part returns the entries of x.list that fall into block b.
func (x *bitmapNode) part(b scan.Block) []uint32 {
	lo, _ := slices.BinarySearch(x.list, b.From)
	hi, _ := slices.BinarySearch(x.list, b.From+uint32(b.N))
	return x.list[lo:hi]
}

func (x *bitmapNode) skips(b scan.Block) bool {
	if x.dense != nil {
		w := int(b.From >> 6)
		return !x.dense[w:min(w+column.Words(b.N), len(x.dense))].Any()
	}
	return len(x.part(b)) == 0
}

func (x *bitmapNode) apply(run *Run, b scan.Block, sel column.Bitmap) error {
	if x.dense != nil {
		kernel.And(sel, x.dense[b.From>>6:])
		return nil
	}
	hit := run.bitmap()
	defer run.put(hit)
	clear(hit)
	for _, d := range x.part(b) {
		hit.Set(int(d - b.From))
	}
	kernel.And(sel, hit)
	return nil
}

func (x *bitmapNode) trace(flt *Filter, dst []stats.Filter) []stats.Filter {
	return append(dst, stats.Filter{Predicate: describe(x.pred.src, x.pred.neg), Method: "inverted", Selectivity: x.share})
}
