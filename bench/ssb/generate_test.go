package ssb

import (
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
)

func TestGenerateIsDeterministicAndComplete(t *testing.T) {
	sum := func(chunk int) (rows int, total int64, names int) {
		g := New(20_000)
		var b column.Batch
		for g.Next(chunk, &b) {
			rows += b.N
			for _, x := range b.Cols[Schema().Index("lo_revenue")].Int64s {
				total += x
			}
			names += len(b.Cols[Schema().Index("c_name")].Data)
		}
		return rows, total, names
	}
	r1, t1, n1 := sum(1000)
	r2, t2, n2 := sum(7777)
	if r1 != 20_000 || r1 != r2 || t1 != t2 || n1 != n2 {
		t.Fatalf("chunked differently: %d %d %d and %d %d %d", r1, t1, n1, r2, t2, n2)
	}
	if len(Schema().Fields) != 41 || len(Queries) != 13 || len(Dashboard) != 12 {
		t.Fatal("the benchmark has 41 columns, 13 and 12 queries")
	}
}

func BenchmarkGenerate(b *testing.B) {
	g := New(b.N)
	var batch column.Batch
	for g.Next(8192, &batch) {
	}
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "rows/s")
}

// inTables maps a column of the flat table to its table and column in the star schema.
func inTables(name string) (table, column string) {
	switch name {
	case "lo_orderyear":
		return "dates", "d_year"
	case "lo_orderyearmonth":
		return "dates", "d_yearmonthnum"
	case "lo_orderweek":
		return "dates", "d_weeknuminyear"
	}
	return map[byte]string{'l': "lineorder", 'c': "customer", 's': "supplier", 'p': "part"}[name[0]], name
}

func TestTablesJoinToTheFlatOne(t *testing.T) {
	const rows = 300
	var flat column.Batch
	New(rows).Next(rows, &flat)
	key := func(name string, i int) int { return int(flat.Cols[Schema().Index(name)].Int32s[i]) }
	partner := map[string]func(i int) int{
		"lineorder": func(i int) int { return i },
		"customer":  func(i int) int { return key("lo_custkey", i) - 1 },
		"supplier":  func(i int) int { return key("lo_suppkey", i) - 1 },
		"part":      func(i int) int { return key("lo_partkey", i) - 1 },
		"dates":     func(i int) int { return key("lo_orderdate", i) - int(days(firstDay)) },
	}
	compared := 0
	for _, table := range Tables(rows) {
		var b column.Batch
		if !table.New(table.Rows).Next(table.Rows, &b) || b.N != table.Rows {
			t.Fatalf("%s has %d rows, not %d", table.Schema.Name, b.N, table.Rows)
		}
		for k, f := range Schema().Fields {
			in, name := inTables(f.Name)
			if in != table.Schema.Name {
				continue
			}
			compared++
			v := b.Cols[table.Schema.Index(name)]
			for i := range rows {
				if got, want := v.Value(partner[in](i)), flat.Cols[k].Value(i); fmt.Sprint(got) != fmt.Sprint(want) {
					t.Fatalf("row %d: %s is %v, in the flat table %v", i, name, got, want)
				}
			}
		}
	}
	if compared != len(Schema().Fields) {
		t.Fatalf("compared %d columns", compared)
	}
}
