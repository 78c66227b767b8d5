package textfn

import (
	"bytes"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

// registerBytea registers the bytea overloads of string functions.
func registerBytea(r *fn.Registry) {
	r.Row("bit_length(bytea) int4", func(c *fn.Call, i int) error { return c.PutInt32(int32(8 * len(c.Bytes(0, i)))) })
	r.Row("btrim(bytea,bytea) bytea", func(c *fn.Call, i int) error {
		return c.PutBytes(trimBytes(c.Bytes(0, i), c.Bytes(1, i), true, true))
	})
	r.Row("ltrim(bytea,bytea) bytea", func(c *fn.Call, i int) error {
		return c.PutBytes(trimBytes(c.Bytes(0, i), c.Bytes(1, i), true, false))
	})
	r.Row("rtrim(bytea,bytea) bytea", func(c *fn.Call, i int) error {
		return c.PutBytes(trimBytes(c.Bytes(0, i), c.Bytes(1, i), false, true))
	})
	for _, name := range []string{"substr", "substring"} {
		r.Row(name+"(bytea,int4) bytea", subsequence)
		r.Row(name+"(bytea,int4,int4) bytea", subsequence)
	}
	for _, t := range []string{"bytea", "bit"} {
		r.Row("overlay("+t+","+t+",int4) "+t, overlayBytes)
		r.Row("overlay("+t+","+t+",int4,int4) "+t, overlayBytes)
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
func subsequence(c *fn.Call, i int) error {
	b, from := c.Bytes(0, i), int64(c.Int32(1, i))
	to := int64(len(b)) + 1
	if len(c.Args) > 2 {
		if c.Int32(2, i) < 0 {
			return sqlerr.New("22011", "negative substring length not allowed")
		}
		to = min(to, from+int64(c.Int32(2, i)))
	}
	from = max(from, 1)
	if from >= to {
		return c.PutBytes(nil)
	}
	return c.PutBytes(b[from-1 : to-1])
}

// overlayBytes implements overlay for bytea and bit strings.
func overlayBytes(c *fn.Call, i int) error {
	b, part, from := c.Bytes(0, i), c.Bytes(1, i), int64(c.Int32(2, i))
	count := int64(len(part))
	if len(c.Args) > 3 {
		count = int64(c.Int32(3, i))
	}
	if from <= 0 {
		return sqlerr.New("22011", "negative substring length not allowed")
	}
	head := b[:min(from-1, int64(len(b)))]
	tail := b[min(max(from-1+count, 0), int64(len(b))):]
	return c.PutBytes(bytes.Join([][]byte{head, part, tail}, nil))
}
