package order

import (
	"bytes"
	"context"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// TestPartitionerRandom checks that one reused Partitioner finds the partitions and peer groups of Sort.
func TestPartitionerRandom(t *testing.T) {
	types := []schema.Type{schema.Bool, schema.Int32, schema.Int64, schema.Float64, schema.Text, schema.Interval, schema.Numeric}
	var p Partitioner
	for seed := range testutil.Scale[uint64](100, 400) {
		r := rand.New(rand.NewPCG(seed, 2))
		n := []int{1, 7, 300, 6000}[r.IntN(4)]
		keys := make([]Key, r.IntN(6))
		for i := range keys {
			keys[i] = Key{Vec: randomColumn(r, types[r.IntN(len(types))], n), Desc: r.IntN(2) == 0, NullsFirst: r.IntN(2) == 0}
		}
		split := r.IntN(len(keys) + 1)
		o := sortRows(n, keys)
		want := Partitioned{Rows: o.Rows, Partitions: o.Starts(split), Peers: o.Starts(len(keys))}
		if got := p.Sort(n, keys[:split], keys[split:]); !slices.Equal(placements(got, n), placements(want, n)) {
			t.Fatalf("seed %d: the partitions differ", seed)
		}
	}
}

// placements returns, for each row, the first row of its partition, its row number and its rank.
func placements(p Partitioned, n int) [][3]uint32 {
	out, o := make([][3]uint32, n), Order{Rows: p.Rows}
	for i := range uint32(n) {
		if i == p.Partitions[1] {
			p.Partitions = p.Partitions[1:]
		}
		if i == p.Peers[1] {
			p.Peers = p.Peers[1:]
		}
		start := p.Partitions[0]
		out[o.Row(i)] = [3]uint32{o.Row(start), i - start, p.Peers[0] - start}
	}
	return out
}

// Strings that differ in a single byte must get different IDs, at every length that the lookup
// cache of internStrings handles.
func TestInternSimilarStrings(t *testing.T) {
	v := column.New(schema.Text, 0)
	for length := range 20 {
		for at := range length + 1 {
			s := make([]byte, length+1)
			v.AppendBytes(s[:length])
			s[at] = 1
			v.AppendBytes(s[:length])
		}
	}
	ids := make([]uint64, v.N)
	table, _ := intern(ids, v)
	for i, id := range ids {
		if !bytes.Equal(table.Key(int(id)), v.Bytes(i)) {
			t.Errorf("%q has the ID of %q", v.Bytes(i), table.Key(int(id)))
		}
	}
}

func TestRanksWithoutMemoryForKeys(t *testing.T) {
	const rows, distinct, width = 300, 100, 500
	v := column.New(schema.Int64.AsList(), rows)
	for i := range rows {
		elements := column.New(schema.Int64, width)
		for range width {
			elements.Append(column.IntValue(schema.Int64, int64(i*7%distinct)))
		}
		v.Append(column.Value{Type: v.Type, List: elements})
	}
	for limit, fits := range map[int64]bool{512 << 10: false, 16 << 20: true} {
		account := resource.NewPool(32<<20).Open(context.Background(), limit, nil)
		v.SetAccount(account)
		ranks := make([]uint64, rows)
		table, release := intern(ranks, v)
		if release(); (table != nil) != fits {
			t.Errorf("limit %d: intern returned a table: %v", limit, !fits)
		}
		new(radixSorter).rank(ranks, v, 1)
		for i, rank := range ranks {
			if rank != uint64(i*7%distinct) {
				t.Fatalf("limit %d: row %d has rank %d", limit, i, rank)
			}
		}
		if account.Used() != 0 {
			t.Errorf("limit %d: %d bytes are still reserved", limit, account.Used())
		}
	}
}
