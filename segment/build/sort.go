package build

import (
	"bytes"
	"fmt"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// sortRows sets b.perm to a stable order by the sort column or by a temporal table's PARTITION BY
// terms, NULLs last.
func (b *builder) sortRows() error {
	terms := b.cfg.Table.PartitionBy()
	if i := slices.IndexFunc(b.plans, func(p plan) bool { return p.sorted }); i >= 0 {
		terms = []schema.PartitionTerm{{Column: b.plans[i].field.Name}}
	}
	for _, term := range slices.Backward(terms) {
		at := b.cfg.Table.Schema.Index(term.Column)
		if at < 0 {
			return fmt.Errorf("build: partitionBy: column %q does not exist", term.Column)
		}
		d, err := b.src.load(b.plans[at].field)
		if err != nil {
			return err
		}
		// A parallel build keeps the sort column to avoid loading it twice. A sequential build does
		// not, because it holds only one column in memory at a time.
		if b.cfg.Workers != nil {
			b.plans[at].loaded = d
		}
		if d == nil || d.allNull || b.perm == nil && d.ascending() {
			continue
		}
		ranks, groups := d.rankRows()
		if term.Unit != 0 {
			d.coarsen(ranks, groups, term.Unit)
		}
		b.perm = sortedBy(b.perm, ranks, groups)
	}
	if slices.IsSorted(b.perm) {
		b.perm = nil
	}
	return nil
}

// ascending reports whether d holds plain, non-NULL 64-bit integers, such as timestamps, that are
// already sorted.
func (d *data) ascending() bool {
	return d.nulls == nil && d.dict == nil && d.typ.Kind() == schema.KindInt64 && slices.IsSorted(d.values.Int64s[:d.n])
}

// sortedBy is a stable counting sort of rows by rank. Ranks must be less than groups. A nil
// argument or result is the identity permutation.
func sortedBy(rows, ranks []uint32, groups int) []uint32 {
	if rows == nil && slices.IsSorted(ranks) {
		return nil
	}
	starts := make([]uint32, groups+1)
	for _, k := range ranks {
		starts[k+1]++
	}
	for i := 1; i < len(starts); i++ {
		starts[i] += starts[i-1]
	}
	perm := make([]uint32, len(ranks))
	for i := range ranks {
		row := uint32(i)
		if rows != nil {
			row = rows[i]
		}
		perm[starts[ranks[row]]] = row
		starts[ranks[row]]++
	}
	return perm
}

// coarsen merges the ranks of dates or timestamps that truncate to the same unit.
func (d *data) coarsen(ranks []uint32, groups int, unit schema.Granularity) {
	const none = math.MaxUint32
	// The slice "to" is used twice. It first maps each old rank to a row with that rank. The second
	// loop then replaces that row with the rank of its truncated time.
	to := slices.Repeat([]uint32{none}, groups)
	for row, k := range ranks {
		to[k] = uint32(row)
	}
	next, begins := uint32(0), int64(0)
	for k, row := range to[:groups-1] { // skip the last rank, which is reserved for NULL
		if row == none {
			continue
		}
		if at := unit.Truncate(d.micros(row)); next == 0 || at != begins {
			next, begins = next+1, at
		}
		to[k] = next - 1
	}
	to[groups-1] = uint32(groups - 1)
	for row, k := range ranks {
		ranks[row] = to[k]
	}
}

// micros returns a date or timestamp row in µs. Out-of-range dates map to infinity.
func (d *data) micros(row uint32) int64 {
	v := d.values
	if d.dict != nil {
		v, row = d.dict, d.ids[row]
	}
	if v.Kind() == schema.KindInt64 {
		return v.Int64s[row]
	}
	switch days := int64(v.Int32s[row]); {
	case days > math.MaxInt64/dayMicros:
		return math.MaxInt64
	case days < math.MinInt64/dayMicros+366:
		return math.MinInt64
	default:
		return days * dayMicros
	}
}

// rankRows returns the dense rank of each row's value, and the number of ranks. The last rank is
// reserved for NULL.
func (d *data) rankRows() (ranks []uint32, groups int) {
	if d.dict != nil && d.sortDictionary() {
		ranks = slices.Clone(d.ids)
		groups = d.dict.N
	} else {
		d.materialise()
		ranks, groups = d.rankValues()
	}
	d.eachNull(func(i int) { ranks[i] = uint32(groups) })
	return ranks, groups + 1
}

// rankValues implements rankRows for a column without a dictionary.
func (d *data) rankValues() (ranks []uint32, groups int) {
	order := sortedOrder(d.values)
	ranks = make([]uint32, d.n)
	same := equalRows(d.values)
	for i, row := range order {
		if i > 0 && !same(order[i-1], row) {
			groups++
		}
		ranks[row] = uint32(groups)
	}
	return ranks, groups + 1
}

// equalRows returns a function that reports whether two rows of v are equal.
func equalRows(v vector) func(a, b uint32) bool {
	switch v.Kind() {
	case schema.KindInt32:
		return func(a, b uint32) bool { return v.Int32s[a] == v.Int32s[b] }
	case schema.KindInt64:
		return func(a, b uint32) bool { return v.Int64s[a] == v.Int64s[b] }
	case schema.KindBytes:
		return func(a, b uint32) bool { return bytes.Equal(v.Bytes(int(a)), v.Bytes(int(b))) }
	}
	return func(a, b uint32) bool {
		return segment.Compare(v.Value(int(a)), v.Value(int(b))) == 0
	}
}
