package tpch

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/bench/data"
	"github.com/alluviumdb/alluvium/internal/column"
)

// all returns all rows of a generated table as one batch.
func all(t *testing.T, table data.Table, chunk int) *column.Batch {
	t.Helper()
	src := table.New(table.Rows)
	var b column.Batch
	out := &column.Batch{}
	data.Prepare(table.Schema, out, 0)
	for src.Next(chunk, &b) {
		out.N += b.N
		for k, v := range b.Cols {
			o := out.Cols[k]
			o.N += v.N
			o.Int32s, o.Int64s, o.Data = append(o.Int32s, v.Int32s...), append(o.Int64s, v.Int64s...), append(o.Data, v.Data...)
		}
	}
	if out.N != table.Rows {
		t.Fatalf("%s has %d rows, not %d", table.Schema.Name, out.N, table.Rows)
	}
	return out
}

func TestRowsDoNotDependOnChunks(t *testing.T) {
	for _, table := range Tables(minScale) {
		table.Rows = min(table.Rows, 5000)
		a, b := all(t, table, 100), all(t, table, 1777)
		for k, v := range a.Cols {
			o := b.Cols[k]
			if !slices.Equal(v.Int32s, o.Int32s) || !slices.Equal(v.Int64s, o.Int64s) || !bytes.Equal(v.Data, o.Data) {
				t.Errorf("%s.%s depends on the size of chunks", table.Schema.Name, table.Schema.Fields[k].Name)
			}
		}
	}
}

// TestForeignKeysMatch checks referential integrity, including the composite foreign key.
func TestForeignKeysMatch(t *testing.T) {
	keys := map[string][]int64{}
	for _, table := range Tables(minScale) {
		b := all(t, table, 8192)
		for k, f := range table.Schema.Fields {
			v := b.Cols[k]
			for _, x := range v.Int32s {
				keys[f.Name] = append(keys[f.Name], int64(x))
			}
			keys[f.Name] = append(keys[f.Name], v.Int64s...)
		}
	}
	pairs := func(a, b string) (out []int64) {
		for i, x := range keys[a] {
			out = append(out, x<<32|keys[b][i])
		}
		return out
	}
	f := func(from, to []int64) {
		t.Helper()
		known := map[int64]int{}
		for _, k := range to {
			known[k]++
		}
		for _, k := range from {
			if known[k] != 1 {
				t.Fatalf("key %d has %d matching rows", k, known[k])
			}
		}
		if len(from) == 0 {
			t.Fatal("no keys")
		}
	}
	f(keys["n_regionkey"], keys["r_regionkey"])
	f(keys["s_nationkey"], keys["n_nationkey"])
	f(keys["c_nationkey"], keys["n_nationkey"])
	f(keys["o_custkey"], keys["c_custkey"])
	f(keys["l_orderkey"], keys["o_orderkey"])
	f(keys["ps_partkey"], keys["p_partkey"])
	f(keys["ps_suppkey"], keys["s_suppkey"])
	f(pairs("l_partkey", "l_suppkey"), pairs("ps_partkey", "ps_suppkey"))
}

func TestQueriesFollowTheScale(t *testing.T) {
	small, err := Queries(0.01)
	if err != nil || len(small) != 22 {
		t.Fatalf("%d queries, %v", len(small), err)
	}
	large, err := Queries(1)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(small[10].SQL, "* 0.01\n") || !strings.Contains(large[10].SQL, "* 0.0001\n") || small[17] == large[17] {
		t.Fatalf("q11 and q18 stay as they are:\n%s\n%s", small[10].SQL, small[17].SQL)
	}
}
