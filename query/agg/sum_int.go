package agg

import (
	"fmt"
	"math"
	"math/big"
	"math/bits"
	"runtime"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// intSum sums integers and scaled numerics exactly. Each group's 64-bit sum shares a cache line
// with its count, and overflow is carried into a 128-bit side table.
type intSum struct {
	spec  *Spec
	avg   bool
	scale uint8 // decimal scale of the input
	st    []kernel.SumCount
	// bound is an upper bound on the absolute value of every sum in st. While it is small enough, a
	// batch can be added without overflow checks (see reserveHeadroom).
	bound uint64
	// overflow holds, per group, the part of the sum that no longer fit in 64 bits. The exact sum
	// of group g is overflow[g] + st[g].Sum.
	overflow map[uint32]column.Int128
}

func newIntSum(s *Spec, avg bool) *intSum {
	a := &intSum{spec: s, avg: avg}
	if t := s.Args[0]; t.ID == schema.TypeNumeric {
		a.scale = t.Scale
	}
	return a
}

func (a *intSum) Grow(n int)   { a.st = accum.Extend(a.st, n) }
func (a *intSum) Bytes() int64 { return int64(cap(a.st))*16 + int64(len(a.overflow))*48 }

func (a *intSum) Update(groups []uint32, n int, args []*column.Vector) error {
	v := args[0]
	if v.Const && v.IsNull(0) {
		return nil
	}
	v = flat(v)
	var nulls column.Bitmap
	if v.HasNulls() {
		nulls = v.Nulls
	}
	if v.Kind() == schema.KindInt32 {
		a.update32(groups, v.Int32s[:n], nulls)
	} else {
		a.update64(groups, v.Int64s[:n], nulls)
	}
	return nil
}

func (a *intSum) update32(groups []uint32, vals []int32, nulls column.Bitmap) {
	switch {
	case groups == nil && nulls == nil:
		a.add(0, column.Int128From(kernel.SumInt32(vals)), len(vals))
	case groups == nil:
		sum, n := kernel.SumInt32Except(vals, nulls)
		a.add(0, column.Int128From(sum), n)
	case nulls == nil:
		// No overflow check is needed: a group has fewer than 2^32 rows here, so a sum of int32
		// values fits in an int64. The magnitude of the sums is not tracked, so assume the worst
		// for bound.
		a.bound = math.MaxInt64
		kernel.SumGroupsInt32(a.st, groups[:len(vals)], vals)
	default:
		for i, v := range vals {
			if !nulls.Get(i) {
				a.add(groups[i], column.Int128From(int64(v)), 1)
			}
		}
	}
}

func (a *intSum) update64(groups []uint32, vals []int64, nulls column.Bitmap) {
	switch {
	case groups == nil && nulls == nil:
		a.add(0, kernel.SumInt64(vals), len(vals))
	case groups == nil:
		sum, n := kernel.SumInt64Except(vals, nulls)
		a.add(0, sum, n)
	case nulls == nil && a.reserveHeadroom(vals):
		kernel.AddGroupsInt64(a.st, groups[:len(vals)], vals)
	case nulls == nil:
		a.bound = math.MaxInt64
		for i := 0; i < len(vals); {
			i += kernel.SumGroupsInt64(a.st, groups[i:len(vals)], vals[i:])
			if i < len(vals) {
				a.add(groups[i], column.Int128From(vals[i]), 1)
				i++
			}
		}
	default:
		for i, v := range vals {
			if !nulls.Get(i) {
				a.add(groups[i], column.Int128From(v), 1)
			}
		}
	}
}

// Rows implements RowSource.
func (a *intSum) Rows(rows []uint32) {
	for g := range rows {
		rows[g] = uint32(a.st[g].Count)
	}
}

// reserveHeadroom reports whether vals can be added without overflow checks, even if they all belong to one
// group. If so, it increases a.bound by the largest amount that they can add.
func (a *intSum) reserveHeadroom(vals []int64) bool {
	over, most := bits.Mul64(kernel.Magnitude(vals), uint64(len(vals)))
	if over != 0 || most > math.MaxInt64 || a.bound > math.MaxInt64-most {
		return false
	}
	a.bound += most
	return true
}

// add adds x, the sum of n values, to a group.
func (a *intSum) add(g uint32, x column.Int128, n int) {
	a.bound = math.MaxInt64
	s := &a.st[g]
	s.Count += int64(n)
	if x.IsInt64() {
		v := int64(x.Lo)
		if t := s.Sum + v; (t^s.Sum)&(t^v) >= 0 {
			s.Sum = t
			return
		}
	}
	if a.overflow == nil {
		a.overflow = map[uint32]column.Int128{}
	}
	a.overflow[g] = a.overflow[g].AddInt64(s.Sum).Add(x)
	s.Sum = 0
}

// total returns the exact sum of a group.
func (a *intSum) total(g int) column.Int128 {
	t := column.Int128From(a.st[g].Sum)
	if a.overflow != nil {
		t = t.Add(a.overflow[uint32(g)])
	}
	return t
}

func (a *intSum) Merge(groups []uint32, n int, states []*column.Vector) error {
	if err := a.spec.checkStates(groups, n, states); err != nil {
		return err
	}
	v := flat(states[0])
	a.prefetch(groups[:min(n, len(groups))])
	for i := range n {
		if v.IsNull(i) {
			continue
		}
		count := 1
		if a.avg {
			if count = int(flat(states[1]).Int64s[i]); count <= 0 {
				return fmt.Errorf("%w: invalid value count %d", accum.ErrCorruptState, count)
			}
		}
		x, err := a.stateSum(v, i)
		if err != nil {
			return err
		}
		a.add(accum.Group(groups, i), x, count)
	}
	return nil
}

// prefetch loads the states of groups into the CPU cache. The loop of Merge is too long for its cache
// misses to overlap.
func (a *intSum) prefetch(groups []uint32) {
	var loaded byte
	for _, g := range groups {
		loaded += byte(a.st[g].Count)
	}
	runtime.KeepAlive(loaded)
}

func (a *intSum) stateSum(v *column.Vector, i int) (column.Int128, error) {
	if v.Kind() == schema.KindInt64 {
		return column.Int128From(v.Int64s[i]), nil
	}
	d := v.Decimals[i]
	if d.Scale != a.scale {
		return column.Int128{}, fmt.Errorf("%w: a sum has scale %d, expected %d", accum.ErrCorruptState, d.Scale, a.scale)
	}
	return d.Coef, nil
}

func (a *intSum) State(from, to int, dst []*column.Vector) error {
	for g := from; g < to; g++ {
		if err := a.appendSum(g, dst[0]); err != nil {
			return err
		}
		if a.avg {
			dst[1].Int64s = append(dst[1].Int64s, a.st[g].Count)
			dst[1].N++
		}
	}
	return nil
}

// appendSum appends the sum converted to dst's kind.
func (a *intSum) appendSum(g int, dst *column.Vector) error {
	if a.st[g].Count == 0 {
		dst.AppendNull()
		return nil
	}
	t := a.total(g)
	switch dst.Kind() {
	case schema.KindDecimal:
		dst.Decimals = append(dst.Decimals, column.Decimal{Coef: t, Scale: a.scale})
	case schema.KindFloat64:
		dst.Float64s = append(dst.Float64s, column.Decimal{Coef: t, Scale: a.scale}.Float64())
	default:
		if !t.IsInt64() {
			return sqlerr.New(sqlerr.NumericOutOfRange, "bigint out of range")
		}
		dst.Int64s = append(dst.Int64s, int64(t.Lo))
	}
	dst.N++
	return nil
}

func (a *intSum) Final(from, to int, dst *column.Vector) error {
	for g := from; g < to; g++ {
		if a.avg {
			appendAvg(dst, column.Decimal{Coef: a.total(g), Scale: a.scale}, a.st[g].Count)
			continue
		}
		if err := a.appendSum(g, dst); err != nil {
			return err
		}
	}
	return nil
}

// numericDivisionNanos is the approximate cost of one numeric division.
const numericDivisionNanos = 50

// FinalWork implements SlowFinal. It estimates the time of Final in nanoseconds: one numeric
// division per group for avg, and negligible for sum. Concurrent calls to Final are safe, because
// it only reads the states.
func (a *intSum) FinalWork() int64 {
	if !a.avg {
		return 0
	}
	return numericDivisionNanos * int64(len(a.st))
}

// appendAvg appends sum / n converted to dst's kind, or NULL if n is 0.
func appendAvg(dst *column.Vector, sum column.Decimal, n int64) {
	if n == 0 {
		dst.AppendNull()
		return
	}
	if dst.Kind() == schema.KindFloat64 {
		dst.Float64s = append(dst.Float64s, sum.Float64()/float64(n))
		dst.N++
		return
	}
	q, err := kernel.DivDecimal(sum, column.DecimalFromInt64(n, 0))
	if err != nil {
		appendWideAvg(dst, column.NumericOf(sum), n)
		return
	}
	dst.Decimals = append(dst.Decimals, q)
	dst.N++
}

// appendWideAvg appends sum / n for a sum with more than 38 digits.
func appendWideAvg(dst *column.Vector, sum column.Numeric, n int64) {
	avg := kernel.DivNumeric(sum, column.Numeric{Coef: big.NewInt(n)})
	if dst.Kind() == schema.KindFloat64 {
		dst.Append(column.FloatValue(dst.Type, avg.Float64()))
		return
	}
	dst.AppendNumeric(avg)
}

// overflow wraps a numeric overflow error with SQLSTATE 22003. It returns nil for nil.
func overflow(err error) error {
	if err == nil {
		return nil
	}
	return sqlerr.New(sqlerr.NumericOutOfRange, "%w", err)
}
