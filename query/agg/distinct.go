package agg

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// distinct adds DISTINCT to any aggregate. It collects each group's set of values and feeds the set
// to the inner aggregate in Final.
//
// All groups share one set of (group, word) pairs. A word is the value itself if it fits in 64
// bits, and otherwise its ID in an intern table. Values enter that set only when they have to be
// deduplicated (see unhashedSets).
//
// The state is one bytes column: the header, the uvarint number of tuples, and for each argument of
// each tuple a NULL flag byte and the value (AppendValue). See distinct_state.go for the compact
// encoding of 64-bit kinds, and distinct_strings.go for that of counted strings.
type distinct struct {
	spec  *Spec
	pairs kernel.PairSet
	n     []uint32 // number of distinct values in each group
	// unhashed holds the groups that have needed no deduplication. mixed is true once values have
	// arrived other than by UpdateFresh, whose values may then be duplicates.
	unhashed unhashedSets
	mixed    bool
	strings  bool // see countsStrings
	// sortsMembers makes the state the same in every process, which the order of pairs is not.
	sortsMembers bool
	// intern assigns IDs to tuples and to values that do not fit in 64 bits. vals holds the values
	// by ID, with one vector per argument.
	intern *kernel.KeyTable
	vals   []*column.Vector
	key    []byte
	// perGroup is true if groups do not share the entries of intern; see startInternKey.
	perGroup bool
	// listed and starts cache the result of list for all groups, because State and Final are called
	// for many group ranges.
	listed []uint64
	starts []int
}

// maxListedWords is the maximum number of set members that are cached in distinct.listed.
const maxListedWords = 1 << 20

func newDistinct(s *Spec) *distinct {
	a := &distinct{spec: s, strings: countsStrings(s), perGroup: s.ID != idCount && slices.ContainsFunc(s.Args, kernel.HasVariants)}
	if !a.fitsInWord() {
		a.intern = kernel.NewKeyTable()
		for _, t := range s.Args {
			a.vals = append(a.vals, column.New(t, 0))
		}
	}
	return a
}

// fitsInWord reports whether values fit in 64 bits and need no interning.
func (a *distinct) fitsInWord() bool {
	if len(a.spec.Args) != 1 {
		return false
	}
	switch a.spec.Args[0].Kind() {
	case schema.KindBool, schema.KindInt32, schema.KindInt64, schema.KindFloat32, schema.KindFloat64:
		return true
	}
	return false
}

func (a *distinct) Grow(n int) { a.n = accum.Extend(a.n, n) }

func (a *distinct) Bytes() int64 {
	b := a.pairs.Bytes() + a.unhashed.bytes + int64(cap(a.unhashed.sets))*24 + int64(cap(a.n))*4 + int64(cap(a.listed)+cap(a.starts))*8
	if a.intern != nil {
		b += a.intern.Bytes()
	}
	b += column.MemoryBytes(a.vals)
	return b
}

// Update adds values. NULLs of the first argument are skipped, except by
// array_agg, which keeps one.
func (a *distinct) Update(groups []uint32, n int, args []*column.Vector) error {
	v := args[0]
	a.mixed = true
	if !a.fitsInWord() || a.keepsNull() {
		a.updateWide(groups, n, args)
		return nil
	}
	if v.Const {
		v, n = v.Flatten(), min(n, v.N)
	}
	a.updateWords(groups, n, v)
	return nil
}

// updateWords adds the non-NULL integers, floats or booleans of v to their groups' sets. The sets
// store 64-bit words. These values are encoded directly as words, whereas updateWide must intern
// each value and store its ID.
func (a *distinct) updateWords(groups []uint32, n int, v *column.Vector) {
	var nulls column.Bitmap
	if v.HasNulls() {
		nulls = v.Nulls
	}
	switch v.Kind() {
	case schema.KindInt32:
		addWords(a, groups, v.Int32s[:n], nulls, func(x int32) uint64 { return uint64(int64(x)) })
	case schema.KindInt64:
		addWords(a, groups, v.Int64s[:n], nulls, func(x int64) uint64 { return uint64(x) })
	case schema.KindFloat32:
		addWords(a, groups, v.Float32s[:n], nulls, func(x float32) uint64 { return uint64(kernel.FloatKey(float64(x))) })
	case schema.KindFloat64:
		addWords(a, groups, v.Float64s[:n], nulls, func(x float64) uint64 { return uint64(kernel.FloatKey(x)) })
	default:
		addWords(a, groups, v.Bools[:n], nulls, func(x bool) uint64 {
			if x {
				return 1
			}
			return 0
		})
	}
}

