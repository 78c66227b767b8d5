package agg

import (
	"cmp"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/agg/accum"
)

// bounded is the accumulator of Spec.NewBounded. It returns the errors that sketches raise with sqlerr.Abort, because
// segment builds do not recover them.
type bounded struct {
	accum.Accumulator
	check func(bytes int64) error
	step  int   // rows between two checks
	err   error // the first error of check
}

// A step of a bounded accumulator has at first minStep rows, and should allocate at most stepBytes.
const minStep, maxStep, stepBytes = 16, 1 << 16, 8 << 20

// NewBounded is like New, for a caller that holds all groups at once. One state can have a megabyte, so the
// accumulator grows in small steps, and calls check with its size at each. Once check has failed, so do Update,
// Merge, State and Spec.Final. Grow may be called only once.
func (s *Spec) NewBounded(check func(bytes int64) error) accum.Accumulator {
	return &bounded{Accumulator: s.New(), check: check, step: minStep}
}

// NewReproducible is like NewBounded, for states that are stored. The same input gives the same bytes in
// every process.
func (s *Spec) NewReproducible(check func(bytes int64) error) accum.Accumulator {
	b := s.NewBounded(check).(*bounded)
	if d, ok := b.Accumulator.(*distinct); ok {
		d.sortsMembers = true
	}
	return b
}

func (b *bounded) Grow(n int) {
	const sample = 64
	b.Accumulator.Grow(min(n, sample))
	if b.err = cmp.Or(b.err, b.check(b.Bytes()/sample*int64(n))); b.err == nil {
		b.Accumulator.Grow(n)
	}
}

func (b *bounded) Update(groups []uint32, n int, args []*column.Vector) error {
	return b.inSteps(groups, n, args, Update)
}

func (b *bounded) Merge(groups []uint32, n int, states []*column.Vector) error {
	return b.inSteps(groups, n, states, Merge)
}

// inSteps passes the rows to add, which is Update or Merge. groups must not be nil.
func (b *bounded) inSteps(
	groups []uint32, n int, cols []*column.Vector, add func(accum.Accumulator, []uint32, int, []*column.Vector, Limits) error,
) (err error) {
	defer sqlerr.RecoverAbort(&err)
	limits := Limits{Check: func() error {
		b.err = cmp.Or(b.err, b.check(b.Bytes()))
		return b.err
	}}
	for from := 0; from < n && b.err == nil; {
		// Earlier rows may have allocated nothing, for example because they were NULL.
		for oneRow := accum.Growth(b.Accumulator, 0, 0, 1); b.step > minStep && accum.Growth(b.Accumulator, 0, 0, b.step) > oneRow+stepBytes; {
			b.step /= 2
		}
		rows, before := (&column.Batch{N: n, Cols: cols}).Slice(from, min(from+b.step, n)), b.Bytes()
		if err := add(b.Accumulator, groups[from:from+rows.N], rows.N, rows.Cols, limits); err != nil {
			return err
		}
		after := b.Bytes()
		b.step = min(4*b.step, maxStep, minStep+int(stepBytes*int64(rows.N)/max(after-before, 1)))
		from, b.err = from+rows.N, b.check(after)
	}
	return b.err
}

func (b *bounded) State(from, to int, dst []*column.Vector) (err error) {
	defer sqlerr.RecoverAbort(&err)
	if b.err != nil {
		return b.err
	}
	return b.Accumulator.State(from, to, dst)
}
