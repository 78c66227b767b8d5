package fn

import (
	"encoding/hex"
	"net/netip"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// An inet or cidr value is stored as family (4 or 6), network address, prefix length and address,
// so that byte order equals PostgreSQL's sort order.

// appendInet appends the stored form of an inet or cidr value.
func appendInet(dst []byte, p netip.Prefix) []byte {
	family := byte(6)
	if p.Addr().Is4() {
		family = 4
	}
	dst = append(dst, family)
	dst = append(dst, p.Masked().Addr().AsSlice()...)
	dst = append(dst, byte(p.Bits()))
	return append(dst, p.Addr().AsSlice()...)
}

// Inet decodes a stored inet or cidr value. It returns the zero prefix if b is malformed.
func Inet(b []byte) netip.Prefix {
	if len(b) != 10 && len(b) != 34 {
		return netip.Prefix{}
	}
	size := (len(b) - 2) / 2
	addr, _ := netip.AddrFromSlice(b[size+2:])
	return netip.PrefixFrom(addr, int(b[size+1]))
}

// parseInet parses an address with an optional prefix length. A cidr may omit trailing octets.
func parseInet(s string, t schema.Type) ([]byte, error) {
	text, bitsText, hasBits := strings.Cut(strings.TrimSpace(s), "/")
	if t.ID == schema.TypeCIDR && !strings.Contains(text, ":") {
		text = expandIPv4(text, &bitsText, &hasBits)
	}
	addr, err := netip.ParseAddr(text)
	if err != nil || addr.Zone() != "" {
		return nil, invalidInputError(t, s)
	}
	bits := addr.BitLen()
	if hasBits {
		if bits, err = strconv.Atoi(bitsText); err != nil || bits < 0 || bits > addr.BitLen() {
			return nil, invalidInputError(t, s)
		}
	}
	p := netip.PrefixFrom(addr, bits)
	if t.ID == schema.TypeCIDR && p.Masked() != p {
		return nil, sqlerr.New(sqlerr.InvalidText, "invalid cidr value: %q", s).WithDetail("Value has bits set to right of mask.")
	}
	return appendInet(nil, p), nil
}

// expandIPv4 expands an abbreviated cidr, for example 10.1 to 10.1.0.0/16. The default prefix length
// covers the given octets, or the classful network if that is longer.
func expandIPv4(text string, bits *string, has *bool) string {
	parts := strings.Split(text, ".")
	first, err := strconv.Atoi(parts[0])
	if err != nil || len(parts) > 4 || len(parts) == 4 {
		return text
	}
	if !*has {
		class := 8
		switch {
		case first >= 240:
			class = 32
		case first >= 224:
			class = 8
		case first >= 192:
			class = 24
		case first >= 128:
			class = 16
		}
		*bits, *has = strconv.Itoa(max(class, 8*len(parts))), true
	}
	return text + strings.Repeat(".0", 4-len(parts))
}

// formatInet appends the text of an inet or cidr value. The prefix length is omitted for a single
// inet host.
func formatInet(dst []byte, t schema.Type, b []byte) []byte {
	p := Inet(b)
	if t.ID == schema.TypeInet && p.Bits() == p.Addr().BitLen() {
		return append(dst, p.Addr().String()...)
	}
	return append(dst, p.Addr().String()+"/"+strconv.Itoa(p.Bits())...)
}

// parseMAC parses 6 or 8 bytes in any of the usual forms.
func parseMAC(s string, t schema.Type) ([]byte, error) {
	want := int(t.Size())
	digits := strings.NewReplacer(":", "", "-", "", ".", "").Replace(strings.TrimSpace(s))
	b, err := hex.DecodeString(digits)
	if err == nil && want == 8 && len(b) == 6 {
		b = []byte{b[0], b[1], b[2], 0xff, 0xfe, b[3], b[4], b[5]}
	}
	if err != nil || len(b) != want {
		return nil, invalidInputError(t, s)
	}
	return b, nil
}

// castToShortMAC converts a macaddr8 to a macaddr by removing the ff:fe that parseMAC inserts.
func castToShortMAC(c *castArgs) error {
	return c.each(func(i int) error {
		b := c.v.Bytes(i)
		if len(b) != 8 || b[3] != 0xff || b[4] != 0xfe {
			return sqlerr.New(sqlerr.NumericOutOfRange, "macaddr8 value %s is out of range for type macaddr", formatMAC(nil, b)).
				WithHint("The fourth and fifth bytes must be ff and fe.")
		}
		c.out.AppendBytes([]byte{b[0], b[1], b[2], b[5], b[6], b[7]})
		return nil
	})
}

func formatMAC(dst, b []byte) []byte {
	for i := range b {
		if i > 0 {
			dst = append(dst, ':')
		}
		dst = hex.AppendEncode(dst, b[i:i+1])
	}
	return dst
}

// registerNetwork registers the functions and operators on addresses.
func registerNetwork(r *registry) {
	prefix := func(c *call, i int) netip.Prefix { return Inet(c.bytes(0, i)) }
	r.row("host(inet) text", func(c *call, i int) error { return c.putStr(prefix(c, i).Addr().String()) })
	r.row("text(inet) text", func(c *call, i int) error {
		p := prefix(c, i)
		return c.putStr(p.Addr().String() + "/" + strconv.Itoa(p.Bits()))
	})
	r.row("abbrev(inet) text", func(c *call, i int) error {
		return c.putBytes(formatInet(nil, schema.Type{ID: schema.TypeInet}, c.bytes(0, i)))
	})
	r.row("abbrev(cidr) text", func(c *call, i int) error {
		p := prefix(c, i)
		text := p.Addr().String()
		if p.Addr().Is4() {
			text = strings.Join(strings.Split(text, ".")[:max((p.Bits()+7)/8, 1)], ".")
		}
		return c.putStr(text + "/" + strconv.Itoa(p.Bits()))
	})
	r.row("masklen(inet) int4", func(c *call, i int) error { return c.PutInt32(int32(prefix(c, i).Bits())) })
	r.row("family(inet) int4", func(c *call, i int) error { return c.PutInt32(int32(4 + 2*b2i(prefix(c, i).Addr().Is6()))) })
	r.row("network(inet) cidr", func(c *call, i int) error { return c.putBytes(appendInet(nil, prefix(c, i).Masked())) })
	mask := func(c *call, i int, host bool) netip.Prefix {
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
	r.row("netmask(inet) inet", func(c *call, i int) error { return c.putBytes(appendInet(nil, mask(c, i, false))) })
	r.row("hostmask(inet) inet", func(c *call, i int) error { return c.putBytes(appendInet(nil, mask(c, i, true))) })
	r.row("broadcast(inet) inet", func(c *call, i int) error {
		p := prefix(c, i)
		b, m := p.Addr().AsSlice(), mask(c, i, true).Addr().AsSlice()
		for k := range b {
			b[k] |= m[k]
		}
		a, _ := netip.AddrFromSlice(b)
		return c.putBytes(appendInet(nil, netip.PrefixFrom(a, p.Bits())))
	})
	for _, t := range []string{"inet", "cidr"} {
		r.row("set_masklen("+t+",int4) "+t, func(c *call, i int) error {
			p, bits := prefix(c, i), int(c.Int32(1, i))
			if bits == -1 {
				bits = p.Addr().BitLen()
			}
			if bits < 0 || bits > p.Addr().BitLen() {
				return sqlerr.New(sqlerr.InvalidParameter, "invalid mask length: %d", bits)
			}
			p = netip.PrefixFrom(p.Addr(), bits)
			if c.out.Type.ID == schema.TypeCIDR {
				p = p.Masked()
			}
			return c.putBytes(appendInet(nil, p))
		})
	}
	r.row("inet_same_family(inet,inet) bool", func(c *call, i int) error { return c.putBool(len(c.bytes(0, i)) == len(c.bytes(1, i))) })
	// within reports whether a is a subnet of b, and a proper one if strict is true.
	within := func(a, b netip.Prefix, strict bool) bool {
		return b.Contains(a.Addr()) && (a.Bits() > b.Bits() || !strict && a.Bits() == b.Bits())
	}
	for _, op := range []struct {
		name           string
		swap, strict   bool
		eitherWayHolds bool
	}{{"<<", false, true, false}, {"<<=", false, false, false}, {">>", true, true, false}, {">>=", true, false, false}, {"&&", false, false, true}} {
		r.row(op.name+"(inet,inet) bool", func(c *call, i int) error {
			a, b := Inet(c.bytes(0, i)), Inet(c.bytes(1, i))
			if op.swap {
				a, b = b, a
			}
			return c.putBool(within(a, b, op.strict) || op.eitherWayHolds && within(b, a, false))
		})
	}
	registerInetArithmetic(r)
	for _, t := range []string{"macaddr", "macaddr8"} {
		r.row("trunc("+t+") "+t, func(c *call, i int) error {
			b := make([]byte, c.out.Type.Size())
			copy(b[:3], c.bytes(0, i))
			return c.putBytes(b)
		})
	}
	registerInetBits(r)
}

// registerInetArithmetic registers address + n and the difference of two addresses.
func registerInetArithmetic(r *registry) {
	move := func(c *call, p netip.Prefix, by int64) error {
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
		return c.putBytes(appendInet(nil, netip.PrefixFrom(a, p.Bits())))
	}
	r.row("+(inet,int8) inet", func(c *call, i int) error { return move(c, Inet(c.bytes(0, i)), c.Int64(1, i)) })
	r.row("+(int8,inet) inet", func(c *call, i int) error { return move(c, Inet(c.bytes(1, i)), c.Int64(0, i)) })
	r.row("-(inet,int8) inet", func(c *call, i int) error { return move(c, Inet(c.bytes(0, i)), -c.Int64(1, i)) })
	r.row("-(inet,inet) int8", func(c *call, i int) error {
		a, b := Inet(c.bytes(0, i)).Addr().AsSlice(), Inet(c.bytes(1, i)).Addr().AsSlice()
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
func registerInetBits(r *registry) {
	put := func(c *call, p netip.Prefix, b []byte, bits int) error {
		a, _ := netip.AddrFromSlice(b)
		return c.putBytes(appendInet(nil, netip.PrefixFrom(a, max(p.Bits(), bits))))
	}
	for _, op := range []struct {
		name string
		f    func(a, b byte) byte
	}{{"&", func(a, b byte) byte { return a & b }}, {"|", func(a, b byte) byte { return a | b }}} {
		r.row(op.name+"(inet,inet) inet", func(c *call, i int) error {
			p, q := Inet(c.bytes(0, i)), Inet(c.bytes(1, i))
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
	r.row("~(inet) inet", func(c *call, i int) error {
		p := Inet(c.bytes(0, i))
		a := p.Addr().AsSlice()
		for k := range a {
			a[k] = ^a[k]
		}
		return put(c, p, a, 0)
	})
}

// castToNetwork converts inet to cidr by clearing the host bits.
func castToNetwork(c *castArgs) error {
	return c.each(func(i int) error {
		c.out.AppendBytes(appendInet(nil, Inet(c.v.Bytes(i)).Masked()))
		return nil
	})
}
