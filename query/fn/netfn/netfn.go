// Package netfn implements the functions and operators on inet, cidr and MAC addresses.
package netfn

import (
	"net/netip"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
)

// Register registers the functions and operators on addresses.
func Register(r *fn.Registry) {
	prefix := func(c *fn.Call, i int) netip.Prefix { return textio.Inet(c.Bytes(0, i)) }
	r.Row("host(inet) text", func(c *fn.Call, i int) error { return c.PutStr(prefix(c, i).Addr().String()) })
	r.Row("text(inet) text", func(c *fn.Call, i int) error {
		p := prefix(c, i)
		return c.PutStr(p.Addr().String() + "/" + strconv.Itoa(p.Bits()))
	})
	r.Row("abbrev(inet) text", func(c *fn.Call, i int) error {
		return c.PutBytes(textio.FormatInet(nil, schema.Type{ID: schema.TypeInet}, c.Bytes(0, i)))
	})
	r.Row("abbrev(cidr) text", func(c *fn.Call, i int) error {
		p := prefix(c, i)
		text := p.Addr().String()
		if p.Addr().Is4() {
			text = strings.Join(strings.Split(text, ".")[:max((p.Bits()+7)/8, 1)], ".")
		}
		return c.PutStr(text + "/" + strconv.Itoa(p.Bits()))
	})
	r.Row("masklen(inet) int4", func(c *fn.Call, i int) error { return c.PutInt32(int32(prefix(c, i).Bits())) })
	r.Row("family(inet) int4", func(c *fn.Call, i int) error { return c.PutInt32(int32(4 + 2*b2i(prefix(c, i).Addr().Is6()))) })
	r.Row("network(inet) cidr", func(c *fn.Call, i int) error { return c.PutBytes(textio.AppendInet(nil, prefix(c, i).Masked())) })
	mask := func(c *fn.Call, i int, host bool) netip.Prefix {
		p := prefix(c, i)
		b := make([]byte, p.Addr().BitLen()/8)
		for k := range 8 * len(b) {
			if (k < p.Bits()) != host {
				b[k/8] |= 0x80 >> (k % 8)
			}
		}
		a, _ := netip.AddrFromSlice(b)
		return netip.PrefixFrom(a, a.BitLen())
	}
	r.Row("netmask(inet) inet", func(c *fn.Call, i int) error { return c.PutBytes(textio.AppendInet(nil, mask(c, i, false))) })
	r.Row("hostmask(inet) inet", func(c *fn.Call, i int) error { return c.PutBytes(textio.AppendInet(nil, mask(c, i, true))) })
	r.Row("broadcast(inet) inet", func(c *fn.Call, i int) error {
		p := prefix(c, i)
		b, m := p.Addr().AsSlice(), mask(c, i, true).Addr().AsSlice()
		for k := range b {
			b[k] |= m[k]
		}
		a, _ := netip.AddrFromSlice(b)
		return c.PutBytes(textio.AppendInet(nil, netip.PrefixFrom(a, p.Bits())))
	})
	for _, t := range []string{"inet", "cidr"} {
		r.Row("set_masklen("+t+",int4) "+t, func(c *fn.Call, i int) error {
			p, bits := prefix(c, i), int(c.Int32(1, i))
			if bits == -1 {
				bits = p.Addr().BitLen()
			}
			if bits < 0 || bits > p.Addr().BitLen() {
				return sqlerr.New(sqlerr.InvalidParameter, "invalid mask length: %d", bits)
			}
			p = netip.PrefixFrom(p.Addr(), bits)
			if c.Out.Type.ID == schema.TypeCIDR {
				p = p.Masked()
			}
			return c.PutBytes(textio.AppendInet(nil, p))
		})
	}
	r.Row("inet_same_family(inet,inet) bool", func(c *fn.Call, i int) error { return c.PutBool(len(c.Bytes(0, i)) == len(c.Bytes(1, i))) })
	// within reports whether a is a subnet of b, and a proper one if strict is true.
	within := func(a, b netip.Prefix, strict bool) bool {
		return b.Contains(a.Addr()) && (a.Bits() > b.Bits() || !strict && a.Bits() == b.Bits())
	}
	for _, op := range []struct {
		name           string
		swap, strict   bool
		eitherWayHolds bool
	}{{"<<", false, true, false}, {"<<=", false, false, false}, {">>", true, true, false}, {">>=", true, false, false}, {"&&", false, false, true}} {
		r.Row(op.name+"(inet,inet) bool", func(c *fn.Call, i int) error {
			a, b := textio.Inet(c.Bytes(0, i)), textio.Inet(c.Bytes(1, i))
			if op.swap {
				a, b = b, a
			}
			return c.PutBool(within(a, b, op.strict) || op.eitherWayHolds && within(b, a, false))
		})
	}
	registerInetArithmetic(r)
	for _, t := range []string{"macaddr", "macaddr8"} {
		r.Row("trunc("+t+") "+t, func(c *fn.Call, i int) error {
			b := make([]byte, c.Out.Type.Size())
			copy(b[:3], c.Bytes(0, i))
			return c.PutBytes(b)
		})
	}
	registerInetBits(r)
}

