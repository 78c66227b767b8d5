package exchange

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// keyCounter is an Outlet that counts the rows of each key.
type keyCounter map[int64]int

func (c keyCounter) End(error) error { return nil }

func (c keyCounter) Put(r Rows) error {
	b := r.Batch
	for _, k := range b.Cols[0].Int64s[:b.N] {
		c[k]++
	}
	return nil
}

func TestHeavyKeysAreSpreadOrCopied(t *testing.T) {
	keys, hashes := column.New(schema.Int64, 0), make([]uint64, 1)
	for i := range int64(200) {
		keys.Append(column.IntValue(schema.Int64, i%2))
	}
	kernel.StableHashRows(hashes, keys) // key 0 is heavy
	for copies, want := range map[bool]int{false: 50, true: 100} {
		a, b := keyCounter{}, keyCounter{}
		send := &plan.Send{Keys: []plan.Expr{&plan.ColRef{Typ: schema.Int64}}, Heavy: &plan.HeavyKeys{Hashes: hashes, Copy: copies}}
		p, err := NewPartitioner(&fn.Context{Context: t.Context()}, send, []Outlet{a, b})
		if err == nil {
			err = p.End(p.Add(&column.Batch{N: keys.N, Cols: []*column.Vector{keys}}))
		}
		if err != nil || a[0] != want || b[0] != want || min(a[1], b[1]) != 0 || max(a[1], b[1]) != 100 {
			t.Errorf("Copy = %v: the receivers got %v and %v: %v", copies, a, b, err)
		}
	}
}
