package rel

import (
	"context"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/reduce"
)

// batchInput is an operator that returns the rows of one batch.
type batchInput struct {
	emptyOperator
	scan batchScan
}

func (in *batchInput) Next() (*column.Batch, error) { return in.scan.Next(), nil }

// Window functions and gap filling are tested through SQL, in other files.
func TestSort(t *testing.T) {
	const rows = 100_000
	values := column.New(schema.Int64, rows)
	for i := range int64(rows) {
		values.Append(column.IntValue(schema.Int64, i*7919%30011))
	}
	sorted := slices.Sorted(slices.Values(values.Int64s))
	for _, tc := range []struct {
		name          string
		memory, limit int64
		wantSpill     bool
	}{
		{"in memory", 64 << 20, -1, false},
		{"external", 3 << 20, -1, true},
		{"small top-N", 3 << 20, 10, false},
		{"large top-N", 3 << 20, 90_000, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			spill, err := resource.OpenSpill(vfs.OS, t.TempDir(), 1<<30)
			if err != nil {
				t.Fatal(err)
			}
			rt := newQueryRuntime(&fn.Context{Context: context.Background(), Memory: resource.NewAccount(tc.memory)}, spill)
			input := &batchInput{scan: batchScan{Batch: &column.Batch{N: rows, Cols: []*column.Vector{values}}}}
			s := &sorter{rt: rt, input: input, width: 1, order: []reduce.SortKey{{Col: 0}}, limit: tc.limit, types: []schema.Type{schema.Int64}}
			var got []int64
			err = drain(rt, s, func(b *column.Batch, _ bool) error {
				got = append(got, b.Cols[0].Int64s[:b.N]...)
				return nil
			})
			s.Close()
			want := sorted
			if tc.limit >= 0 {
				want = sorted[:tc.limit]
			}
			if err != nil || !slices.Equal(got, want) {
				t.Errorf("got %d rows and error %v, want the first %d rows in order", len(got), err, len(want))
			}
			if spilled := spill.Files() > 0; spilled != tc.wantSpill {
				t.Errorf("spilled = %v", spilled)
			}
			if rt.Mem.Used() != 0 || spill.Used() != 0 {
				t.Errorf("leaked %d bytes of memory and %d bytes of spill files", rt.Mem.Used(), spill.Used())
			}
		})
	}
}
