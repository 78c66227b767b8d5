package file

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// statsOf returns statistics with the given numbers of distinct values and rows.
func statsOf(values, rows int) columnStats {
	c := columnStats{rows: rows, distinct: map[uint64]struct{}{}}
	for i := range values {
		c.distinct[uint64(i)] = struct{}{}
	}
	return c
}

func TestProposedIndexes(t *testing.T) {
	type col struct {
		name   string
		typ    schema.TypeID
		values int
		firsts uint64 // columnStats.firstRowsHash; columns with the same hash count as correlated
	}
	f := func(rows int, cols []col, want string, notes ...string) {
		t.Helper()
		s, in := &schema.Schema{}, &inferrer{}
		var stats []columnStats
		for _, c := range cols {
			s.Fields = append(s.Fields, schema.Field{Name: c.name, Type: schema.Type{ID: c.typ}})
			st := statsOf(c.values, rows)
			st.firstRowsHash = c.firsts
			stats = append(stats, st)
		}
		if got := strings.Join(in.inverted(s, stats, -1), " "); got != want {
			t.Errorf("%q, want %q", got, want)
		}
		for _, n := range notes {
			if !slices.ContainsFunc(in.notes, func(s string) bool { return strings.Contains(s, n) }) {
				t.Errorf("no note says %q: %q", n, in.notes)
			}
		}
	}
	const text, long = schema.TypeText, schema.TypeInt64
	orders := []col{
		{"order_id", long, 20000, 1}, {"custkey", long, 12000, 2}, {"region", text, 5, 3}, {"customer", text, 12000, 2},
		{"remark", text, 20000, 4}, {"flag", text, 1, 5}, {"product", text, 9000, 6},
		{"region_code", text, 5, 3}, {"session", schema.TypeUUID, 15000, 7},
	}
	f(20000, orders, "order_id custkey region product region_code session", "region (5 values)",
		"custkey (name suggests a key, 12000 values in 20000 rows)", "order_id (name suggests a key, nearly unique)",
		"product (9000 distinct strings in 20000 rows)", "customer (correlated with custkey)")
	// A small table needs no lookup index.
	f(2000, []col{{"custkey", long, 1200, 1}, {"region", text, 5, 2}}, "region")
	// Columns named like keys are preferred to string columns, and the number of point-lookup
	// indexes is limited.
	f(20000, []col{{"name", text, 5000, 1}, {"a_id", long, 5000, 2}, {"b_id", long, 5000, 3}, {"c_id", long, 5000, 4}, {"d_id", long, 5000, 5}},
		"a_id b_id c_id d_id", "if your queries use them for point lookups: name.")
}

func TestCorrelatedColumns(t *testing.T) {
	keys, names, other := column.New(schema.Int64, 0), column.New(schema.Text, 0), column.New(schema.Int64, 0)
	for i := range int64(5000) {
		keys.Append(column.Value{I: i * i % 997})
		names.Append(column.Value{B: strconv.AppendInt([]byte("customer "), i*i%997, 10)})
		other.Append(column.Value{I: min(i/6, 498)})
	}
	var st [3]columnStats
	for i, v := range []*column.Vector{keys, names, other} {
		st[i].distinct = map[uint64]struct{}{}
		st[i].add(v, 1000)
		st[i].add(v, 5000)
	}
	if st[0].firstRowsHash != st[1].firstRowsHash || st[0].firstRowsHash == st[2].firstRowsHash || len(st[0].distinct) != len(st[2].distinct) {
		t.Errorf("%d, %d and %d of %d and %d values", st[0].firstRowsHash, st[1].firstRowsHash, st[2].firstRowsHash, len(st[0].distinct), len(st[2].distinct))
	}
}

func TestIndexesOfScatteredColumns(t *testing.T) {
	const rows = 20_000
	s := &schema.Schema{}
	var stats []columnStats
	add := func(name string, typ schema.Type, values, run int64) {
		v, st := column.New(typ, rows), statsOf(0, 0)
		for i := range int64(rows) {
			v.Append(column.Value{I: i / run % values, B: strconv.AppendInt(nil, i/run%values, 10)})
		}
		st.add(v, rows)
		s.Fields, stats = append(s.Fields, schema.Field{Name: name, Type: typ}), append(stats, st)
	}
	check := func(want string) {
		t.Helper()
		if got := strings.Join(new(inferrer).inverted(s, stats, -1), " "); got != want {
			t.Errorf("%d columns: got %q, want %q", len(stats), got, want)
		}
	}
	add("region", schema.Text, 9, 1)
	add("tenant", schema.Text, 9, 500)
	add("host", schema.Text, 500, 1)
	add("url", schema.Text, 6000, 1)
	add("user_id", schema.Int64, 5000, 1)
	check("tenant user_id")
	for _, measure := range []string{"usage", "quantity", "rating"} {
		add(measure, schema.Int64, 50, 100)
	}
	check("tenant host user_id")

	// An ascending key needs an index only if sorting by the time column moves the rows.
	s, stats = &schema.Schema{}, nil
	add("id", schema.Int64, rows, 1)
	check("")
	add("at", schema.Timestamp, 100, 1)
	if got := new(inferrer).inverted(s, stats, 1); !slices.Equal(got, []string{"id"}) {
		t.Errorf("with an unsorted time column: got %q", got)
	}
}
