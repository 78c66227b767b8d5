package rel

import (
	"strconv"
	"testing"

	"github.com/alluviumdb/alluvium/internal/resource"
)

// The memo shrinks when another operator takes most of the memory, and never fails the statement.
func TestMemoUnderMemoryPressure(t *testing.T) {
	const limit = 32 << 20
	for _, c := range []struct {
		name             string
		taken            int64
		results          int
		minKept, maxKept int
	}{
		{"no pressure", 0, 5000, 5000, 5000},
		{"few results", limit * 3 / 4, 100, 100, 100},
		{"many results", limit * 3 / 4, 5000, 1, 200},
		{"no memory", limit, 100, 0, 0},
	} {
		ctx := testContext()
		ctx.Memory = resource.NewAccount(limit)
		if err := ctx.Memory.Reserve(c.taken); err != nil {
			t.Fatal(err)
		}
		s := &subquery{q: &query{queryRuntime: newQueryRuntime(ctx, nil)}, memo: map[string]*subResult{}}
		for i := range c.results {
			if err := s.memoize(strconv.Itoa(i), &subResult{}); err != nil {
				t.Fatalf("%s: %v", c.name, err)
			}
		}
		if kept := len(s.memo); kept < c.minKept || kept > c.maxKept {
			t.Errorf("%s: kept %d results, want %d to %d", c.name, kept, c.minKept, c.maxKept)
		}
	}
}
