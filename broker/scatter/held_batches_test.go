package scatter

import (
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/query/fn"
)

func TestHeldBatchesAreChargedOrSpilled(t *testing.T) {
	const batches, rows, limit = 100, 8192, 2 << 20
	spill, err := resource.OpenSpill(vfs.OS, t.TempDir(), 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	account := resource.NewAccount(limit)
	r := &runner{opt: leaf.Options{Spill: spill}}
	rs := r.newResumer(&fn.Context{Context: t.Context(), Memory: account}, nil, nil)
	defer rs.close()
	var want, got []int64
	for i := range int64(batches) {
		want = append(want, i)
		v := column.New(schema.Int64, 0)
		v.Int64s, v.N = slices.Repeat([]int64{i}, rows), rows
		if err := rs.partials.add(&column.Batch{Cols: []*column.Vector{v}, N: rows}); err != nil {
			t.Fatal(err)
		}
	}
	if held := int64(len(rs.partials.batches)) * rows * 8; held == 0 || account.Used() < held {
		t.Errorf("%d bytes are in memory, and %d are charged", held, account.Used())
	}
	err = rs.partials.drain(func(b *column.Batch) error {
		got = append(got, b.Cols[0].Int64s[0])
		return nil
	})
	if err != nil || !slices.Equal(got, want) || account.Used() != 0 {
		t.Errorf("got the batches %v and %v, and %d bytes are still charged", got, err, account.Used())
	}
}
