package file

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// The work for a page must not grow with the size of the chunk's dictionary.
func TestFillNullsDoesNotCopyLargeDictionary(t *testing.T) {
	standIn := &column.Vector{Type: schema.Int32, N: 1, Int32s: []int32{7}}
	for _, size := range []int{2, 1000} {
		dict := &column.Vector{Type: schema.Int32, N: size, Int32s: make([]int32, size)}
		dict.Int32s[1] = 5
		page := &column.Encoded{N: 3, Values: dict, IDs: []uint32{1, 0, 0}, Nulls: column.NewBitmap(3)}
		page.Nulls.Set(1)
		err := fillNulls(standIn, func(e *column.Encoded) error {
			got := column.New(schema.Int32, 0)
			e.AppendTo(got)
			if [3]int32(got.Int32s) != [3]int32{5, 7, 0} || got.HasNulls() || e.Values.N > page.N {
				t.Errorf("dictionary of %d: got %v from %d values", size, got.Int32s, e.Values.N)
			}
			return nil
		})(page)
		if err != nil {
			t.Fatal(err)
		}
	}
}