func addWords[T any](a *distinct, groups []uint32, vals []T, nulls column.Bitmap, word func(T) uint64) {
	for i, x := range vals {
		if nulls == nil || !nulls.Get(i) {
			a.add(accum.Group(groups, i), word(x))
		}
	}
}

func (a *distinct) keepsNull() bool { return a.spec.ID == idArrayAgg }

func (a *distinct) add(g uint32, w uint64) {
	if a.unhashed.values > 0 {
		a.hashGroup(g)
	}
	if a.pairs.Insert(g, w) {
		a.n[g]++
	}
}

func (a *distinct) updateWide(groups []uint32, n int, args []*column.Vector) {
	a.ensureIntern()
	if v := args[0]; len(args) == 1 && v.Kind() == schema.KindDecimal && !v.Const && !a.keepsNull() {
		a.updateDecimals(groups, n, args)
		return
	}
	first, skipsNull := args[0], !a.keepsNull()
	for i := range n {
		if skipsNull && first.IsNull(i) {
			continue
		}
		g := accum.Group(groups, i)
		a.add(g, uint64(a.internRow(g, args, i)))
	}
}

// updateDecimals adds the non-NULL values of a single numeric argument. Computed numerics such as
// the results of extract repeat a lot, so a direct-mapped cache avoids most of the interning.
func (a *distinct) updateDecimals(groups []uint32, n int, args []*column.Vector) {
	// Each cache entry holds 1 + the index of a recent row of this batch, or 0 if the entry is
	// empty, and the interned ID of that row's value.
	var recent [64]struct{ row, id uint32 }
	v := args[0]
	for i, d := range v.Decimals[:n] {
		if v.Nulls.Get(i) {
			continue
		}
		e, g := &recent[d.Coef.Lo%uint64(len(recent))], accum.Group(groups, i)
		hit := e.row != 0 && v.Decimals[e.row-1] == d && !d.IsWide()
		if hit && accum.Group(groups, int(e.row-1)) == g {
			continue
		}
		if !hit || a.perGroup {
			e.id = a.internRow(g, args, i)
		}
		e.row = uint32(i + 1)
		a.add(g, uint64(e.id))
	}
}

// ensureIntern creates the intern table on demand. array_agg needs the table even for values that
// fit in 64 bits, because it must also represent NULL.
func (a *distinct) ensureIntern() {
	if a.intern == nil {
		a.intern = kernel.NewKeyTable()
		a.vals = []*column.Vector{column.New(a.spec.Args[0], 0)}
	}
}

// internRow returns the ID of the tuple in row i, which belongs to group g, and assigns one if the tuple is new.
func (a *distinct) internRow(g uint32, args []*column.Vector, i int) uint32 {
	if a.strings {
		a.vals[0].Inherit(args[0])
		return a.internString(args[0].Bytes(i))
	}
	a.key = startInternKey(a.key, a.perGroup, g)
	for _, v := range args {
		a.key = kernel.AppendKey(a.key, v, i)
	}
	id, isNew := a.intern.Find(a.key)
	if !isNew {
		return id
	}
	for k, v := range args {
		a.vals[k].AppendFrom(v, i)
	}
	return id
}

func (a *distinct) internString(s []byte) uint32 {
	id, isNew := a.intern.Find(s)
	if isNew {
		a.vals[0].AppendBytes(s)
	}
	return id
}

