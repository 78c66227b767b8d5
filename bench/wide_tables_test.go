package bench

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/bench/data"
	"github.com/alluviumdb/alluvium/internal/column"
)

func TestSourcesAreComplete(t *testing.T) {
	f := func(table data.Table, rows, columns int) {
		t.Helper()
		src := table.New(rows)
		var b column.Batch
		n := 0
		for src.Next(1000, &b) {
			n += b.N
			for i, v := range b.Cols {
				if v.N != b.N {
					t.Fatalf("column %d has %d values of %d", i, v.N, b.N)
				}
			}
		}
		if n != rows || len(table.Schema.Fields) != columns {
			t.Errorf("%d rows, %d columns", n, len(table.Schema.Fields))
		}
		if _, _, _, _, err := pinotconf.ParsePinotTable(table.Config); err != nil {
			t.Error(err)
		}
	}
	f(manyColumnsTable(50), 3000, 51)
	f(longNamesTable(), 2500, 3)
}
