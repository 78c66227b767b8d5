package rel

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// Arrays above largeArrayBytes are copied in steps of copyStepBytes.
const largeArrayBytes, copyStepBytes = 1 << 20, 256 << 10

// growLargeArrays grows the large arrays of dst in small steps, so that src can be appended without
// reallocation. The Go runtime cannot preempt the single large copy that append would make, so a
// garbage collection that started meanwhile would stall every query until the copy ends.
func growLargeArrays(dst, src *column.Vector) {
	growInSteps(&dst.Int32s, src.N, 4)
	growInSteps(&dst.Int64s, src.N, 8)
	growInSteps(&dst.Float32s, src.N, 4)
	growInSteps(&dst.Float64s, src.N, 8)
	growInSteps(&dst.Decimals, src.N, 24)
	growInSteps(&dst.Offsets, src.N, 4)
	// Grow Data only for strings. Large numerics also use Data, but have no Offsets from which to
	// compute the size.
	if src.Kind() == schema.KindBytes && !src.Const && src.N > 0 {
		growInSteps(&dst.Data, int(src.Offsets[src.N]-src.Offsets[0]), 1)
	}
}

// growInSteps ensures that a large array has capacity for the given number of additional elements,
// yielding the CPU between copy steps. size is the element size in bytes. Small arrays are left
// unchanged.
func growInSteps[T any](array *[]T, more, size int) {
	old := *array
	if len(old)*size < largeArrayBytes || len(old)+more <= cap(old) {
		return
	}
	grown := make([]T, 0, kernel.AppendGrowth(len(old), cap(old), more, 1))
	for step := range slices.Chunk(old, copyStepBytes/size) {
		grown = append(grown, step...)
		resource.Yield()
	}
	*array = grown
}
