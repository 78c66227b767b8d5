package flow

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// Arrays above largeArrayBytes are copied in steps of copyStepBytes.
const largeArrayBytes, copyStepBytes = 1 << 20, 256 << 10

// growLargeArrays makes room for src in the large arrays of dst. The runtime cannot preempt the
// copy that append makes, so a garbage collection that starts meanwhile stops every query until the
// copy ends.
func growLargeArrays(dst, src *column.Vector) {
	growInSteps(&dst.Int32s, src.N, 4)
	growInSteps(&dst.Int64s, src.N, 8)
	growInSteps(&dst.Float32s, src.N, 4)
	growInSteps(&dst.Float64s, src.N, 8)
	growInSteps(&dst.Decimals, src.N, 24)
	growInSteps(&dst.Offsets, src.N, 4)
	// Wide numerics also use Data, but have no offsets.
	if src.Kind() == schema.KindBytes && !src.Const && src.N > 0 {
		growInSteps(&dst.Data, int(src.Offsets[src.N]-src.Offsets[0]), 1)
	}
}

// growInSteps makes room for more elements of size bytes each if the array is large.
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
