package mutable

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
	"github.com/alluviumdb/alluvium/segment/frame"
)

// codedVector reads the output of putVector in its serialized form. It is for lists whose innermost elements
// need codedValues, and for each level of their elements.
type codedVector struct {
	n     int
	nulls column.Bitmap
	// A list has offsets and elements, and the innermost level has scalars.
	offsets  []uint32
	elements *codedVector
	scalars  closedValues
}

// isCodedList reports whether a saved block of type t needs a codedVector.
func isCodedList(t schema.Type) bool {
	if t.Kind() != schema.KindList {
		return false
	}
	k := t.Elem().Kind()
	return k == schema.KindBool || k == schema.KindDecimal || k == schema.KindInterval || isCodedList(t.Elem())
}

func readCodedVector(r *frame.Reader, t schema.Type) (v *codedVector, err error) {
	v = &codedVector{n: int(min(r.Uint(), maxRows)), nulls: encoding.View[uint64](r.Array())}
	if t.Kind() != schema.KindList {
		v.scalars, err = readCodedScalars(r, t, v.n)
		return v, err
	}
	lists := &column.Vector{Offsets: encoding.View[uint32](r.Array())}
	if v.elements, err = readCodedVector(r, t.Elem()); err != nil {
		return nil, err
	}
	if have := checkOffsets(lists, v.elements.n); have != v.n {
		return nil, segment.Corruptf("vector of type %s has %d rows, expected %d", t, have, v.n)
	}
	v.offsets = lists.Offsets
	return v, r.Err()
}

func (v *codedVector) read(from, n int, dst *column.Vector) {
	if v.scalars != nil {
		v.scalars.read(from, n, dst)
	} else {
		first, count := startLists(dst, v.offsets[from:from+n+1])
		v.elements.read(first, count, dst.Elems)
	}
	if len(v.nulls) > 0 {
		copyNulls(dst, v.nulls, from, n)
	}
}

func (v *codedVector) gather(docs []uint32, base uint32, dst *column.Vector) {
	gatherByRanges(v, docs, base, dst)
}

func (v *codedVector) match(uint32, int, segment.ValueRange, column.Bitmap) bool { return false }

func (v *codedVector) put(w *frame.Writer) {
	w.Uint(uint64(v.n))
	w.Array(encoding.Bytes([]uint64(v.nulls)))
	if v.scalars != nil {
		v.scalars.put(w)
		return
	}
	w.Array(encoding.Bytes(v.offsets))
	v.elements.put(w)
}
