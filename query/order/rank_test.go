package order

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// TestRank uses strings that are prefixes of each other and end in zero bytes. With odd seeds, they are
// too long to be copied.
func TestRank(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 5))
		v := column.New(schema.Text, 0)
		var values []string
		for i := range r.IntN(400) {
			s := strings.Repeat("x", int(seed%2)*maxCopiedText)
			if i > 0 {
				s = values[r.IntN(i)]
			}
			for range r.IntN(8) {
				s += []string{"\x00", "\x00", "a", "\xff"}[r.IntN(4)]
			}
			values = append(values, s)
			v.AppendBytes([]byte(s))
		}
		got := make([]uint64, v.N)
		new(radixSorter).rank(got, v, 1+r.IntN(5))
		sorted := slices.Compact(slices.Sorted(slices.Values(values)))
		for i, s := range values {
			if want, _ := slices.BinarySearch(sorted, s); got[i] != uint64(want) {
				t.Fatalf("seed %d: %q has rank %d, want %d", seed, s, got[i], want)
			}
		}
	}
}

func TestSortDoesNotCopyLongStrings(t *testing.T) {
	v := column.New(schema.Text, 0)
	for i := range 1000 {
		v.AppendBytes(fmt.Appendf(nil, "%-10000d", i))
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	sortRows(v.N, []Key{{Vec: v}})
	runtime.ReadMemStats(&after)
	if got := after.TotalAlloc - before.TotalAlloc; got > uint64(len(v.Data)/10) {
		t.Errorf("sorting %d bytes of text allocated %d bytes", len(v.Data), got)
	}
}
