package agg

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/agg/accum"
)

// This file merges accumulators directly, without encoding their states.

var (
	_ accum.Absorber = (*count)(nil)
	_ accum.Absorber = (*intSum)(nil)
	_ accum.Absorber = (*floatSum)(nil)
	_ accum.Absorber = (*numericExtreme[int32])(nil)
	_ accum.Absorber = (*distinct)(nil)
	_ accum.Absorber = (*numerics)(nil)
)

// Reset implements Resetter.
func (a *count) Reset() { a.n = a.n[:0] }

// Reset implements Resetter.
func (a *intSum) Reset() { a.st, a.bound, a.overflow = a.st[:0], 0, nil }

// Reset implements Resetter.
func (a *floatSum) Reset() { a.st = a.st[:0] }

// Reset implements Resetter.
func (a *numericExtreme[T]) Reset() { a.val, a.seen = a.val[:0], a.seen[:0] }

// foldGroups is the number of states that Fold encodes at a time.
const foldGroups = 8192

// Fold merges group i of src into group groups[i] of dst. Both must come from spec, and src must
// not be used afterwards. The caller accounts for accum.MergeGrowth beforehand, and reserves the size of dst afterwards.
func Fold(dst, src accum.Accumulator, spec *Spec, groups []uint32, limits Limits) error {
	if a, ok := dst.(accum.Absorber); ok {
		return a.Absorb(groups, src)
	}
	excess := newExcessGrowth(dst, accum.MergeGrowth(dst, src), limits)
	defer excess.release()
	for from := 0; from < len(groups); from += foldGroups {
		to := min(from+foldGroups, len(groups))
		states := spec.NewStates()
		if err := src.State(from, to, states); err != nil {
			return err
		}
		if mergesSketches(dst, states) { // Merge reserves only the growth within one batch
			if err := excess.reserve(0, 0); err != nil {
				return err
			}
		}
		if err := Merge(dst, groups[from:to], to-from, states, limits); err != nil {
			return err
		}
	}
	return nil
}

// Absorb implements Absorber.
func (a *count) Absorb(groups []uint32, other accum.Accumulator) error {
	for i, n := range other.(*count).n[:len(groups)] {
		a.n[groups[i]] += n
	}
	return nil
}

// Absorb implements Absorber.
func (a *intSum) Absorb(groups []uint32, other accum.Accumulator) error {
	o := other.(*intSum)
	for i, g := range groups {
		sum := column.Int128From(o.st[i].Sum)
		if o.overflow != nil {
			sum = o.total(i)
		}
		a.add(g, sum, int(o.st[i].Count))
	}
	return nil
}

// Absorb implements Absorber.
func (a *floatSum) Absorb(groups []uint32, other accum.Accumulator) error {
	for i, s := range other.(*floatSum).st[:len(groups)] {
		t := &a.st[groups[i]]
		t.Sum += s.Sum
		t.Count += s.Count
	}
	return nil
}

// Absorb implements Absorber.
func (a *numericExtreme[T]) Absorb(groups []uint32, other accum.Accumulator) error {
	o := other.(*numericExtreme[T])
	for i, g := range groups {
		if o.seen[i] {
			a.take(g, o.val[i])
		}
	}
	return nil
}

// Absorb implements Absorber.
func (a *distinct) Absorb(groups []uint32, other accum.Accumulator) error {
	o := other.(*distinct)
	a.mixed = true
	for g, set := range o.unhashed.sets {
		if set != nil {
			a.mergeSet(groups[g], int(o.n[g]), set)
		}
	}
	if o.intern == nil {
		o.pairs.Each(func(g uint32, w uint64) { a.add(groups[g], w) })
		return nil
	}
	a.ensureIntern()
	if a.perGroup {
		o.pairs.Each(func(g uint32, w uint64) { a.add(groups[g], uint64(a.internRow(groups[g], o.vals, int(w)))) })
		return nil
	}
	// The two accumulators intern values independently. ids translates a value ID of o to the ID of
	// the same value in a.
	ids := make([]uint32, o.vals[0].N)
	for i := range ids {
		ids[i] = a.internRow(0, o.vals, i)
	}
	o.pairs.Each(func(g uint32, w uint64) { a.add(groups[g], uint64(ids[w])) })
	return nil
}
