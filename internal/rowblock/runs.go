package rowblock

import "github.com/alluviumdb/alluvium/internal/column"

// DigestRuns is like Digest but takes n rows whose columns may be dictionary-encoded.
func DigestRuns(n int, cols []column.Encoded) []byte {
	b := &column.Batch{N: n}
	for i := range cols {
		b.Cols = append(b.Cols, cols[i].Flatten(0, n))
	}
	return Digest(b)
}
