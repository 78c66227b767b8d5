package group

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestFirstEqualRows(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	for n := 1; n < 2000; n += 97 {
		cols := []*column.Vector{column.New(schema.Text, n), column.New(schema.Text, n)}
		var keys [][2]int
		for range n {
			key := [2]int{r.IntN(20) - 1, r.IntN(20) - 1}
			keys = append(keys, key)
			for k, length := range key {
				if length < 0 {
					cols[k].AppendNull()
				} else {
					cols[k].AppendBytes(bytes.Repeat([]byte("a"), length))
				}
			}
		}
		for i, got := range firstEqualRows(cols, n) {
			if want := slices.Index(keys, keys[i]); int(got) != want {
				t.Fatalf("row %d of %d: got %d, want %d", i, n, got, want)
			}
		}
	}
}
