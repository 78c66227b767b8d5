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
	// values is the fixed size of the current record's values and array elements, which one or two bytes can encode.
	values int
	// reserve is Options.Reserve, and unreserved is what has been added since its last call.
	reserve    func(bytes int) bool
	unreserved int
}

// valueBytes is the largest fixed size of a value, that of a numeric.
const valueBytes = 24

// maxValuesBytes limits growth.values. It is the same on all servers, and one with 1 GiB can afford it.
const maxValuesBytes = 128 << 20

var reasonManyValues = fmt.Sprintf("the record's values and array elements would take more than %d MB", maxValuesBytes>>20)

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

// addValues is like add for the fixed size of values.
func (g *growth) addValues(n int) bool {
	if g == nil {
		return true
	}
	g.values += n
	return g.values <= maxValuesBytes && g.charge(n)
}

// beginRecord resets the limits of a record.
func (g *growth) beginRecord() { g.record, g.values = 0, 0 }

// chargeBuffer charges the growth of a scratch buffer to n bytes. *charged is its size that has been charged so far.
func (g *growth) chargeBuffer(charged *int, n int) bool {
	if n <= *charged {
		return true
	}
	n, *charged = n-*charged, n
	return g.charge(n)
}

// charge is like add for bytes that another limit bounds, such as those of the record itself.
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

// addElement counts the next array element that t receives, and reports whether the record is within its limit.
func (t *target) addElement() bool { return t.growth.addValues(t.width) }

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
