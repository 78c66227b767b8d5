package window

import (
	"math"
	"math/bits"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// aggregate computes an aggregation over the frames of all rows.
func (r *run) aggregate() (*column.Vector, error) {
	if err := r.limits.CheckMemory(int64(r.rows.N) * rowBytes); err != nil {
		return nil, err
	}
	how := r.method()
	var strict []*column.Vector
	if how.strict {
		strict = r.Args
	}
	rs := selectRows(r.rows.N, r.Filter, strict...)
	f := rs.frames(r.frames())
	if r.sharesFrames(&rs) {
		f = f.distinct()
	}
	args := make([]*column.Vector, len(r.Args))
	for i, v := range r.Args {
		args[i] = rs.take(v)
	}
	out, err := how.compute(r, &f, args)
	if err != nil || f.of == nil {
		return out, err
	}
	all := &column.Vector{}
	kernel.Gather(out, f.of, all)
	return all, nil
}

// sharesFrames reports whether it is worthwhile to evaluate identical consecutive frames only once.
func (r *run) sharesFrames(rs *rowSubset) bool {
	if name := r.Agg.Name; !r.Agg.Distinct && (name == "count" || name == "sum" && r.Args[0].Kind() == schema.KindInt32) {
		return false // with prefix sums a frame costs one subtraction, so deduplication saves nothing
	}
	distinctEnds := r.Frame.End == CurrentRow && (r.Frame.Mode == RowsMode || len(r.rows.Peers) > r.rows.N)
	return rs.rows != nil || !distinctEnds
}

// rowBytes estimates the working memory per row.
const rowBytes = 64

// method is an algorithm for aggregating over frames. If strict is set, rows with NULL arguments
// are removed first.
type method struct {
	compute func(r *run, f *frames, args []*column.Vector) (*column.Vector, error)
	strict  bool
}

func (r *run) method() method {
	if r.Agg.Distinct {
		return method{genericAggregate, false}
	}
	switch r.Agg.Name {
	case "count":
		return method{counts, true}
	case "sum", "avg":
		switch r.Args[0].Kind() {
		case schema.KindInt32, schema.KindInt64, schema.KindDecimal:
			return method{exactSums, true}
		case schema.KindFloat32, schema.KindFloat64:
			return method{floatSums, true}
		}
	case "stddev_samp", "stddev_pop", "var_samp", "var_pop":
		return method{variances, true}
	case "min", "max":
		return method{extremes, true}
	}
	return method{genericAggregate, false}
}

func counts(_ *run, f *frames, _ []*column.Vector) (*column.Vector, error) { return f.sizes(), nil }

// sizes returns the number of rows in each frame as a bigint vector.
func (f *frames) sizes() *column.Vector {
	sizes := make([]int64, f.n)
	for _, s := range f.spans {
		for i, lo := range s.lo[:f.n] {
			sizes[i] += int64(s.hi[i] - lo)
		}
	}
	return &column.Vector{Type: schema.Int64, N: f.n, Int64s: sizes}
}

// sumStates returns the states of sum or avg, given the sum of each frame.
func (r *run) sumStates(f *frames, sums *column.Vector) []*column.Vector {
	first := f.spans[0]
	for i, lo := range first.lo[:f.n] {
		if lo == first.hi[i] && f.rows(i) == 0 {
			sums.SetNull(i)
		}
	}
	if len(r.Agg.StateTypes()) == 1 {
		return []*column.Vector{sums}
	}
	return []*column.Vector{sums, f.sizes()}
}

// frameSums returns the sum of each frame as a difference of prefix sums.
func frameSums[T int32 | int64](f *frames, vals []T) []int64 {
	prefix, total := make([]int64, len(vals)+1), int64(0)
	for i, x := range vals {
		total += int64(x)
		prefix[i+1] = total
	}
	sums := make([]int64, f.n)
	for _, s := range f.spans {
		for i, lo := range s.lo[:f.n] {
			sums[i] += prefix[s.hi[i]] - prefix[lo]
		}
	}
	return sums
}

// finish converts aggregate states to final results.
func (r *run) finish(states []*column.Vector, n int) (*column.Vector, error) {
	acc := r.Agg.New()
	acc.Grow(n)
	if err := acc.Merge(upTo(n), n, states); err != nil {
		return nil, err
	}
	out := r.emptyResult(n)
	return out, r.Agg.Final(acc, 0, n, out, r.aggLimits())
}

// exactSums computes sum and avg of integers and decimals from prefix sums.
func exactSums(r *run, f *frames, args []*column.Vector) (*column.Vector, error) {
	sums := &column.Vector{Type: r.Agg.StateTypes()[0], N: f.n}
	var scale uint8
	if v := args[0]; v.Kind() == schema.KindInt32 && v.Type.ID != schema.TypeNumeric {
		sums.Int64s = frameSums(f, v.Int32s[:v.N])
	} else if vals, common, ok := scaledInts(v); ok {
		sums.Int64s, scale = frameSums(f, vals), common
	} else {
		return genericAggregate(r, f, args)
	}
	if sums.Kind() == schema.KindDecimal {
		sums.Decimals = make([]column.Decimal, f.n)
		for i, sum := range sums.Int64s {
			sums.Decimals[i] = column.DecimalFromInt64(sum, scale)
		}
		sums.Int64s = nil
	}
	states := r.sumStates(f, sums)
	if len(states) == 1 && states[0].Kind() == r.Type.Kind() {
		states[0].Type = r.Type
		return states[0], nil
	}
	return r.finish(states, f.n)
}

// scaledInts returns v as int64 values with a common scale. ok is false if scales differ or the
// total could overflow.
func scaledInts(v *column.Vector) (vals []int64, scale uint8, ok bool) {
	if v.Type.ID == schema.TypeNumeric {
		scale = v.Type.Scale
	}
	switch v.Kind() {
	case schema.KindInt32:
		vals = make([]int64, v.N)
		for i, x := range v.Int32s[:v.N] {
			vals[i] = int64(x)
		}
		return vals, scale, true
	case schema.KindInt64:
		vals = v.Int64s[:v.N]
	default:
		vals = make([]int64, v.N)
		for i, d := range v.Decimals[:v.N] {
			if i == 0 {
				scale = d.Scale
			}
			if d.IsSpecial() || d.IsWide() || d.Scale != scale || !d.Coef.IsInt64() {
				return nil, 0, false
			}
			vals[i] = int64(d.Coef.Lo)
		}
	}
	over, most := bits.Mul64(kernel.Magnitude(vals), uint64(len(vals)))
	return vals, scale, over == 0 && most <= math.MaxInt64
}

// floatSums computes sum and avg of floats. If the frame start moves, values are not added in row
// order, so rounding can differ from that of a sequential sum.
func floatSums(r *run, f *frames, args []*column.Vector) (*column.Vector, error) {
	v := args[0]
	vals := v.Float64s
	if v.Kind() == schema.KindFloat32 {
		vals = make([]float64, v.N)
		for i, x := range v.Float32s[:v.N] {
			vals[i] = float64(x)
		}
	}
	sums := make([]float64, f.n)
	if len(f.spans) == 1 {
		slidingSums(sums, vals[:v.N], f.spans[0])
	} else {
		fold(f, v.N, func(i uint32) float64 { return vals[i] }, func(a, b float64) float64 { return a + b },
			func(i int, sum float64, _ bool) { sums[i] = sum })
	}
	states := r.sumStates(f, &column.Vector{Type: schema.Float64, N: f.n, Float64s: sums})
	if r.Type != schema.Float64 {
		return r.finish(states, f.n)
	}
	for i, sum := range sums {
		if sum == 0 {
			sums[i] = 0 // the aggregate starts at +0, so it never returns -0
		} else if len(states) > 1 {
			sums[i] /= float64(states[1].Int64s[i])
		}
	}
	return states[0], nil
}

// extremes computes min and max by tracking the winning row. The last row wins a tie.
func extremes(r *run, f *frames, args []*column.Vector) (*column.Vector, error) {
	v := args[0]
	rows := make([]uint32, f.n)
	fold(f, v.N, func(i uint32) uint32 { return i }, extremeRow(v, r.Agg.Name == "max"), func(i int, row uint32, any bool) {
		if rows[i] = none; any {
			rows[i] = row
		}
	})
	out := Pick(v, rows)
	if out.Kind() == r.Type.Kind() {
		out.Type = r.Type
		return out, nil
	}
	acc := r.Agg.New()
	acc.Grow(f.n)
	if err := acc.Update(upTo(f.n), f.n, []*column.Vector{out}); err != nil {
		return nil, err
	}
	out = r.emptyResult(f.n)
	return out, acc.Final(0, f.n, out)
}

// extremeRow returns a function that picks the row with the greater or the smaller value.
func extremeRow(v *column.Vector, greater bool) func(a, b uint32) uint32 {
	switch v.Kind() {
	case schema.KindInt32:
		return extremeRowOf(v.Int32s, greater)
	case schema.KindInt64:
		return extremeRowOf(v.Int64s, greater)
	}
	sign := -1
	if greater {
		sign = 1
	}
	return func(a, b uint32) uint32 {
		if kernel.CompareRows(v, int(a), v, int(b))*sign > 0 {
			return a
		}
		return b
	}
}

func extremeRowOf[T int32 | int64](vals []T, greater bool) func(a, b uint32) uint32 {
	if greater {
		return func(a, b uint32) uint32 {
			if vals[a] > vals[b] {
				return a
			}
			return b
		}
	}
	return func(a, b uint32) uint32 {
		if vals[a] < vals[b] {
			return a
		}
		return b
	}
}

// upTo returns the numbers from 0 to n-1.
func upTo(n int) []uint32 {
	out := make([]uint32, n)
	for i := range out {
		out[i] = uint32(i)
	}
	return out
}
