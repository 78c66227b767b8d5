package textio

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

// AppendInet appends the stored form of an inet or cidr value.
func AppendInet(dst []byte, p netip.Prefix) []byte {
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
	return AppendInet(nil, p), nil
}

// expandIPv4 expands an abbreviated cidr, for example 10.1 to 10.1.0.0/16. The default prefix length
// covers the given octets, or the classful network if that is longer.
func expandIPv4(text string, bits *string, has *bool) string {
	parts := strings.SplitN(text, ".", 4)
	first, err := strconv.Atoi(parts[0])
	if err != nil || len(parts) == 4 {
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

// FormatInet appends the text of an inet or cidr value. The prefix length is omitted for a single
// inet host.
func FormatInet(dst []byte, t schema.Type, b []byte) []byte {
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

// FormatMAC appends a MAC address as colon-separated hexadecimal bytes.
func FormatMAC(dst, b []byte) []byte {
	for i := range b {
		if i > 0 {
			dst = append(dst, ':')
		}
		dst = hex.AppendEncode(dst, b[i:i+1])
	}
	return dst
}
