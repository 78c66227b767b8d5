package fn

import (
	"bytes"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// registerBytea registers the bytea overloads of string functions.
func registerBytea(r *registry) {
	r.row("bit_length(bytea) int4", func(c *call, i int) error { return c.PutInt32(int32(8 * len(c.bytes(0, i)))) })
	r.row("btrim(bytea,bytea) bytea", func(c *call, i int) error {
		return c.putBytes(trimBytes(c.bytes(0, i), c.bytes(1, i), true, true))
	})
	r.row("ltrim(bytea,bytea) bytea", func(c *call, i int) error {
		return c.putBytes(trimBytes(c.bytes(0, i), c.bytes(1, i), true, false))
	})
	r.row("rtrim(bytea,bytea) bytea", func(c *call, i int) error {
		return c.putBytes(trimBytes(c.bytes(0, i), c.bytes(1, i), false, true))
	})
	for _, name := range []string{"substr", "substring"} {
		r.row(name+"(bytea,int4) bytea", subsequence)
		r.row(name+"(bytea,int4,int4) bytea", subsequence)
	}
	for _, t := range []string{"bytea", "bit"} {
		r.row("overlay("+t+","+t+",int4) "+t, overlayBytes)
		r.row("overlay("+t+","+t+",int4,int4) "+t, overlayBytes)
	}
}

func trimBytes(b, set []byte, left, right bool) []byte {
	var inSet [256]bool
	for _, x := range set {
		inSet[x] = true
	}
	for left && len(b) > 0 && inSet[b[0]] {
		b = b[1:]
	}
	for right && len(b) > 0 && inSet[b[len(b)-1]] {
		b = b[:len(b)-1]
	}
	return b
}

// subsequence implements substring(x, from, count) over bytes, or over bits.
func subsequence(c *call, i int) error {
	b, from := c.bytes(0, i), int64(c.Int32(1, i))
	to := int64(len(b)) + 1
	if len(c.args) > 2 {
		if c.Int32(2, i) < 0 {
			return sqlerr.New("22011", "negative substring length not allowed")
		}
		to = min(to, from+int64(c.Int32(2, i)))
	}
	from = max(from, 1)
	if from >= to {
		return c.putBytes(nil)
	}
	return c.putBytes(b[from-1 : to-1])
}

// overlayBytes implements overlay for bytea and bit strings.
func overlayBytes(c *call, i int) error {
	b, part, from := c.bytes(0, i), c.bytes(1, i), int64(c.Int32(2, i))
	count := int64(len(part))
	if len(c.args) > 3 {
		count = int64(c.Int32(3, i))
	}
	if from <= 0 {
		return sqlerr.New("22011", "negative substring length not allowed")
	}
	head := b[:min(from-1, int64(len(b)))]
	tail := b[min(max(from-1+count, 0), int64(len(b))):]
	return c.putBytes(bytes.Join([][]byte{head, part, tail}, nil))
}
