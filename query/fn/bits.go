package fn

import (
	"bytes"
	"math/bits"
	"strconv"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

var errBitIndex = func(n, size int64) error {
	return sqlerr.New("2202E", "bit index %d out of valid range (0..%d)", n, size-1)
}

// parseBits parses 0101, b0101 or x1f.
func parseBits(s []byte, t schema.Type) ([]byte, error) {
	text := bytes.TrimSpace(s)
	if len(text) > 0 && (text[0] == 'x' || text[0] == 'X') {
		out := make([]byte, 0, 4*len(text))
		for _, c := range text[1:] {
			n, err := strconv.ParseUint(string(c), 16, 8)
			if err != nil {
				return nil, sqlerr.New(sqlerr.InvalidText, "%q is not a valid hexadecimal digit", string(c))
			}
			for k := 3; k >= 0; k-- {
				out = append(out, '0'+byte(n>>k&1))
			}
		}
		return fitBits(out, t), nil
	}
	if len(text) > 0 && (text[0] == 'b' || text[0] == 'B') {
		text = text[1:]
	}
	for _, c := range text {
		if c != '0' && c != '1' {
			return nil, sqlerr.New(sqlerr.InvalidText, "%q is not a valid binary digit", string(c))
		}
	}
	return fitBits(bytes.Clone(text), t), nil
}

// fitBits truncates b to the length of bit(n) or varbit(n), and zero-pads it for bit(n).
func fitBits(b []byte, t schema.Type) []byte {
	n := int(t.Length)
	if n == 0 {
		return b
	}
	b = b[:min(len(b), n)]
	if t.ID == schema.TypeBit && len(b) < n {
		b = append(b[:len(b):len(b)], bytes.Repeat([]byte{'0'}, n-len(b))...)
	}
	return b
}

// intToBits returns the low bits of x, sign-extended to the length of t.
func intToBits(x int64, t schema.Type) []byte {
	n := max(int(t.Length), 1)
	b := make([]byte, n)
	for k := range b {
		b[k] = '0' + byte(x>>min(n-1-k, 63)&1)
	}
	return b
}

// bitsToInt reads at most size bits as a number in two's complement.
func bitsToInt(b []byte, size int, name string) (int64, error) {
	if len(b) > size {
		return 0, sqlerr.New(sqlerr.NumericOutOfRange, "%s out of range", name)
	}
	x := int64(0)
	for _, c := range b {
		x = x<<1 | int64(c-'0')
	}
	if size == 32 {
		x = int64(int32(x))
	}
	return x, nil
}

// registerBitStrings registers the functions on bit strings and on the bits of bytea. A bit string
// is stored as one ASCII digit per bit.
func registerBitStrings(r *registry) {
	for _, op := range []struct {
		name string
		f    func(a, b byte) byte
	}{{"&", func(a, b byte) byte { return a & b }}, {"|", func(a, b byte) byte { return a | b }}, {"#", func(a, b byte) byte { return '0' | (a ^ b) }}} {
		r.row(op.name+"(bit,bit) bit", func(c *call, i int) error {
			a, b := c.bytes(0, i), c.bytes(1, i)
			if len(a) != len(b) {
				verb := map[string]string{"&": "AND", "|": "OR", "#": "XOR"}[op.name]
				return sqlerr.New("22026", "cannot %s bit strings of different sizes", verb)
			}
			out := make([]byte, len(a))
			for k := range a {
				out[k] = op.f(a[k], b[k])
			}
			return c.putBytes(out)
		})
	}
	r.row("~(bit) bit", func(c *call, i int) error {
		out := bytes.Clone(c.bytes(0, i))
		for k := range out {
			out[k] ^= 1
		}
		return c.putBytes(out)
	})
	r.row("<<(bit,int4) bit", func(c *call, i int) error { return c.putBytes(shiftBits(c.bytes(0, i), int(c.Int32(1, i)))) })
	r.row(">>(bit,int4) bit", func(c *call, i int) error { return c.putBytes(shiftBits(c.bytes(0, i), -int(c.Int32(1, i)))) })
	r.row("||(varbit,varbit) varbit", func(c *call, i int) error { return c.putBytes(append(bytes.Clone(c.bytes(0, i)), c.bytes(1, i)...)) })
	size := func(c *call, i int) error { return c.PutInt32(int32(len(c.bytes(0, i)))) }
	r.row("length(bit) int4", size)
	r.row("bit_length(bit) int4", size)
	r.row("octet_length(bit) int4", func(c *call, i int) error { return c.PutInt32(int32(len(c.bytes(0, i))+7) / 8) })
	r.row("bit_count(bit) int8", func(c *call, i int) error { return c.PutInt64(int64(bytes.Count(c.bytes(0, i), []byte{'1'}))) })
	r.row("bit_count(bytea) int8", func(c *call, i int) error {
		n := 0
		for _, b := range c.bytes(0, i) {
			n += bits.OnesCount8(b)
		}
		return c.PutInt64(int64(n))
	})
	r.row("position(bit,bit) int4", func(c *call, i int) error { return c.PutInt32(int32(bytes.Index(c.bytes(1, i), c.bytes(0, i)) + 1)) })
	r.row("substring(bit,int4) bit", subsequence)
	r.row("substring(bit,int4,int4) bit", subsequence)
	registerSingleBits(r)
}

// shiftBits shifts left, or right if by is negative.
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

func registerSingleBits(r *registry) {
	r.row("get_bit(bit,int4) int4", func(c *call, i int) error {
		b, k := c.bytes(0, i), int(c.Int32(1, i))
		if k < 0 || k >= len(b) {
			return errBitIndex(int64(k), int64(len(b)))
		}
		return c.PutInt32(int32(b[k] - '0'))
	})
	r.row("set_bit(bit,int4,int4) bit", func(c *call, i int) error {
		b, k := bytes.Clone(c.bytes(0, i)), int(c.Int32(1, i))
		if k < 0 || k >= len(b) {
			return errBitIndex(int64(k), int64(len(b)))
		}
		if c.Int32(2, i)&^1 != 0 {
			return sqlerr.New(sqlerr.InvalidParameter, "new bit must be 0 or 1")
		}
		b[k] = '0' + byte(c.Int32(2, i))
		return c.putBytes(b)
	})
	r.row("get_bit(bytea,int8) int4", func(c *call, i int) error {
		b, k := c.bytes(0, i), c.Int64(1, i)
		if k < 0 || k >= 8*int64(len(b)) {
			return sqlerr.New("2202E", "index %d out of valid range, 0..%d", k, 8*int64(len(b))-1)
		}
		return c.PutInt32(int32(b[k/8] >> (k % 8) & 1))
	})
	r.row("set_bit(bytea,int8,int4) bytea", func(c *call, i int) error {
		b, k := bytes.Clone(c.bytes(0, i)), c.Int64(1, i)
		if k < 0 || k >= 8*int64(len(b)) {
			return sqlerr.New("2202E", "index %d out of valid range, 0..%d", k, 8*int64(len(b))-1)
		}
		if c.Int32(2, i)&^1 != 0 {
			return sqlerr.New(sqlerr.InvalidParameter, "new bit must be 0 or 1")
		}
		b[k/8] = b[k/8]&^(1<<(k%8)) | byte(c.Int32(2, i))<<(k%8)
		return c.putBytes(b)
	})
	r.row("get_byte(bytea,int4) int4", func(c *call, i int) error {
		b, k := c.bytes(0, i), int(c.Int32(1, i))
		if k < 0 || k >= len(b) {
			return sqlerr.New("2202E", "index %d out of valid range, 0..%d", k, len(b)-1)
		}
		return c.PutInt32(int32(b[k]))
	})
	r.row("set_byte(bytea,int4,int4) bytea", func(c *call, i int) error {
		b, k := bytes.Clone(c.bytes(0, i)), int(c.Int32(1, i))
		if k < 0 || k >= len(b) {
			return sqlerr.New("2202E", "index %d out of valid range, 0..%d", k, len(b)-1)
		}
		b[k] = byte(c.Int32(2, i))
		return c.putBytes(b)
	})
}

// castBits converts between bit strings and integers.
func castBits(c *castArgs) error {
	return c.each(func(i int) error {
		if c.to.IsBits() {
			c.out.AppendBytes(intToBits(c.v.Value(i).I, c.to))
			return nil
		}
		size := 32
		if c.to.ID == schema.TypeInt64 {
			size = 64
		}
		x, err := bitsToInt(c.v.Bytes(i), size, c.to.String())
		c.out.Append(column.IntValue(c.to, x))
		return err
	})
}
