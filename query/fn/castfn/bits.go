package castfn

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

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
