package castfn

import (
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn/textio"
)

// castToShortMAC converts a macaddr8 to a macaddr by removing the ff:fe in the middle.
func castToShortMAC(c *castArgs) error {
	return c.each(func(i int) error {
		b := c.v.Bytes(i)
		if len(b) != 8 || b[3] != 0xff || b[4] != 0xfe {
			return sqlerr.New(sqlerr.NumericOutOfRange, "macaddr8 value %s is out of range for type macaddr", textio.FormatMAC(nil, b)).
				WithHint("The fourth and fifth bytes must be ff and fe.")
		}
		c.out.AppendBytes([]byte{b[0], b[1], b[2], b[5], b[6], b[7]})
		return nil
	})
}

// castToNetwork converts inet to cidr by clearing the host bits.
func castToNetwork(c *castArgs) error {
	return c.each(func(i int) error {
		c.out.AppendBytes(textio.AppendInet(nil, textio.Inet(c.v.Bytes(i)).Masked()))
		return nil
	})
}
