package constraint

import (
	"math/bits"

	"github.com/cespare/xxhash/v2"

	"github.com/alluviumdb/alluvium/internal/column"
)

// filterBitsPerRow sizes the bitmaps of uniqueRows, so that at most about 6% of distinct keys collide.
const filterBitsPerRow = 16

// uniqueRows is a fast prefilter for duplicate detection. It returns the rows whose keys are
// certainly unique, because no other row hashes to the same bit of a bitmap. Only the remaining
// rows need an exact comparison. It uses at most 16 bytes of temporary memory per row, which the
// keyBytes reservation includes.
func (k *KeyChecker) uniqueRows() column.Bitmap {
	n := k.rows.N
	unique := column.NewBitmap(n)
	if unique.SetAll(n); n < 2 {
		return unique
	}
	size := 1 << bits.Len(uint(n*filterBitsPerRow))
	mask := uint64(size - 1)
	hashes, once, twice := make([]uint64, n), column.NewBitmap(size), column.NewBitmap(size)
	var buf []byte
	for i := range k.Keys {
		clear(once)
		clear(twice)
		for row := range hashes {
			var ok bool
			if buf, ok = k.encode(buf[:0], &k.Keys[i], row); ok {
				hashes[row] = xxhash.Sum64(buf)
			} else {
				hashes[row] = 0 // any hash will do, because a key with a NULL is never a duplicate
			}
		}
		for _, h := range hashes {
			if at := int(h & mask); once.Get(at) {
				twice.Set(at)
			} else {
				once.Set(at)
			}
		}
		for row, h := range hashes {
			if twice.Get(int(h & mask)) {
				unique.Clear(row)
			}
		}
	}
	return unique
}
