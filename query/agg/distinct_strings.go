package agg

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/bits"
)

// A set of strings is front-coded. Each string consists of the length of the prefix that it shares with
// its predecessor (u8), the uvarint length of the rest, and the rest. Without a prefix, that is the
// encoding of a tuple. Any order is valid, but a scan usually yields the order of its sorted dictionary.

// appendString appends s to a set whose last string is previous. previous may also be nil.
func appendString(set, previous, s []byte) []byte {
	shared := commonPrefix(previous[:min(len(previous), math.MaxUint8)], s)
	return append(binary.AppendUvarint(append(set, byte(shared)), uint64(len(s)-shared)), s[shared:]...)
}

func commonPrefix(a, b []byte) (n int) {
	size := min(len(a), len(b))
	for ; n+8 <= size; n += 8 {
		if diff := binary.LittleEndian.Uint64(a[n:]) ^ binary.LittleEndian.Uint64(b[n:]); diff != 0 {
			return n + bits.TrailingZeros64(diff)/8
		}
	}
	for n < size && a[n] == b[n] {
		n++
	}
	return n
}

// stringCursor reads a set of strings.
type stringCursor struct {
	rest  []byte
	value []byte // the current string; next overwrites it
}

// next advances to the next string. It returns false at the end, or if the set is invalid.
func (c *stringCursor) next() bool {
	if len(c.rest) == 0 || int(c.rest[0]) > len(c.value) {
		return false
	}
	size, k := binary.Uvarint(c.rest[1:])
	if k <= 0 || size > uint64(len(c.rest)-1-k) {
		return false
	}
	end := 1 + k + int(size)
	c.value, c.rest = append(c.value[:c.rest[0]], c.rest[1+k:end]...), c.rest[end:]
	return true
}

// eachString reports whether set consists of n strings, and calls f for them. f must not retain
// its argument.
func eachString(set []byte, n int, f func([]byte)) bool {
	c := stringCursor{rest: set, value: make([]byte, 0, 64)}
	for ; n > 0 && c.next(); n-- {
		f(c.value)
	}
	return n == 0 && len(c.rest) == 0
}

// uniteStrings merges two valid sets, and returns the union and its size. It returns nil unless both are sorted.
func uniteStrings(a, b []byte) (union []byte, n int) {
	const room = 64
	buffers := make([]byte, 3*room)
	x, y := stringCursor{a, buffers[:0:room]}, stringCursor{b, buffers[room : room : 2*room]}
	union, last := make([]byte, 0, len(a)+len(b)), buffers[2*room:2*room]
	for hasX, hasY := x.next(), y.next(); hasX || hasY; n++ {
		order, least := -1, x.value
		if hasX && hasY {
			order = bytes.Compare(x.value, y.value)
		}
		if !hasX || order > 0 {
			order, least = 1, y.value
		}
		if n > 0 && bytes.Compare(last, least) >= 0 {
			return nil, 0
		}
		union = appendString(union, last, least)
		last = append(last[:0], least...)
		if order <= 0 {
			hasX = x.next()
		}
		if order >= 0 {
			hasY = y.next()
		}
	}
	return union, n
}