// registerInetArithmetic registers address + n and the difference of two addresses.
func registerInetArithmetic(r *fn.Registry) {
	move := func(c *fn.Call, p netip.Prefix, by int64) error {
		b := p.Addr().AsSlice()
		carry := by
		for k := len(b) - 1; k >= 0; k-- {
			carry += int64(b[k])
			b[k] = byte(carry)
			carry >>= 8
		}
		if carry != 0 && carry != -1 || (carry == -1) != (by < 0 && carry != 0) {
			return sqlerr.New(sqlerr.NumericOutOfRange, "result is out of range")
		}
		if carry == -1 {
			return sqlerr.New(sqlerr.NumericOutOfRange, "result is out of range")
		}
		a, _ := netip.AddrFromSlice(b)
		return c.PutBytes(textio.AppendInet(nil, netip.PrefixFrom(a, p.Bits())))
	}
	r.Row("+(inet,int8) inet", func(c *fn.Call, i int) error { return move(c, textio.Inet(c.Bytes(0, i)), c.Int64(1, i)) })
	r.Row("+(int8,inet) inet", func(c *fn.Call, i int) error { return move(c, textio.Inet(c.Bytes(1, i)), c.Int64(0, i)) })
	r.Row("-(inet,int8) inet", func(c *fn.Call, i int) error { return move(c, textio.Inet(c.Bytes(0, i)), -c.Int64(1, i)) })
	r.Row("-(inet,inet) int8", func(c *fn.Call, i int) error {
		a, b := textio.Inet(c.Bytes(0, i)).Addr().AsSlice(), textio.Inet(c.Bytes(1, i)).Addr().AsSlice()
		if len(a) != len(b) {
			return sqlerr.New(sqlerr.InvalidParameter, "cannot subtract inet values of different sizes")
		}
		d := int64(0)
		for k := range a {
			if d > 1<<54 || d < -1<<54 {
				return sqlerr.New(sqlerr.NumericOutOfRange, "result is out of range")
			}
			d = d<<8 + int64(a[k]) - int64(b[k])
		}
		return c.PutInt64(d)
	})
}

func b2i(b bool) int {
	if b {
		return 1
	}
	return 0
}

// registerInetBits registers the operators on the bits of addresses.
func registerInetBits(r *fn.Registry) {
	put := func(c *fn.Call, p netip.Prefix, b []byte, bits int) error {
		a, _ := netip.AddrFromSlice(b)
		return c.PutBytes(textio.AppendInet(nil, netip.PrefixFrom(a, max(p.Bits(), bits))))
	}
	for _, op := range []struct {
		name string
		f    func(a, b byte) byte
	}{{"&", func(a, b byte) byte { return a & b }}, {"|", func(a, b byte) byte { return a | b }}} {
		r.Row(op.name+"(inet,inet) inet", func(c *fn.Call, i int) error {
			p, q := textio.Inet(c.Bytes(0, i)), textio.Inet(c.Bytes(1, i))
			a, b := p.Addr().AsSlice(), q.Addr().AsSlice()
			if len(a) != len(b) {
				return sqlerr.New(sqlerr.InvalidParameter, "cannot combine inet values of different sizes")
			}
			for k := range a {
				a[k] = op.f(a[k], b[k])
			}
			return put(c, p, a, q.Bits())
		})
	}
	r.Row("~(inet) inet", func(c *fn.Call, i int) error {
		p := textio.Inet(c.Bytes(0, i))
		a := p.Addr().AsSlice()
		for k := range a {
			a[k] = ^a[k]
		}
		return put(c, p, a, 0)
	})
}
