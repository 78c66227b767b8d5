package decode

import (
	"bytes"
	"fmt"

	"github.com/alluviumdb/alluvium/ingest"
)

// growth counts the bytes that a table's definition adds to decoded records: the padding of char(n),
// defaults, expanded exponents, and the copies of a value that several columns read. No limit on the input bounds them.
type growth struct {
	record, batch int
	// reserve is Options.Reserve, and unreserved is what has been added since its last call.
	reserve    func(bytes int) bool
	unreserved int
}

// valueBytes is the largest fixed size of a value, that of a numeric.
const valueBytes = 24

var reasonGrowth = fmt.Sprintf("padding, defaults, exponents and columns that read the same field add more than %d MB to the record",
	ingest.MaxRepeatedBytes>>20)

// add counts n bytes, and reports whether the current record is within its limit. g may be nil.
func (g *growth) add(n int) bool {
	if g == nil {
		return true
	}
	g.record += n
	g.batch += n
	return g.record <= ingest.MaxRepeatedBytes && g.charge(n)
}

// charge is like add for bytes that another limit bounds, such as those of NULLs.
func (g *growth) charge(n int) bool {
	const step = 64 << 10
	if g == nil || g.reserve == nil {
		return true
	}
	if g.unreserved += n; g.unreserved < step {
		return true
	}
	if !g.reserve(g.unreserved) {
		return false
	}
	g.unreserved = 0
	return true
}

// copyBytes estimates the memory that a JSON value takes in the column.
func (t *target) copyBytes(value []byte) int {
	if t.elem == nil {
		return len(value)
	}
	return len(value) + valueBytes*bytes.Count(value, []byte(","))
}

// addCopy counts the value at n that t has just received through its Filler, unless it is the value's first use.
// It returns a rejection reason, or "".
func (t *target) addCopy(n *node) string {
	if t == n.targets[0] && len(n.children) == 0 || t.growth.add(RangeBytes(t.vec, t.at.row, t.vec.N)) {
		return ""
	}
	return t.name + ": " + reasonGrowth
}
