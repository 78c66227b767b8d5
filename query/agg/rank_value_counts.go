package agg

import (
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// The accumulator of exact percentiles and mode keeps a frequency table per group and presents it
// as a ranking, from which the aggregate computes the SQL result.
//
// Values are represented as 64-bit words. The word of a boolean, integer or float is an
// order-preserving encoding of the value. Other values are interned, and their word is the intern
// ID.

// valueCounts keeps a frequency table per group, for exact percentiles and mode. Of equal values
// with different representations (1.0 and 1.00), the group's first is kept.
//
// The state is one bytes column: the header, the uvarint number of values, and the values in
// ascending order, each with its uvarint count. Values of up to 64 bits are encoded as
// order-preserving uint64 words and written as uvarint deltas. Other values use AppendValue.
// The uvarint number of unsorted words follows. If there are any, so do a width in bytes, an
// eight-byte base, and each word minus the base in that width, all little-endian.
type valueCounts struct {
	cfg rankConfig
	// finish appends a group's result; the values are in ascending order, or
	// descending if cfg.Descending is set.
	finish func(dst *column.Vector, vals ranking) error
	// selects is true if finish only reads values by rank, so a selection algorithm such as
	// quickselect can replace sorting.
	selects bool
	st      []tally
	bytes   int64
	buf     []uint64 // scratch for one batch
	counter wordCounter
	// wide interns values wider than 64 bits, so that the frequency tables can store their IDs. It
	// is nil for narrower types.
	wide *internTable
	// evicted is the number of values that Evict has removed from each group.
	evicted []int64
}

// tally is one group's frequency table. words holds the distinct encoded values in sorted order,
// and counts their frequencies. pending buffers new values that have not been counted yet.
type tally struct {
	words   []uint64
	counts  []int64
	pending []uint64
	// uncounted is set once most values turn out to be distinct, so that a frequency table would
	// save no memory. From then on, values are stored individually: whenever pending fills up, it
	// moves to full, a list of unsorted buffers.
	full      [][]uint64
	uncounted bool
}

// internTable assigns a dense ID to each distinct value.
type internTable struct {
	ids  *kernel.KeyTable
	vals *column.Vector
	key  []byte
	// perGroup is true if groups do not share entries; see startInternKey.
	perGroup bool
}

const (
	// minPending is the minimum number of values to buffer before merging them into the frequency
	// table. If more than the fraction maxDistinct of them are new, the group may stop counting and
	// store raw values instead (see tally.uncounted).
	minPending  = 4096
	maxDistinct = 0.5
	// fullWords is the maximum capacity, in values, of a newly allocated buffer of uncounted values
	// (see tally.full).
	fullWords = 1 << 14
	// maxSorted is the number of words up to which sorting is faster than selecting one rank.
	maxSorted = 16
)

// rankConfig describes an aggregate that is computed from a frequency table.
type rankConfig struct {
	// ID is written to state headers, and Name appears in errors.
	ID   accum.ID
	Name string
	// Type is the type of the argument.
	Type schema.Type
	// Descending reverses the ranking.
	Descending bool
	// RanksOnly promises that the caller only reads the k-th smallest values and never calls
	// ranking.Mode. A selection algorithm such as quickselect can then replace sorting.
	RanksOnly bool
	// ManyRanks indicates that many percentiles of each group are read, so sorting once is faster
	// than running quickselect for each.
	ManyRanks bool
}

// newRankAccumulator returns an accumulator whose Final calls finish to append the result of each
// non-empty group. Calls for different groups may be concurrent.
func newRankAccumulator(cfg rankConfig, finish func(*column.Vector, ranking) error) accum.Accumulator {
	a := &valueCounts{cfg: cfg, finish: finish}
	switch cfg.Type.Kind() {
	case schema.KindBool, schema.KindInt32, schema.KindInt64, schema.KindFloat32, schema.KindFloat64:
		a.selects = cfg.RanksOnly
	default:
		a.wide = &internTable{ids: kernel.NewKeyTable(), vals: column.New(cfg.Type, 0), perGroup: kernel.HasVariants(cfg.Type)}
	}
	return a
}

func (t *internTable) id(group uint32, v *column.Vector, i int) uint64 {
	t.key = kernel.AppendKey(startInternKey(t.key, t.perGroup, group), v, i)
	id, isNew := t.ids.Find(t.key)
	if isNew {
		t.vals.AppendFrom(v, i)
	}
	return uint64(id)
}

func (a *valueCounts) Grow(n int) { a.st = accum.Extend(a.st, n) }

func (a *valueCounts) Bytes() int64 {
	b := a.bytes + int64(cap(a.st))*72 + int64(cap(a.evicted))*8 + a.counter.bytes()
	if a.wide != nil {
		b += a.wide.ids.Bytes() + a.wide.vals.MemoryBytes()
	}
	return b
}

func (a *valueCounts) Update(groups []uint32, n int, args []*column.Vector) error {
	v := args[0]
	if v.Const {
		v = v.Flatten()
	}
	switch v.Kind() {
	case schema.KindInt32:
		countWords(a, groups, v, v.Int32s[:n], func(x int32) uint64 { return accum.OrderInt(int64(x)) })
	case schema.KindInt64:
		countWords(a, groups, v, v.Int64s[:n], accum.OrderInt)
	case schema.KindFloat32:
		countWords(a, groups, v, v.Float32s[:n], func(x float32) uint64 { return accum.OrderFloat(float64(x)) })
	case schema.KindFloat64:
		countWords(a, groups, v, v.Float64s[:n], accum.OrderFloat)
	case schema.KindBool:
		countWords(a, groups, v, v.Bools[:n], accum.OrderBool)
	default:
		for i := range n {
			if g := accum.Group(groups, i); !v.IsNull(i) {
				a.add(g, a.wide.id(g, v, i))
			}
		}
	}
	return nil
}

func countWords[T any](a *valueCounts, groups []uint32, v *column.Vector, vals []T, word func(T) uint64) {
	if cap(a.buf) < len(vals) {
		a.buf = make([]uint64, len(vals))
	}
	words := a.buf[:len(vals)]
	for i, x := range vals {
		words[i] = word(x)
	}
	if !v.HasNulls() {
		a.addAll(groups, words)
		return
	}
	for i, w := range words {
		if !v.IsNull(i) {
			a.add(accum.Group(groups, i), w)
		}
	}
}

// addAll adds words[i] to group groups[i], or to group 0 if groups is nil.
func (a *valueCounts) addAll(groups []uint32, words []uint64) {
	if groups == nil {
		for len(words) > 0 {
			t := &a.st[0]
			if len(t.pending) == cap(t.pending) {
				a.growPending(t)
			}
			n := min(cap(t.pending)-len(t.pending), len(words))
			t.pending = append(t.pending, words[:n]...)
			words = words[n:]
		}
		return
	}
	st := a.st
	groups = groups[:len(words)]
	for i, w := range words {
		t := &st[groups[i]]
		k := len(t.pending)
		if k == cap(t.pending) {
			a.growPending(t)
			k = len(t.pending)
		}
		t.pending = t.pending[:k+1]
		t.pending[k] = w
	}
}

// orderedValue converts a stored uint64 back to its SQL value. For types wider than 64 bits, w is
// an index into a.wide. Otherwise it is the order-preserving encoding of an integer or float.
func (a *valueCounts) orderedValue(w uint64) column.Value {
	t := a.cfg.Type
	switch {
	case a.wide != nil:
		return a.wide.vals.Value(int(w))
	case t.Kind() != schema.KindFloat32 && t.Kind() != schema.KindFloat64:
		return column.IntValue(t, int64(w^accum.SignBit))
	}
	return column.FloatValue(t, orderedFloat(w))
}

// orderedFloat is the inverse of accum.OrderFloat.
func orderedFloat(w uint64) float64 {
	if w&accum.SignBit != 0 {
		return math.Float64frombits(w &^ accum.SignBit)
	}
	return math.Float64frombits(^w)
}

func (a *valueCounts) add(g uint32, w uint64) {
	t := &a.st[g]
	if len(t.pending) == cap(t.pending) {
		a.growPending(t)
	}
	t.pending = append(t.pending, w)
}

// growPending makes room for more values in t.pending. Once that buffer is as long as the frequency
// table, it merges the buffer into the table. This keeps memory proportional to the number of
// distinct values.
func (a *valueCounts) growPending(t *tally) {
	before := t.size()
	if n := len(t.pending); n >= max(minPending, len(t.words)) && !t.uncounted {
		had, limit := len(t.words), n
		if a.selects {
			limit = int(maxDistinct * float64(n))
		}
		if had+n <= maxHashedWords {
			t.uncounted = !a.counter.fold(t, limit)
		} else {
			t.fold()
			t.uncounted = a.selects && len(t.words)-had > limit
		}
	}
	switch {
	case t.uncounted && cap(t.pending) > 0 && len(t.pending) == cap(t.pending):
		t.full = append(t.full, t.pending)
		t.pending = make([]uint64, 0, min(len(t.full)*minPending, fullWords))
	case len(t.pending) == cap(t.pending):
		t.pending = slices.Grow(t.pending, max(4, len(t.pending)))
	}
	a.bytes += t.size() - before
}

func (t *tally) size() int64 {
	n := cap(t.words) + cap(t.counts) + cap(t.pending)
	for _, part := range t.full {
		n += cap(part)
	}
	return int64(n) * 8
}

// fold sorts the values buffered in t.pending and t.full, counts their duplicates, and merges the
// counts into the frequency table.
func (t *tally) fold() {
	if len(t.full) > 0 {
		t.pending, t.full = slices.Concat(append(t.full, t.pending)...), nil
	}
	if len(t.pending) == 0 {
		return
	}
	kernel.SortUint64(t.pending)
	distinct := 1
	for i, w := range t.pending[1:] {
		if w != t.pending[i] {
			distinct++
		}
	}
	words, counts := t.pending[:0], make([]int64, 0, distinct)
	for _, w := range t.pending {
		if k := len(words); k > 0 && words[k-1] == w {
			counts[k-1]++
			continue
		}
		words, counts = append(words, w), append(counts, 1)
	}
	t.mergeRuns(words, counts)
	t.pending = t.pending[:0]
}

// mergeRuns merges sorted words and their counts into the frequency table.
func (t *tally) mergeRuns(words []uint64, counts []int64) {
	outW := make([]uint64, 0, len(t.words)+len(words))
	outC := make([]int64, 0, len(t.words)+len(words))
	i, j := 0, 0
	for i < len(t.words) || j < len(words) {
		switch {
		case j == len(words) || i < len(t.words) && t.words[i] < words[j]:
			outW, outC = append(outW, t.words[i]), append(outC, t.counts[i])
			i++
		case i == len(t.words) || words[j] < t.words[i]:
			outW, outC = append(outW, words[j]), append(outC, counts[j])
			j++
		default:
			outW, outC = append(outW, words[j]), append(outC, t.counts[i]+counts[j])
			i, j = i+1, j+1
		}
	}
	t.words, t.counts = outW, outC
}

// selection returns a ranking of group g that finds the k-th smallest value with a selection
// algorithm such as quickselect instead of sorting. It expands the group's frequency table back
// into individual values.
func (a *valueCounts) selection(g int) ranking {
	t := &a.st[g]
	for i, w := range t.words {
		for range t.counts[i] {
			t.pending = append(t.pending, w)
		}
	}
	t.words, t.counts = nil, nil
	r := ranking{value: a.orderedValue, unsorted: append(slices.Clip(t.full), t.pending)}
	for _, part := range r.unsorted {
		r.N += int64(len(part))
	}
	return r
}

// rank returns the values of a group in ascending order.
func (a *valueCounts) rank(g int) ranking {
	t := &a.st[g]
	if a.selects && len(t.words) == 0 && len(t.full) == 0 {
		if len(t.pending) > maxSorted && !a.cfg.ManyRanks {
			return a.selection(g)
		}
		kernel.SortUint64(t.pending)
		return ranking{value: a.orderedValue, words: t.pending, N: int64(len(t.pending))}
	}
	if t.uncounted {
		var rows int64
		for _, c := range t.counts {
			rows += c
		}
		if rows <= int64(len(t.pending)+len(t.full)*fullWords) {
			// At least about half of the values are still in unsorted buffers. Use a selection
			// algorithm such as quickselect instead of sorting them into the frequency table.
			return a.selection(g)
		}
	}
	return a.counts(g)
}

// counts returns the distinct values of group g in ascending order, with their frequencies.
func (a *valueCounts) counts(g int) ranking {
	t := &a.st[g]
	t.fold()
	r := ranking{value: a.orderedValue, words: t.words, counts: t.counts}
	if a.wide != nil {
		r.words, r.counts = sortRuns(t.words, t.counts, func(x, y uint64) int {
			return kernel.CompareRows(a.wide.vals, int(x), a.wide.vals, int(y))
		})
	}
	for _, c := range r.counts {
		r.N += c
	}
	return r
}

// sortRuns returns copies of words and counts sorted by compare.
func sortRuns(words []uint64, counts []int64, compare func(x, y uint64) int) ([]uint64, []int64) {
	order := make([]int, len(words))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(x, y int) int { return compare(words[x], words[y]) })
	outW, outC := make([]uint64, len(words)), make([]int64, len(words))
	for i, k := range order {
		outW[i], outC[i] = words[k], counts[k]
	}
	return outW, outC
}

func (a *valueCounts) Final(from, to int, dst *column.Vector) error {
	for g := from; g < to; g++ {
		r := a.rank(g)
		r.group = g
		if r.N == 0 {
			dst.AppendNull()
			continue
		}
		if a.cfg.Descending {
			r = r.reversed()
		}
		if err := a.finish(dst, r); err != nil {
			return err
		}
	}
	return nil
}

// FinalWork implements SlowFinal. It estimates one nanosecond per byte of stored values. Concurrent
// calls to Final are safe, because each modifies only its own groups.
func (a *valueCounts) FinalWork() int64 { return a.bytes }

// Growth implements Grower.
func (a *valueCounts) Growth(groups, rows int) int64 {
	n := accum.ExtendGrowth(cap(a.st), groups, 72)
	if a.wide != nil {
		n += a.wide.ids.Growth(rows) + kernel.VectorGrowth(a.wide.vals, rows)
	}
	return n
}

// Entries implements Grower.
func (a *valueCounts) Entries() int {
	if a.wide != nil {
		return a.wide.vals.N
	}
	return 0
}
