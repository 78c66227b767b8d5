package temporal

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// longKeys is a column without a dictionary whose rows alternate between two keys of 100 kB.
type longKeys struct {
	segment.Column
	largestRead int
}

func (*longKeys) Dictionary() segment.Dictionary { return nil }

func (c *longKeys) Read(from uint32, n int, dst *column.Vector) error {
	dst.Reset(schema.Text)
	for i := range n {
		dst.AppendString(strings.Repeat("x", 100_000+(int(from)+i)%2))
	}
	c.largestRead = max(c.largestRead, n)
	return nil
}

func TestLongKeysAreReadInPieces(t *testing.T) {
	table, col := NewTable(nil, "", Columns{Key: []uint32{1}}), &longKeys{}
	defer table.Release()
	var got []uint32
	err := table.Keys().NewEncoder().Encode([]segment.Column{col}, 0, 100, t.Context().Err, func(ids []uint32, _ int64) error {
		got = append(got, ids...)
		return nil
	})
	if err != nil || !slices.Equal(got, slices.Repeat([]uint32{0, 1}, 50)) || col.largestRead > 20 {
		t.Errorf("got %v and %v, with a read of %d rows", got, err, col.largestRead)
	}
}

func TestCanceledQueryStopsEncodingWithinABlock(t *testing.T) {
	table, col := NewTable(nil, "", Columns{Key: []uint32{1}}), &longKeys{}
	defer table.Release()
	timeout := errors.New("timeout")
	canceled := func() error {
		if col.largestRead > 0 {
			return timeout
		}
		return nil
	}
	err := table.Keys().NewEncoder().Encode([]segment.Column{col}, 0, 100, canceled, func([]uint32, int64) error { return nil })
	if !errors.Is(err, timeout) {
		t.Errorf("got %v, want the error of the cancellation", err)
	}
}
