package temporal

import (
	"fmt"
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// intReader reads an integer column of any encoding as int64. It is not safe for concurrent use.
type intReader struct {
	col  segment.Column
	meta *segment.ColumnMeta
	null int64 // substitute for NULL
	buf  column.Vector
	// set caches the IDs of an unsorted dictionary whose values are in [lo, hi].
	lo, hi int64
	set    column.Bitmap
}

// openIntReader returns nil if the segment lacks the column.
func openIntReader(seg segment.Segment, id uint32, null int64) (*intReader, error) {
	col, err := seg.Column(id)
	if err != nil {
		return nil, fmt.Errorf("segment %s: %w", seg.Metadata().Name, err)
	}
	if col == nil {
		return nil, nil
	}
	r := &intReader{col: col, meta: col.Meta(), null: null, lo: 1}
	if k := r.meta.Type.Kind(); k != schema.KindInt32 && k != schema.KindInt64 {
		return nil, fmt.Errorf("segment %s: column %s is not an integer column", seg.Metadata().Name, r.meta.Name)
	}
	return r, nil
}

// read fills dst with the values of consecutive documents, starting at from.
func (r *intReader) read(from uint32, dst []int64) error {
	if err := r.col.Read(from, len(dst), &r.buf); err != nil {
		return err
	}
	r.take(dst)
	return nil
}

// gather fills dst with the values of docs, which ascend and may repeat.
func (r *intReader) gather(docs []uint32, dst []int64) error {
	if err := r.col.Gather(docs, &r.buf); err != nil {
		return err
	}
	r.take(dst)
	return nil
}

// take copies the values in r.buf to dst as int64, replacing NULLs with r.null.
func (r *intReader) take(dst []int64) {
	v := &r.buf
	switch {
	case v.Const:
		one := v.Value(0)
		if one.Null {
			one.I = r.null
		}
		for i := range dst {
			dst[i] = one.I
		}
		return
	case v.Kind() == schema.KindInt32:
		for i, n := range v.Int32s[:len(dst)] {
			dst[i] = int64(n)
		}
	default:
		copy(dst, v.Int64s)
	}
	if v.HasNulls() {
		for i := range dst {
			if v.Nulls.Get(i) {
				dst[i] = r.null
			}
		}
	}
}

// bounds returns inclusive bounds on the column's values.
func (r *intReader) bounds() (lo, hi int64) {
	if !r.meta.HasRange {
		if r.meta.Nulls > 0 {
			return r.null, r.null
		}
		return math.MinInt64, math.MaxInt64
	}
	lo, hi = r.meta.Min.I, r.meta.Max.I
	if r.meta.Nulls > 0 {
		lo, hi = min(lo, r.null), max(hi, r.null)
	}
	return lo, hi
}

// match sets the bits of the documents from+i (i < n) whose value is between lo and hi, and
// clears the others. from is a multiple of 64.
func (r *intReader) match(from uint32, n int, lo, hi int64, dst column.Bitmap) error {
	clear(dst) // also clears the bits past n
	if err := r.matchValues(from, n, lo, hi, dst); err != nil {
		return err
	}
	if nulls := r.col.Nulls(); nulls != nil {
		for it := nulls.Iterator(); it.HasNext(); {
			switch d := it.Next(); {
			case d < from:
				it.AdvanceIfNeeded(from)
			case d >= from+uint32(n):
				return nil
			case lo <= r.null && r.null <= hi:
				dst.Set(int(d - from))
			default:
				dst.Clear(int(d - from))
			}
		}
	}
	return nil
}

func (r *intReader) matchValues(from uint32, n int, lo, hi int64, dst column.Bitmap) error {
	if d := r.col.Dictionary(); d != nil {
		set := r.ids(d, lo, hi)
		if set.Bits == nil && set.Lo > set.Hi {
			return nil
		}
		r.col.MatchIDs(from, n, set, dst)
		return nil
	}
	ok, err := r.col.MatchRange(from, n, segment.ValueRange{LoInt: lo, HiInt: hi}, dst)
	if ok || err != nil {
		return err
	}
	if err := r.col.Read(from, n, &r.buf); err != nil {
		return err
	}
	v := r.buf.Flatten()
	for i := range n {
		if k := numberAt(v, i); lo <= k && k <= hi {
			dst.Set(i)
		}
	}
	return nil
}

func numberAt(v *column.Vector, i int) int64 {
	if v.Kind() == schema.KindInt32 {
		return int64(v.Int32s[i])
	}
	return v.Int64s[i]
}

// ids returns the set of dictionary ids whose values are in [lo, hi].
func (r *intReader) ids(d segment.Dictionary, lo, hi int64) segment.IDSet {
	if d.Len() == 0 {
		return segment.IDSet{Lo: 1}
	}
	if !d.Sorted() {
		if r.set == nil || r.lo != lo || r.hi != hi {
			r.lo, r.hi, r.set = lo, hi, column.NewBitmap(d.Len())
			v := d.Values().Whole()
			for i := range v.N {
				if k := numberAt(v, i); lo <= k && k <= hi {
					r.set.Set(i)
				}
			}
		}
		return segment.IDSet{Bits: r.set}
	}
	first, end := lowerBound(d, lo), uint32(d.Len())
	if hi < math.MaxInt64 {
		end = lowerBound(d, hi+1)
	}
	if first >= end {
		return segment.IDSet{Lo: 1}
	}
	return segment.IDSet{Lo: first, Hi: end - 1}
}

// lowerBound returns the first id in a sorted dictionary whose value is at least x. x may be
// outside the range of the dictionary's type.
func lowerBound(d segment.Dictionary, x int64) uint32 {
	v := d.Values()
	lo, hi := 0, d.Len()
	for lo < hi {
		mid := int(uint(lo+hi) >> 1)
		if v.Value(mid).I < x {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return uint32(lo)
}
