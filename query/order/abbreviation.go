package order

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// AbbreviateKeys overwrites dst with a 64-bit abbreviation of each value of the sort key v. A row
// with a smaller abbreviation sorts first. If exact is true, equal abbreviations imply equal values,
// except for 0 and math.MaxUint64, which also stand for NULL.
func AbbreviateKeys(dst []uint64, v *column.Vector, desc, nullsFirst bool) (abbrevs []uint64, exact bool) {
	dst, exact = kernel.OrderWords(dst[:0], v, nil)
	if desc {
		for i := range dst {
			dst[i] = ^dst[i]
		}
	}
	if v.HasNulls() {
		null := uint64(math.MaxUint64)
		if nullsFirst {
			null = 0
		}
		for i := range dst {
			if v.IsNull(i) {
				dst[i] = null
			}
		}
	}
	return dst, exact
}
