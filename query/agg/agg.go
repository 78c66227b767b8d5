// Package agg implements aggregate functions. All support two-phase aggregation: servers update
// accumulators and send state columns, which the broker merges and finalizes.
//
// This package has the registry and most accumulators. Package accum defines their interface,
// approx has the sketches, and rank has the frequency tables of exact percentiles.
//
// The package works on vectors and dense group IDs. It does not depend on plans, segments or how
// rows are assigned to groups.
package agg

import (
	"cmp"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// Spec is a resolved aggregate call: the function, its argument types and its constant parameters.
// It is plain data, so that it can be sent to servers in a plan fragment.
type Spec struct {
	ID       accum.ID
	Name     string
	Distinct bool
	Args     []schema.Type
	// Params are the constant arguments, such as the fraction of a percentile or a constant
	// separator of string_agg.
	Params  []column.Value
	Dialect fn.Dialect
}

// Limits are the limits of the statement for which results are computed. The zero value has none.
type Limits struct {
	// Check returns an error if the statement was canceled. It must be safe for concurrent use.
	Check  func() error
	Memory *resource.Account
}

func (l Limits) check() error {
	if l.Check == nil {
		return nil
	}
	return l.Check()
}

// checkSize is like check, but also fails if the given number of bytes would exceed the memory limit. Sizes up to
// fn.SmallBytes always pass.
func (l Limits) checkSize(bytes int64) error {
	if bytes > fn.SmallBytes {
		if err := l.Memory.Check(bytes); err != nil {
			return err
		}
	}
	return l.check()
}

// These are the numbers of rows between two checks.
const (
	slowStep    = 32      // see hasSlowRows and mergesSketches
	decimalStep = 1 << 10 // once a state holds a wide value, each addition to it is slow
	fastStep    = 1 << 16
)

// hasSlowRows reports whether one row of v can take milliseconds. That is the time to square a wide numeric, or to
// compare even a short structured value with a large one in the state.
func hasSlowRows(v *column.Vector) bool {
	return v.Wide() || kernel.IsStructured(schema.Type{ID: v.Type.ID})
}

// mergesSketches reports whether acc reads vectors as serialized sketches. A few bytes can declare a sketch of a megabyte.
func mergesSketches(acc accum.Accumulator, vectors []*column.Vector) bool {
	if a, ok := acc.(*elements); ok {
		acc = a.Accumulator
	}
	_, ok := acc.(*rawSketches)
	return ok && len(vectors) > 0 && vectors[0].Type == schema.Bytea
}

// excessGrowth reserves memory for the growth of an accumulator that its caller could not predict.
type excessGrowth struct {
	acc       accum.Accumulator
	predicted int64 // the size that the caller has accounted for
	reserved  resource.Reservation
}

// newExcessGrowth starts from the current size of acc. The caller has accounted for the given growth.
func newExcessGrowth(acc accum.Accumulator, growth int64, limits Limits) excessGrowth {
	return excessGrowth{acc, acc.Bytes() + growth, resource.Reservation{Account: limits.Memory}}
}

// reserve covers the excess so far, and that of the next rows, each of which also copies constantBytes.
func (g *excessGrowth) reserve(rows, constantBytes int) error {
	return g.reserved.Set(max(g.acc.Bytes()+accum.Growth(g.acc, 0, 0, rows)-g.predicted, 0) + int64(rows*constantBytes))
}

func (g *excessGrowth) release() { g.reserved.Account.Release(g.reserved.Held()) }

// rowsPerCheck returns the number of rows of vectors that acc may take at a time.
func rowsPerCheck(acc accum.Accumulator, vectors []*column.Vector) int {
	step := min(fn.WideBytes/max(fn.ConstantBytes(vectors), 1), fastStep) // a constant is read, or even copied, for each row
	if mergesSketches(acc, vectors) {
		step = min(step, slowStep)
	}
	for _, v := range vectors {
		if hasSlowRows(v) {
			step = min(step, slowStep)
		} else if v.Kind() == schema.KindDecimal {
			step = min(step, decimalStep)
		}
	}
	return max(step, 1)
}

// Update is like acc.Update, but observes limits within a batch that is slow, or that can make acc grow by far more than
// the size of the batch. The caller accounts for accum.Growth beforehand, and reserves the size of acc afterwards.
func Update(acc accum.Accumulator, groups []uint32, n int, args []*column.Vector, limits Limits) error {
	update := acc.Update
	if a, ok := acc.(*elements); ok { // one row can have millions of values
		update = func(groups []uint32, n int, args []*column.Vector) error { return a.update(groups, n, args[0], limits) }
	}
	if step := rowsPerCheck(acc, args); n >= step || step <= slowStep {
		return inSlices(acc, update, groups, n, args, step, limits)
	}
	return update(groups, n, args)
}

// Merge is to acc.Merge what Update is to acc.Update.
func Merge(acc accum.Accumulator, groups []uint32, n int, states []*column.Vector, limits Limits) error {
	bytes := 0
	for _, v := range states {
		bytes += v.DataBytes()
	}
	if step := min(rowsPerCheck(acc, states), 1+n*fn.WideBytes/max(bytes, 1)); n > step {
		return inSlices(acc, acc.Merge, groups, n, states, step, limits)
	}
	return acc.Merge(groups, n, states)
}

// inSlices passes step rows at a time to fold, which adds them to acc, and checks for cancellation after each slice.
//
// The memory of a batch normally bounds what acc copies from it. That does not hold for a wide constant or for sketches,
// so before each slice, inSlices then reserves the growth of acc that accum.Growth did not predict for the batch.
func inSlices(
	acc accum.Accumulator, fold func([]uint32, int, []*column.Vector) error, groups []uint32, n int, vectors []*column.Vector, step int, limits Limits,
) error {
	constant := fn.ConstantBytes(vectors)
	expands := limits.Memory != nil && (n*constant > fn.WideBytes || mergesSketches(acc, vectors))
	var excess excessGrowth
	if expands {
		excess = newExcessGrowth(acc, accum.Growth(acc, 0, 0, n), limits)
		defer excess.release()
	}
	for from := 0; from < n; from += step {
		rows, ids := (&column.Batch{N: n, Cols: vectors}).Slice(from, min(from+step, n)), groups
		if groups != nil {
			ids = groups[from : from+rows.N]
		}
		if expands {
			if err := excess.reserve(rows.N, constant); err != nil {
				return err
			}
		}
		if err := cmp.Or(fold(ids, rows.N, rows.Cols), limits.check()); err != nil {
			return err
		}
	}
	return nil
}

// Final is like acc.Final, where acc is an accumulator of s, but observes limits. The result of one
// group can take many milliseconds if it divides numerics or takes their square root, because a numeric
// can have 147,000 digits, or if it comes from sortedRows. All other results take time proportional to
// their states.
func (s *Spec) Final(acc accum.Accumulator, from, to int, dst *column.Vector, limits Limits) error {
	if dst.Type.List && limits.Memory != nil { // an array can repeat a value of the state many times
		dst.SetAccount(limits.Memory)
		dst.Elems.SetAccount(limits.Memory)
	}
	switch a := acc.(type) {
	case *distinct:
		return a.final(from, to, dst, limits)
	case *bounded:
		if a.err != nil {
			return a.err
		}
		return s.Final(a.Accumulator, from, to, dst, limits)
	case *stateDecoder:
		return a.spec.Final(a.Accumulator, from, to, dst, limits)
	case *elements:
		return a.spec.Final(a.Accumulator, from, to, dst, limits)
	case *sortedRows:
		return a.final(from, to, dst, limits)
	}
	step := to - from
	// A DISTINCT aggregate reads all of its sets for any range, and only once if they have spilled.
	if !s.Distinct && len(s.Args) == 1 && s.Args[0].ID == schema.TypeNumeric {
		switch s.ID {
		case idAvg:
			step = 256
		case idStddevSamp, idStddevPop, idVarSamp, idVarPop:
			step = 4
		}
	}
	for ; from < to; from += step {
		if err := limits.check(); err != nil {
			return err
		}
		if err := acc.Final(from, min(from+step, to), dst); err != nil {
			return err
		}
	}
	return nil
}

// checkStates verifies number, kinds and lengths of state columns.
func (s *Spec) checkStates(groups []uint32, n int, states []*column.Vector) error {
	return accum.CheckStates(s.Name, s.StateTypes(), groups, n, states)
}

// flat expands a constant vector to one value per row.
func flat(v *column.Vector) *column.Vector { return v.Flatten() }
