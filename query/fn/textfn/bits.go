package textfn

import (
	"bytes"
	"math/bits"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/internal/substring"
)

var errBitIndex = func(n, size int64) error {
	return sqlerr.New("2202E", "bit index %d out of valid range (0..%d)", n, size-1)
}

// registerBitStrings registers the functions on bit strings and on the bits of bytea. A bit string
// is stored as one ASCII digit per bit.
func registerBitStrings(r *fn.Registry) {
	for _, op := range []struct {
		name string
		f    func(a, b byte) byte
	}{{"&", func(a, b byte) byte { return a & b }}, {"|", func(a, b byte) byte { return a | b }}, {"#", func(a, b byte) byte { return '0' | (a ^ b) }}} {
		r.Row(op.name+"(bit,bit) bit", func(c *fn.Call, i int) error {
			a, b := c.Bytes(0, i), c.Bytes(1, i)
			if len(a) != len(b) {
				verb := map[string]string{"&": "AND", "|": "OR", "#": "XOR"}[op.name]
				return sqlerr.New("22026", "cannot %s bit strings of different sizes", verb)
			}
			out := make([]byte, len(a))
			for k := range a {
				out[k] = op.f(a[k], b[k])
			}
			return c.PutBytes(out)
		})
	}
	r.Row("~(bit) bit", func(c *fn.Call, i int) error {
		out := bytes.Clone(c.Bytes(0, i))
		for k := range out {
			out[k] ^= 1
		}
		return c.PutBytes(out)
	})
	r.Row("<<(bit,int4) bit", func(c *fn.Call, i int) error { return c.PutBytes(shiftBits(c.Bytes(0, i), int(c.Int32(1, i)))) })
	r.Row(">>(bit,int4) bit", func(c *fn.Call, i int) error { return c.PutBytes(shiftBits(c.Bytes(0, i), -int(c.Int32(1, i)))) })
	r.Row("||(varbit,varbit) varbit", func(c *fn.Call, i int) error { return c.PutBytes(append(bytes.Clone(c.Bytes(0, i)), c.Bytes(1, i)...)) })
	size := func(c *fn.Call, i int) error { return c.PutInt32(int32(len(c.Bytes(0, i)))) }
	r.Row("length(bit) int4", size)
	r.Row("bit_length(bit) int4", size)
	r.Row("octet_length(bit) int4", func(c *fn.Call, i int) error { return c.PutInt32(int32(len(c.Bytes(0, i))+7) / 8) })
	r.Row("bit_count(bit) int8", func(c *fn.Call, i int) error { return c.PutInt64(int64(bytes.Count(c.Bytes(0, i), []byte{'1'}))) })
	r.Row("bit_count(bytea) int8", func(c *fn.Call, i int) error {
		n := 0
		for _, b := range c.Bytes(0, i) {
			n += bits.OnesCount8(b)
		}
		return c.PutInt64(int64(n))
	})
	r.Row("position(bit,bit) int4", func(c *fn.Call, i int) error {
		return c.PutInt32(int32(substring.Index(c.Bytes(0, i), c.Bytes(1, i)) + 1))
	})
	r.Row("substring(bit,int4) bit", subsequence)
	r.Row("substring(bit,int4,int4) bit", subsequence)
	registerSingleBits(r)
}

// shiftBits shifts the bit string b left by the given number of bits, or right if that number is
// negative. The length stays the same.
func shiftBits(b []byte, by int) []byte {
	out := bytes.Repeat([]byte{'0'}, len(b))
	switch {
	case by >= 0 && by < len(b):
		copy(out, b[by:])
	case by < 0 && -by < len(b):
		copy(out[-by:], b)
	}
	return out
}

func registerSingleBits(r *fn.Registry) {
	r.Row("get_bit(bit,int4) int4", func(c *fn.Call, i int) error {
		b, k := c.Bytes(0, i), int(c.Int32(1, i))
		if k < 0 || k >= len(b) {
			return errBitIndex(int64(k), int64(len(b)))
		}
		return c.PutInt32(int32(b[k] - '0'))
	})
	r.Row("set_bit(bit,int4,int4) bit", func(c *fn.Call, i int) error {
		b, k := bytes.Clone(c.Bytes(0, i)), int(c.Int32(1, i))
		if k < 0 || k >= len(b) {
			return errBitIndex(int64(k), int64(len(b)))
		}
		if c.Int32(2, i)&^1 != 0 {
			return sqlerr.New(sqlerr.InvalidParameter, "new bit must be 0 or 1")
		}
		b[k] = '0' + byte(c.Int32(2, i))
		return c.PutBytes(b)
	})
	r.Row("get_bit(bytea,int8) int4", func(c *fn.Call, i int) error {
		b, k := c.Bytes(0, i), c.Int64(1, i)
		if k < 0 || k >= 8*int64(len(b)) {
			return sqlerr.New("2202E", "index %d out of valid range, 0..%d", k, 8*int64(len(b))-1)
		}
		return c.PutInt32(int32(b[k/8] >> (k % 8) & 1))
	})
	r.Row("set_bit(bytea,int8,int4) bytea", func(c *fn.Call, i int) error {
		b, k := bytes.Clone(c.Bytes(0, i)), c.Int64(1, i)
		if k < 0 || k >= 8*int64(len(b)) {
			return sqlerr.New("2202E", "index %d out of valid range, 0..%d", k, 8*int64(len(b))-1)
		}
		if c.Int32(2, i)&^1 != 0 {
			return sqlerr.New(sqlerr.InvalidParameter, "new bit must be 0 or 1")
		}
		b[k/8] = b[k/8]&^(1<<(k%8)) | byte(c.Int32(2, i))<<(k%8)
		return c.PutBytes(b)
	})
	r.Row("get_byte(bytea,int4) int4", func(c *fn.Call, i int) error {
		b, k := c.Bytes(0, i), int(c.Int32(1, i))
		if k < 0 || k >= len(b) {
			return sqlerr.New("2202E", "index %d out of valid range, 0..%d", k, len(b)-1)
		}
		return c.PutInt32(int32(b[k]))
	})
	r.Row("set_byte(bytea,int4,int4) bytea", func(c *fn.Call, i int) error {
		b, k := bytes.Clone(c.Bytes(0, i)), int(c.Int32(1, i))
		if k < 0 || k >= len(b) {
			return sqlerr.New("2202E", "index %d out of valid range, 0..%d", k, len(b)-1)
		}
		b[k] = byte(c.Int32(2, i))
		return c.PutBytes(b)
	})
}
