package build

import (
	"math"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

type vector = *column.Vector

// sortKey returns an order-preserving 64-bit key function or, for wider kinds, a comparison
// function. Strings use sortStrings instead.
func sortKey(v vector) (key func(i int) uint64, compare func(a, b uint32) int) {
	const sign = 1 << 63
	switch v.Kind() {
	case schema.KindBool:
		return func(i int) uint64 {
			if v.Bools[i] {
				return 1
			}
			return 0
		}, nil
	case schema.KindInt32:
		return func(i int) uint64 { return uint64(int64(v.Int32s[i])) ^ sign }, nil
	case schema.KindInt64:
		return func(i int) uint64 { return uint64(v.Int64s[i]) ^ sign }, nil
	case schema.KindFloat32:
		return func(i int) uint64 { return floatKey(float64(v.Float32s[i])) }, nil
	case schema.KindFloat64:
		return func(i int) uint64 { return floatKey(v.Float64s[i]) }, nil
	}
	return func(int) uint64 { return 0 },
		func(a, b uint32) int { return segment.Compare(v.Value(int(a)), v.Value(int(b))) }
}

// floatKey maps floats to integers of the same order; NaN is the largest, and
// -0 is 0.
func floatKey(f float64) uint64 {
	switch {
	case f != f:
		return math.MaxUint64
	case f == 0:
		return 1 << 63
	}
	b := math.Float64bits(f)
	if b>>63 != 0 {
		return ^b
	}
	return b | 1<<63
}

// sortedOrder returns the permutation that stably sorts v.
func sortedOrder(v vector) []uint32 {
	rows, tmp := resource.Make[keyedRow](v.N), resource.Make[keyedRow](v.N)
	for i := range rows {
		rows[i].row = uint32(i)
	}
	if v.Kind() == schema.KindBytes {
		sortStrings(v, rows, tmp, 0)
	} else {
		key, compare := sortKey(v)
		for i := range rows {
			rows[i].key = key(i)
		}
		sortByKey(rows, tmp)
		if compare != nil {
			slices.SortStableFunc(rows, func(a, b keyedRow) int { return compare(a.row, b.row) })
		}
	}
	order := resource.Make[uint32](v.N)
	for i, r := range rows {
		order[i] = r.row
	}
	return order
}

// sortDictionary orders the dictionary, merges its duplicates and renumbers the ids. Readers rely on
// the entries of a dictionary being distinct in comparisons. If two values compare equal but print
// differently, such as 2.5 and 2.50 or 0 and -0, sortDictionary returns false and changes nothing.
func (d *data) sortDictionary() bool {
	if d.sortedDict == d.dict {
		return true
	}
	order := sortedOrder(d.dict)
	sorted := gatherRows(d.dict, order) // first, so that the comparisons read memory sequentially
	same, renumber := equalRows(sorted), make([]uint32, sorted.N)
	kept := order[:0]
	for i, old := range order {
		if row := uint32(i); i == 0 || !same(row-1, row) {
			kept = append(kept, row)
		} else if !sameRepresentation(sorted, row-1, row) {
			return false
		}
		renumber[old] = uint32(len(kept) - 1)
	}
	if d.dict = sorted; len(kept) < sorted.N {
		d.dict = gatherRows(sorted, kept)
	}
	d.sortedDict = d.dict
	for i, id := range d.ids {
		d.ids[i] = renumber[id]
	}
	d.eachNull(func(i int) { d.ids[i] = 0 })
	return true
}

// sameRepresentation reports whether two rows that compare equal are interchangeable.
func sameRepresentation(v vector, a, b uint32) bool {
	switch v.Kind() {
	case schema.KindDecimal:
		return v.Decimals[a] == v.Decimals[b]
	case schema.KindFloat32:
		return floatIdentity(float64(v.Float32s[a])) == floatIdentity(float64(v.Float32s[b]))
	case schema.KindFloat64:
		return floatIdentity(v.Float64s[a]) == floatIdentity(v.Float64s[b])
	}
	return true
}

// floatIdentity maps floats to integers that are equal only for interchangeable values. All NaNs
// map to the same integer, but 0 and -0 map to different ones.
func floatIdentity(f float64) uint64 {
	if f != f {
		return math.MaxUint64
	}
	return math.Float64bits(f)
}

// buildDictionary dictionary-encodes the plain values of d, unless it finds more than limit distinct
// ones. The dictionary may be unordered and hold duplicates until sortDictionary.
func (d *data) buildDictionary(p *plan, limit int) bool {
	if set := denseSetOf(d); set != nil {
		return set.encode(d, limit)
	}
	e := newDictEncoder(d.typ)
	if d.n >= probeValues {
		count, bytes, _ := d.distinctLowerBound(p, min(limit, d.n/2))
		if count > limit {
			return false
		}
		if count > d.n/2 { // hashing would cost more than sorting the few duplicates
			d.useValuesAsDictionary()
			return true
		}
		e.reserve(count + count/16)
		e.values.Data = withCapacity(e.values.Data, bytes+bytes/16)
	}
	ids := resource.Make[uint32](d.n)[:0]
	nulls := d.nullBits()
	const step = 4096
	for from := 0; from < d.n; from += step {
		part := d.values.Slice(from, min(d.n, from+step))
		ids = e.encode(part, nulls, from, ids)
		if p.yield(); e.values.N > limit {
			return false
		}
	}
	d.dict, d.ids, d.values = e.values, ids, nil
	return true
}

// useValuesAsDictionary gives each row that is not NULL a dictionary entry of its own.
func (d *data) useValuesAsDictionary() {
	d.dict, d.ids, d.values = d.values, resource.Make[uint32](d.n), nil
	if d.nulls == nil {
		for i := range d.ids {
			d.ids[i] = uint32(i)
		}
		return
	}
	rows := roaring.Flip(d.nulls, 0, uint64(d.n)).ToArray()
	for id, row := range rows {
		d.ids[row] = uint32(id)
	}
	d.dict = gatherRows(d.dict, rows)
}