// members returns the distinct values of groups [from, to), encoded as 64-bit words. The values of
// group from+i are words[starts[i]:starts[i+1]]. A group of unhashed strings has no words.
func (a *distinct) members(from, to int) (words []uint64, starts []int) {
	total := a.Entries()
	if a.strings {
		total = a.pairs.Len()
	}
	if total > maxListedWords || a.pairs.Len() == 0 {
		return a.list(from, to)
	}
	if len(a.listed) != total || len(a.starts) != len(a.n)+1 {
		a.listed, a.starts = a.list(0, len(a.n))
	}
	first := a.starts[from]
	starts = make([]int, to-from+1)
	for i := range starts {
		starts[i] = a.starts[from+i] - first
	}
	return a.listed[first : first+starts[to-from]], starts
}

// list computes the same result as members, bypassing the cache.
func (a *distinct) list(from, to int) (words []uint64, starts []int) {
	starts = make([]int, to-from+1)
	for g := from; g < to; g++ {
		if starts[g-from+1] = starts[g-from]; !a.strings || a.unhashed.of(uint32(g)) == nil {
			starts[g-from+1] += int(a.n[g])
		}
	}
	words = make([]uint64, starts[to-from])
	next := slices.Clone(starts)
	a.each(from, to, func(g uint32, w uint64) {
		words[next[int(g)-from]] = w
		next[int(g)-from]++
	})
	for g := 0; g < to-from && a.sortsMembers; g++ {
		slices.Sort(words[starts[g]:starts[g+1]])
	}
	return words, starts
}

// values decodes set members, which are 64-bit keys or interned IDs, into argument vectors.
func (a *distinct) values(words []uint64) []*column.Vector {
	out := make([]*column.Vector, len(a.spec.Args))
	if a.intern == nil {
		out[0] = wordVector(a.spec.Args[0], words)
		return out
	}
	for k, t := range a.spec.Args {
		out[k] = column.New(t, len(words))
		for _, w := range words {
			out[k].AppendFrom(a.vals[k], int(w))
		}
	}
	return out
}

// wordVector decodes results of kernel.WordKey into a vector.
func wordVector(t schema.Type, words []uint64) *column.Vector {
	v := column.New(t, len(words))
	switch t.Kind() {
	case schema.KindInt32:
		for _, w := range words {
			v.Int32s = append(v.Int32s, int32(w))
		}
	case schema.KindInt64:
		for _, w := range words {
			v.Int64s = append(v.Int64s, int64(w))
		}
	default:
		for _, w := range words {
			v.Append(wordValue(t, w))
		}
	}
	v.N = len(words)
	return v
}

// wordValue is the inverse of kernel.WordKey.
func wordValue(t schema.Type, w uint64) column.Value {
	if isFloat(t) {
		return column.FloatValue(t, kernel.FloatOfKey(int64(w)))
	}
	return column.IntValue(t, int64(w))
}

func (a *distinct) State(from, to int, dst []*column.Vector) error {
	words, starts := a.members(from, to)
	var buf []byte
	if a.usesWordSet() {
		for g := range to - from {
			buf = a.appendWordSet(buf[:0], words[starts[g]:starts[g+1]])
			dst[0].AppendBytes(buf)
		}
		return nil
	}
	size := 0
	for g := from; g < to; g++ {
		size += len(a.unhashed.of(uint32(g))) + 16
	}
	out := dst[0]
	out.Grow(to-from, size)
	for g := range to - from {
		buf = accum.AppendHeader(buf[:0], a.spec.ID)
		buf = binary.AppendUvarint(buf, uint64(a.n[from+g]))
		for _, id := range words[starts[g]:starts[g+1]] {
			buf = appendTuple(buf, a.vals, int(id))
		}
		out.AppendBytes(buf)
		set := a.unhashed.of(uint32(from + g))
		out.Grow(0, len(set))
		out.Data = append(out.Data, set...)
		out.Offsets[out.N] = uint32(len(out.Data))
	}
	return nil
}

