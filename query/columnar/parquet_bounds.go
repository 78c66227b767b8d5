package columnar

import (
	"slices"
	"unicode/utf8"

	"github.com/apache/arrow/go/v17/parquet"
	"github.com/apache/arrow/go/v17/parquet/file"
	"github.com/apache/arrow/go/v17/parquet/metadata"
)

// WriteByteArrays writes values with the levels of l, and gives the column chunk short bounds for the long values.
// The library would omit only the bound that is too long. Arrow's readers before version 18 take a missing maximum
// for the empty string, and so skip row groups that match a filter.
func WriteByteArrays(to *file.ByteArrayColumnChunkWriter, values []parquet.ByteArray, l Levels) error {
	for i, v := range values {
		if v == nil { // the library's statistics mistake a nil value for an absent one
			values[i] = parquet.ByteArray{}
		}
	}
	if stats, ok := to.PageStatistics().(*metadata.ByteArrayStatistics); ok {
		limit, text := int(to.Properties().MaxStatsSize()), !to.Descr().LogicalType().IsNone()
		for _, v := range values {
			if len(v) > limit {
				stats.SetMinMax(shortBounds(v, limit-1, text)) // the next character can be a byte longer
			}
		}
	}
	_, err := to.WriteBatch(values, l.Def, l.Rep)
	return err
}

// shortBounds returns a prefix of v of at most n bytes, and a short value that is greater than v, or v if there is none.
// The bounds of text are valid UTF-8. n must be less than len(v).
func shortBounds(v []byte, n int, text bool) (lower, upper []byte) {
	for text && n > 0 && !utf8.RuneStart(v[n]) {
		n--
	}
	for i := n - 1; i >= 0; i-- {
		if !text && v[i] < 0xff {
			return v[:n], append(slices.Clip(v[:i]), v[i]+1)
		}
		if r, _ := utf8.DecodeRune(v[i:n]); text && r != utf8.RuneError && utf8.ValidRune(r+1) {
			return v[:n], utf8.AppendRune(slices.Clip(v[:i]), r+1)
		}
	}
	return v[:n], v
}
