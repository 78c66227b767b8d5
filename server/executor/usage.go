package executor

import (
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/stats"
)

// usageOf returns the metered usage of a leaf.
func usageOf(st *stats.Leaf, took time.Duration) *pb.UsageCounts {
	return &pb.UsageCounts{
		QuerySeconds: st.Work.Seconds(), ValuesRead: uint64(st.EntriesScannedInFilter + st.EntriesScannedPostFilter),
		ResultBytes: uint64(st.ResultBytes), MemoryByteSeconds: float64(st.PeakBytes) * took.Seconds(),
	}
}

// valueBytes returns the size of a vector's values, excluding spare capacity.
func valueBytes(v *column.Vector) int64 {
	n := len(v.Bools) + 4*(len(v.Int32s)+len(v.Float32s)) + 8*(len(v.Int64s)+len(v.Float64s)) + 16*(len(v.Decimals)+len(v.Intervals))
	switch {
	case v.Elems != nil:
		return valueBytes(v.Elems)
	case len(v.Offsets) > 0:
		n += int(v.Offsets[len(v.Offsets)-1] - v.Offsets[0])
	}
	return int64(n)
}
