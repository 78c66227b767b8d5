package segment

import "github.com/RoaringBitmap/roaring/v2"

// shortRange is the length up to which adding documents one by one is cheaper than copying a container.
const shortRange = 32

// AppendRange adds the documents in [from, to) to docs. Use it to add many ranges in ascending order.
// Each call of roaring's AddRange copies a whole container, which takes quadratic time for short ranges.
func AppendRange(docs *roaring.Bitmap, from, to uint32) {
	if from >= to {
		return
	}
	if to-from > shortRange {
		docs.AddRange(uint64(from), uint64(to))
		return
	}
	var list [shortRange]uint32
	for i := range to - from {
		list[i] = from + i
	}
	docs.AddMany(list[:to-from])
}
