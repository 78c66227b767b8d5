package agg

import (
	"errors"
	"io"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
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
