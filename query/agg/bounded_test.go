package agg

import (
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/agg/accum"
)

type abortingAccumulator struct{ accum.Accumulator }

func (abortingAccumulator) Bytes() int64 { return 0 }

func (a abortingAccumulator) Merge([]uint32, int, []*column.Vector) error { return a.State(0, 0, nil) }

func (abortingAccumulator) State(int, int, []*column.Vector) error {
	sqlerr.Abort(io.ErrNoProgress)
	return nil
}

// A build omits a metric that fails. A panic would keep the segment from ever being sealed.
func TestBoundedAccumulatorReturnsAborts(t *testing.T) {
	b := &bounded{Accumulator: abortingAccumulator{}, step: minStep}
	for _, err := range []error{b.Merge([]uint32{0}, 1, nil), b.State(0, 1, nil)} {
		if !errors.Is(err, io.ErrNoProgress) {
			t.Errorf("got %v", err)
		}
	}
}

// expandingSketches are sparse HLL++ sketches with different sparse precisions. They merge to a dense one of 1 MiB.
var expandingSketches = []any{"\xff\xff\xff\xfe\x14\x15\x01\x01\x02", "\xff\xff\xff\xfe\x14\x16\x01\x01\x02"}

// Rows that allocate nothing make the steps long, and say nothing about the rows after them.
func TestBoundedAccumulatorStopsAfterCheapRows(t *testing.T) {
	const cheapRows, groups, limit = 2000, 1000, 8 << 20
	// f gives each of the groups the values in costly, after rows of NULL.
	f := func(s *Spec, merges bool, costly ...any) {
		t.Helper()
		ids := make([]uint32, cheapRows)
		for g := range uint32(groups) {
			ids = append(ids, slices.Repeat([]uint32{g}, len(costly))...)
		}
		acc := s.NewBounded(func(bytes int64) error {
			if bytes > limit {
				return io.ErrShortBuffer
			}
			return nil
		})
		add := acc.Update
		if merges {
			add = acc.Merge
		}
		acc.Grow(groups)
		err := add(ids, len(ids), []*column.Vector{vec(s.Args[0], append(make([]any, cheapRows), slices.Repeat(costly, groups)...)...)})
		if !errors.Is(err, io.ErrShortBuffer) || acc.Bytes() > 6*limit {
			t.Errorf("%s has %d bytes, error %v", s.Name, acc.Bytes(), err)
		}
	}
	f(pinotSpec(t, "distinctcountrawull", schema.Int32, 18), false, 1)
	f(pinotSpec(t, "distinctcounthllplus", schema.Bytea), false, expandingSketches...)
	f(pinotSpec(t, "distinctcounthllplus", schema.Bytea), true, expandingSketches...)
}
