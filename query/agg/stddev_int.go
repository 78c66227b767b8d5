package agg

import (
	"fmt"
	"math/bits"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
)

// intSums are the count, sum and sum of squares of integers. The sum of squares is below 2^124, so
// it is a valid Decimal and adding any square to it cannot wrap.
type intSums struct {
	n, sum int64
	sq     column.Int128
}

// plus returns the combined sums and whether they fit.
func (s intSums) plus(o intSums) (intSums, bool) {
	t := intSums{s.n + o.n, s.sum + o.sum, s.sq.Add(o.sq)}
	return t, (t.sum^s.sum)&(t.sum^o.sum) >= 0 && t.sq.Hi>>60 == 0
}

// intVariance is a faster variant of exactVariance for integers and for NUMERIC(p,s) stored as
// scaled integers. It has the same states and results.
type intVariance struct {
	scale uint8
	st    []intSums
	// overflow holds the sums that did not fit st, and slots maps a group to its index in overflow.
	overflow exactVariance
	slots    map[uint32]uint32
}

func newExactVariance(s *Spec, kind varianceKind) accum.Accumulator {
	general := exactVariance{spec: s, varianceKind: kind}
	switch t := s.Args[0]; {
	case t.ID != schema.TypeNumeric:
		return &intVariance{overflow: general}
	case t.Kind() == schema.KindInt64 && t.Scale <= schema.MaxInt64Precision:
		return &intVariance{overflow: general, scale: t.Scale}
	}
	return &general
}

func (a *intVariance) Grow(n int) { a.st = accum.Extend(a.st, n) }

func (a *intVariance) Bytes() int64 {
	return int64(cap(a.st))*32 + int64(len(a.slots))*24 + a.overflow.Bytes()
}

// Reset implements Resetter.
func (a *intVariance) Reset() {
	a.st, a.slots = a.st[:0], nil
	a.overflow.Reset()
}

func (a *intVariance) Update(groups []uint32, n int, args []*column.Vector) error {
	if v := flat(args[0]); v.Kind() == schema.KindInt32 {
		addSquares(a, groups, v.Int32s[:n], v.Nulls)
	} else {
		addSquares(a, groups, v.Int64s[:n], v.Nulls)
	}
	return nil
}

func addSquares[T int32 | int64](a *intVariance, groups []uint32, vals []T, nulls column.Bitmap) {
	for i, val := range vals {
		if nulls.Get(i) {
			continue
		}
		g, x := accum.Group(groups, i), int64(val)
		abs := uint64(max(x, -x))
		hi, lo := bits.Mul64(abs, abs)
		one := intSums{1, x, column.Int128{Hi: int64(hi), Lo: lo}}
		if t, ok := a.st[g].plus(one); ok {
			a.st[g] = t
		} else {
			a.carry(g, a.decimals(one))
		}
	}
}

func (a *intVariance) add(g uint32, s intSums) {
	if t, ok := a.st[g].plus(s); ok {
		a.st[g] = t
	} else {
		a.carry(g, a.decimals(s))
	}
}

// carry handles sums that do not fit in the fixed-width state a.st[g]. It adds both that state and
// s to the group's entry in a.overflow, and resets a.st[g] to zero.
func (a *intVariance) carry(g uint32, s exactSums) {
	slot, ok := a.slots[g]
	if !ok {
		if a.slots == nil {
			a.slots = map[uint32]uint32{}
		}
		slot = uint32(len(a.slots))
		a.slots[g] = slot
		a.overflow.Grow(len(a.slots))
	}
	a.overflow.add(slot, a.decimals(a.st[g]).plus(s))
	a.st[g] = intSums{}
}

func (a *intVariance) decimals(s intSums) exactSums {
	if s.n == 0 {
		return exactSums{}
	}
	return exactSums{n: s.n, sum: column.DecimalFromInt64(s.sum, a.scale), sq: column.Decimal{Coef: s.sq, Scale: 2 * a.scale}}
}

// total returns the sums of a group, including its overflow.
func (a *intVariance) total(g int) exactSums {
	if slot, ok := a.slots[uint32(g)]; ok {
		return a.overflow.st[slot].plus(a.decimals(a.st[g]))
	}
	return a.decimals(a.st[g])
}

func (a *intVariance) Merge(groups []uint32, n int, states []*column.Vector) error {
	if err := a.overflow.spec.checkStates(groups, n, states); err != nil {
		return err
	}
	sums, squares := flat(states[1]), flat(states[2])
	for i, count := range flat(states[0]).Int64s[:n] {
		switch g, sum, sq := accum.Group(groups, i), sums.Decimals[i], squares.Decimals[i]; {
		case count < 0:
			return fmt.Errorf("%w: invalid count %d", accum.ErrCorruptState, count)
		case count == 0:
		case sum.Scale == a.scale && sq.Scale == 2*a.scale && sum.Coef.IsInt64():
			a.add(g, intSums{count, int64(sum.Coef.Lo), sq.Coef})
		default:
			a.carry(g, readSums(count, sums, squares, i))
		}
	}
	return nil
}

// Absorb implements Absorber.
func (a *intVariance) Absorb(groups []uint32, other accum.Accumulator) error {
	o := other.(*intVariance)
	for i, g := range groups {
		a.add(g, o.st[i])
		if slot, ok := o.slots[uint32(i)]; ok {
			a.carry(g, o.overflow.st[slot])
		}
	}
	return nil
}

func (a *intVariance) State(from, to int, dst []*column.Vector) error {
	for g := from; g < to; g++ {
		if err := a.total(g).appendState(dst); err != nil {
			return err
		}
	}
	return nil
}

func (a *intVariance) Final(from, to int, dst *column.Vector) error {
	for g := from; g < to; g++ {
		if err := a.overflow.appendMeasure(dst, a.total(g)); err != nil {
			return err
		}
	}
	return nil
}

// FinalWork implements SlowFinal. It estimates the time of Final in nanoseconds, which is dominated
// by a numeric division for each group. Concurrent calls to Final are safe, because it only reads
// the states.
func (a *intVariance) FinalWork() int64 { return 2 * numericDivisionNanos * int64(len(a.st)) }
