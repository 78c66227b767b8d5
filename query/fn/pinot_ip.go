package fn

import (
	"encoding/binary"
	"fmt"
	"math"
	"net/netip"
	"strings"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

func badAddress(text []byte, what string) error {
	return sqlerr.New(sqlerr.InvalidText, "%.200q is not a valid %s", text, what)
}

// addrFunc returns a row function that parses argument 0 as an address. bits is 32, 128, or 0 for
// either.
func addrFunc(bits int, f func(c *call, i int, a netip.Addr) error) rowFunc {
	return func(c *call, i int) error {
		a, err := netip.ParseAddr(c.str(0, i))
		if err != nil || bits != 0 && a.BitLen() != bits {
			return badAddress(c.bytes(0, i), map[int]string{0: "IP address", 32: "IPv4 address", 128: "IPv6 address"}[bits])
		}
		return f(c, i, a)
	}
}

// subnetFunc returns a row function that parses argument 0 as a subnet, such as 10.0.0.0/8.
func subnetFunc(f func(c *call, i int, p netip.Prefix) error) rowFunc {
	return func(c *call, i int) error {
		p, err := memoize(c, func() (netip.Prefix, error) { return netip.ParsePrefix(c.str(0, i)) }, 0)
		if err != nil {
			return badAddress(c.bytes(0, i), "subnet")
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
	a, _ := netip.AddrFromSlice(b) // the length is unchanged
	return addrText(a)
}

func lastAddress(b, mask byte) byte { return b | ^mask }

func registerPinotIP(r *registry) {
	for name, f := range map[string]func(b, mask byte) byte{
		"ipsubnetmin": func(b, _ byte) byte { return b }, "ipsubnetmax": lastAddress,
		"ipnetmask": func(_, mask byte) byte { return mask }, "iphostmask": func(_, mask byte) byte { return ^mask },
	} {
		r.pinotRow(name+"(text) text", subnetFunc(func(c *call, _ int, p netip.Prefix) error { return c.putStr(masked(p, f)) }))
	}
	r.pinotRow("ipmasklen(text) int4", subnetFunc(func(c *call, _ int, p netip.Prefix) error { return c.PutInt32(int32(p.Bits())) }))
	r.pinotRow("ipv4cidrtorange(text) text[]", subnetFunc(func(c *call, i int, p netip.Prefix) error {
		if !p.Addr().Is4() {
			return badAddress(c.bytes(0, i), "IPv4 subnet")
		}
		return c.PutStrings([]string{p.Addr().String(), masked(p, lastAddress)})
	}))
	r.pinotRow("issubnetof(text,text) bool", subnetFunc(func(c *call, i int, p netip.Prefix) error {
		a, err := netip.ParseAddr(c.str(1, i))
		if err != nil {
			return badAddress(c.bytes(1, i), "IP address")
		}
		return c.putBool(p.Contains(a))
	}))
	for name, bits := range map[string]int{"isipv4string": 32, "isipv6string": 128} {
		r.pinotRow(name+"(text) bool", func(c *call, i int) error {
			a, err := netip.ParseAddr(c.str(0, i))
			return c.putBool(err == nil && a.BitLen() == bits)
		})
	}
	r.pinotRow("ipfamily(text) int4", func(c *call, i int) error {
		text, _, _ := strings.Cut(c.str(0, i), "/")
		a, err := netip.ParseAddr(text)
		if err != nil {
			return badAddress(c.bytes(0, i), "IP address")
		}
		return c.PutInt32(4 + 2*int32(boolByte(a.Is6())))
	})
	r.pinotRow("isprivateip(text) bool", addrFunc(0, func(c *call, _ int, a netip.Addr) error {
		return c.putBool(a.IsPrivate() || a.IsLoopback() || a.IsLinkLocalUnicast())
	}))
	r.pinotRow("ipprefix(text,int4) text", addrFunc(0, func(c *call, i int, a netip.Addr) error {
		p, err := a.Prefix(int(c.Int32(1, i)))
		if err != nil {
			return sqlerr.New(sqlerr.InvalidParameter, "invalid prefix length for %s: %d", a, c.Int32(1, i))
		}
		return c.putStr(p.String())
	}))
	registerIPConversions(r)
}

func registerIPConversions(r *registry) {
	r.pinotRow("ipv4tolong(text) int8", addrFunc(32, func(c *call, _ int, a netip.Addr) error {
		b := a.As4()
		return c.PutInt64(int64(binary.BigEndian.Uint32(b[:])))
	}))
	r.pinotRow("ipv4toipv6(text) text", addrFunc(32, func(c *call, _ int, a netip.Addr) error { return c.putStr(addrText(netip.AddrFrom16(a.As16()))) }))
	r.pinotRow("ipv6tobytes(text) bytea", addrFunc(128, func(c *call, _ int, a netip.Addr) error { return c.putBytes(a.AsSlice()) }))
	r.pinotRow("longtoipv4(int8) text", func(c *call, i int) error {
		x := c.Int64(0, i)
		if x < 0 || x > math.MaxUint32 {
			return sqlerr.New(sqlerr.NumericOutOfRange, "%d is not a valid IPv4 address", x)
		}
		c.out.Data = netip.AddrFrom4([4]byte{byte(x >> 24), byte(x >> 16), byte(x >> 8), byte(x)}).AppendTo(c.out.Data)
		return c.endRow()
	})
	r.pinotRow("bytestoipv6(bytea) text", func(c *call, i int) error {
		if len(c.bytes(0, i)) != 16 {
			return sqlerr.New(sqlerr.InvalidParameter, "an IPv6 address must have 16 bytes, not %d", len(c.bytes(0, i)))
		}
		return c.putStr(addrText(netip.AddrFrom16([16]byte(c.bytes(0, i)))))
	})
}
