package build

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
)

// TestParallelBuildIsIdentical checks that parallel and sequential builds write the same file. It
// includes functionally dependent columns, whose encoding depends on the columns written before
// them.
func TestParallelBuildIsIdentical(t *testing.T) {
	testutil.SlowUnlessRace(t)
	const rows = 4000
	rng, derived := rand.New(rand.NewPCG(1, 2)), 0
	for range 20 {
		s, ix := &schema.Schema{Name: "t", Version: 1}, schema.IndexingConfig{SortedColumn: "c3"}
		var cols vectors
		for c := range 2 * maxPendingColumns {
			f := schema.Field{
				ID:   uint32(c + 1),
				Name: "c" + strconv.Itoa(c),
				Type: []schema.Type{schema.Int64, schema.Float64, schema.Text, schema.JSON}[rng.IntN(4)],
			}
			v, values, run, nulls := column.New(f.Type, rows), []int{1, 9, 300, 600, rows}[rng.IntN(5)], 1+7*rng.IntN(2), rng.IntN(4) == 0
			for i := range rows {
				x := i / run * 7919 % values * 1_000_003
				v.Append(column.Value{I: int64(x), F: float64(x), B: []byte(strconv.Itoa(x)), Null: nulls && i%11 == 0})
			}
			if s.Fields, cols = append(s.Fields, f), append(cols, v); rng.IntN(3) == 0 {
				ix.Inverted = append(ix.Inverted, f.Name)
			}
		}
		cfg := Config{Table: schema.NewTable(1, 1, "t", schema.Offline, s, &schema.TableConfig{Indexing: ix})}
		want, err := FromColumns(t.Context(), vfs.NewMem(), "s", cols, cfg)
		if err != nil {
			t.Fatal(err)
		}
		cfg.Workers = NewWorkers(3)
		if got, err := FromColumns(t.Context(), vfs.NewMem(), "s", cols, cfg); err != nil || got.CRC != want.CRC {
			t.Fatalf("checksum %08x, want %08x (error %v)", got.CRC, want.CRC, err)
		}
		for _, c := range want.Metadata.Columns {
			if c.Encoding == segment.EncodingDerived {
				derived++
			}
		}
	}
	if derived == 0 {
		t.Error("no column used derived encoding")
	}
}
