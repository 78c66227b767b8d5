package decode

import (
	"bytes"
	"fmt"

	"github.com/alluviumdb/alluvium/ingest"
)

// growth counts the bytes that a table's definition adds to decoded records: the padding of char(n),
// defaults, and the copies of a value that several columns read. No limit on the input bounds them.
type growth struct{ record, batch int }

var reasonGrowth = fmt.Sprintf("padding, defaults and columns that read the same field add more than %d MB to the record", ingest.MaxRepeatedBytes>>20)

// add counts n bytes, and reports whether the current record is within its limit. g may be nil.
func (g *growth) add(n int) bool {
	if g == nil {
		return true
	}
	g.record += n
	g.batch += n
	return g.record <= ingest.MaxRepeatedBytes
}

// copyBytes estimates the memory that a JSON value takes in the column.
func (t *target) copyBytes(value []byte) int {
	const elementBytes = 24 // a numeric
	if t.elem == nil {
		return len(value)
	}
	return len(value) + elementBytes*bytes.Count(value, []byte(","))
}
