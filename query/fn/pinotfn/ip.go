package pinotfn

import (
	"encoding/binary"
	"fmt"
	"math"
	"net/netip"
	"strings"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

func badAddress(text []byte, what string) error {
	return sqlerr.New(sqlerr.InvalidText, "%.200q is not a valid %s", text, what)
}

// addrFunc returns a row function that parses argument 0 as an address. bits is 32, 128, or 0 for
// either.
func addrFunc(bits int, f func(c *fn.Call, i int, a netip.Addr) error) fn.RowFunc {
	return func(c *fn.Call, i int) error {
		a, err := netip.ParseAddr(c.Str(0, i))
		if err != nil || bits != 0 && a.BitLen() != bits {
			return badAddress(c.Bytes(0, i), map[int]string{0: "IP address", 32: "IPv4 address", 128: "IPv6 address"}[bits])
		}
		return f(c, i, a)
	}
}

// subnetFunc returns a row function that parses argument 0 as a subnet, such as 10.0.0.0/8.
func subnetFunc(f func(c *fn.Call, i int, p netip.Prefix) error) fn.RowFunc {
	return func(c *fn.Call, i int) error {
		p, err := fn.Memoize(c, func() (netip.Prefix, error) { return netip.ParsePrefix(c.Str(0, i)) }, 0)
		if err != nil {
			return badAddress(c.Bytes(0, i), "subnet")
		}
		return f(c, i, p.Masked())
	}
}

// addrText formats an address. Unlike netip, it prints IPv4-mapped addresses in hexadecimal.
func addrText(a netip.Addr) string {
	if b := a.As16(); a.Is4In6() {
		return fmt.Sprintf("::ffff:%x:%x", binary.BigEndian.Uint16(b[12:]), binary.BigEndian.Uint16(b[14:]))
	}
	return a.String()
}

// masked combines each byte of a subnet's address with its netmask, and formats the result.
func masked(p netip.Prefix, f func(b, mask byte) byte) string {
	b := p.Addr().AsSlice()
	for k := range b {
		b[k] = f(b[k], ^byte(0xff>>min(max(p.Bits()-8*k, 0), 8)))
	}
	a, _ := netip.AddrFromSlice(b) // cannot fail: b still has 4 or 16 bytes
	return addrText(a)
}

func lastAddress(b, mask byte) byte { return b | ^mask }

func registerPinotIP(r *fn.Registry) {
	for name, f := range map[string]func(b, mask byte) byte{
		"ipsubnetmin": func(b, _ byte) byte { return b }, "ipsubnetmax": lastAddress,
		"ipnetmask": func(_, mask byte) byte { return mask }, "iphostmask": func(_, mask byte) byte { return ^mask },
	} {
		r.PinotRow(name+"(text) text", subnetFunc(func(c *fn.Call, _ int, p netip.Prefix) error { return c.PutStr(masked(p, f)) }))
	}
	r.PinotRow("ipmasklen(text) int4", subnetFunc(func(c *fn.Call, _ int, p netip.Prefix) error { return c.PutInt32(int32(p.Bits())) }))
	r.PinotRow("ipv4cidrtorange(text) text[]", subnetFunc(func(c *fn.Call, i int, p netip.Prefix) error {
		if !p.Addr().Is4() {
			return badAddress(c.Bytes(0, i), "IPv4 subnet")
		}
		return c.PutStrings([]string{p.Addr().String(), masked(p, lastAddress)})
	}))
	r.PinotRow("issubnetof(text,text) bool", subnetFunc(func(c *fn.Call, i int, p netip.Prefix) error {
		a, err := netip.ParseAddr(c.Str(1, i))
		if err != nil {
			return badAddress(c.Bytes(1, i), "IP address")
		}
		return c.PutBool(p.Contains(a))
	}))
	for name, bits := range map[string]int{"isipv4string": 32, "isipv6string": 128} {
		r.PinotRow(name+"(text) bool", func(c *fn.Call, i int) error {
			a, err := netip.ParseAddr(c.Str(0, i))
			return c.PutBool(err == nil && a.BitLen() == bits)
		})
	}
	r.PinotRow("ipfamily(text) int4", func(c *fn.Call, i int) error {
		text, _, _ := strings.Cut(c.Str(0, i), "/")
		a, err := netip.ParseAddr(text)
		if err != nil {
			return badAddress(c.Bytes(0, i), "IP address")
		}
		return c.PutInt32(4 + 2*int32(boolByte(a.Is6())))
	})
	r.PinotRow("isprivateip(text) bool", addrFunc(0, func(c *fn.Call, _ int, a netip.Addr) error {
		return c.PutBool(a.IsPrivate() || a.IsLoopback() || a.IsLinkLocalUnicast())
	}))
	r.PinotRow("ipprefix(text,int4) text", addrFunc(0, func(c *fn.Call, i int, a netip.Addr) error {
		p, err := a.Prefix(int(c.Int32(1, i)))
		if err != nil {
			return sqlerr.New(sqlerr.InvalidParameter, "invalid prefix length for %s: %d", a, c.Int32(1, i))
		}
		return c.PutStr(p.String())
	}))
	registerIPConversions(r)
}

func registerIPConversions(r *fn.Registry) {
	r.PinotRow("ipv4tolong(text) int8", addrFunc(32, func(c *fn.Call, _ int, a netip.Addr) error {
		b := a.As4()
		return c.PutInt64(int64(binary.BigEndian.Uint32(b[:])))
	}))
	r.PinotRow("ipv4toipv6(text) text", addrFunc(32, func(c *fn.Call, _ int, a netip.Addr) error { return c.PutStr(addrText(netip.AddrFrom16(a.As16()))) }))
	r.PinotRow("ipv6tobytes(text) bytea", addrFunc(128, func(c *fn.Call, _ int, a netip.Addr) error { return c.PutBytes(a.AsSlice()) }))
	r.PinotRow("longtoipv4(int8) text", func(c *fn.Call, i int) error {
		x := c.Int64(0, i)
		if x < 0 || x > math.MaxUint32 {
			return sqlerr.New(sqlerr.NumericOutOfRange, "%d is not a valid IPv4 address", x)
		}
		c.Out.Data = netip.AddrFrom4([4]byte{byte(x >> 24), byte(x >> 16), byte(x >> 8), byte(x)}).AppendTo(c.Out.Data)
		return c.EndRow()
	})
	r.PinotRow("bytestoipv6(bytea) text", func(c *fn.Call, i int) error {
		if len(c.Bytes(0, i)) != 16 {
			return sqlerr.New(sqlerr.InvalidParameter, "an IPv6 address must have 16 bytes, not %d", len(c.Bytes(0, i)))
		}
		return c.PutStr(addrText(netip.AddrFrom16([16]byte(c.Bytes(0, i)))))
	})
}
