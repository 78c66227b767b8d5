package sqlcompare

import "testing"

// TestBufferingWideNumerics buffers several batches of numerics with more than 38 digits.
func TestBufferingWideNumerics(t *testing.T) {
	e := openLocal(t)
	const rows = "(SELECT g, g * 1e40 AS n FROM generate_series(1, 10000) g OFFSET 0) s"
	e.wantSameRows(t, "SELECT n FROM "+rows+" ORDER BY n", "SELECT n FROM "+rows)
}
