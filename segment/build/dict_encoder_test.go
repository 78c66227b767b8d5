package build

import (
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestChosenNumericsDoNotCollide(t *testing.T) {
	const rows = 100
	v := column.New(schema.Numeric, rows)
	for i := range int64(rows) {
		v.Append(column.Value{Type: v.Type, D: column.Decimal{Coef: column.Int128{Hi: i, Lo: 31 * uint64(i)}}})
	}
	stable, seeded := make([]uint64, rows), make([]uint64, rows)
	hashKeys(v, 0, stable)
	seededKeys(v, 0, seeded)
	slices.Sort(seeded)
	if x, y := len(slices.Compact(stable)), len(slices.Compact(seeded)); x != 1 || y != rows {
		t.Errorf("got %d stable and %d seeded keys, want 1 and %d", x, y, rows)
	}
}