func appendTuple(dst []byte, vals []*column.Vector, i int) []byte {
	for _, v := range vals {
		if v.IsNull(i) {
			dst = append(dst, 1)
			continue
		}
		dst = accum.AppendValue(append(dst, 0), v, i)
	}
	return dst
}

func (a *distinct) Merge(groups []uint32, n int, states []*column.Vector) error {
	if err := a.spec.checkStates(groups, n, states); err != nil {
		return err
	}
	a.mixed = true
	args := make([]*column.Vector, len(a.spec.Args))
	for i := range n {
		if states[0].IsNull(i) {
			return accum.ErrCorruptState
		}
		if a.usesWordSet() || a.strings {
			if err := a.mergeState(accum.Group(groups, i), states[0].Bytes(i)); err != nil {
				return err
			}
			continue
		}
		if err := a.decode(states[0].Bytes(i), args); err != nil {
			return err
		}
		one := make([]uint32, args[0].N)
		for j := range one {
			one[j] = accum.Group(groups, i)
		}
		if err := a.Update(one, len(one), args); err != nil {
			return err
		}
	}
	return nil
}

// mergeState adds a word set or a set of strings to group g.
func (a *distinct) mergeState(g uint32, state []byte) error {
	state, err := accum.ReadHeader(state, a.spec.ID)
	if err != nil {
		return err
	}
	d := accum.Decoder{Rest: state}
	n := d.Uvarint()
	d.Failed = d.Failed || n > math.MaxUint32 || !a.mergeSet(g, int(n), d.Rest)
	return d.Err("set of distinct values")
}

// decode reads an encoded set into args.
func (a *distinct) decode(b []byte, args []*column.Vector) error {
	b, err := accum.ReadHeader(b, a.spec.ID)
	if err != nil {
		return err
	}
	d := accum.Decoder{Rest: b}
	n := d.Length()
	for k, t := range a.spec.Args {
		args[k] = column.New(t, n)
	}
	for range n {
		for _, v := range args {
			if d.Take(1)[0] != 0 && !d.Failed {
				v.AppendNull()
				continue
			}
			d.Value(v)
		}
		if d.Failed {
			break
		}
	}
	if len(d.Rest) > 0 {
		d.Failed = true
	}
	return d.Err("set of distinct values")
}

func (a *distinct) Final(from, to int, dst *column.Vector) error {
	return a.final(from, to, dst, Limits{})
}

func (a *distinct) final(from, to int, dst *column.Vector, limits Limits) error {
	if a.spec.ID == idCount {
		a.finalCount(from, to, dst)
		return nil
	}
	words, starts := a.members(from, to)
	vals := a.values(words)
	inner := a.spec.WithoutDistinct()
	acc := inner.NewBounded(limits.checkSize) // a state can be far larger than its set
	acc.Grow(to - from)
	groups := make([]uint32, len(words))
	for g := range to - from {
		for i := starts[g]; i < starts[g+1]; i++ {
			groups[i] = uint32(g)
		}
	}
	if a.spec.OrderSensitive() {
		vals = sorted(vals, groups)
	}
	if err := acc.Update(groups, len(words), vals); err != nil {
		return err
	}
	return inner.Final(acc, 0, to-from, dst, limits)
}

func (a *distinct) finalCount(from, to int, dst *column.Vector) {
	for _, n := range a.n[from:to] {
		dst.Append(column.IntValue(dst.Type, int64(n)))
	}
}

// sorted returns the values of each group in ascending order with NULLs last, matching PostgreSQL.
func sorted(vals []*column.Vector, groups []uint32) []*column.Vector {
	order := make([]int, len(groups))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(x, y int) int {
		if c := cmp.Compare(groups[x], groups[y]); c != 0 {
			return c
		}
		for _, v := range vals {
			if c := kernel.CompareRows(v, x, v, y); c != 0 {
				return c
			}
		}
		return 0
	})
	out := make([]*column.Vector, len(vals))
	for k, v := range vals {
		out[k] = column.New(v.Type, v.N)
		for _, i := range order {
			out[k].AppendFrom(v, i)
		}
	}
	return out
}
