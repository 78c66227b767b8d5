package fn

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/google/uuid"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// registerPinotBytes registers the conversions from and to BYTES.
func registerPinotBytes(r *registry) {
	for name, charset := range map[string]string{"utf8": "UTF-8", "ascii": "US-ASCII"} {
		r.pinotRow("to"+name+"(text) bytea", func(c *call, i int) error { return putEncoded(c, c.bytes(0, i), charset) })
		r.pinotRow("from"+name+"(bytea) text", func(c *call, i int) error { return putDecoded(c, c.bytes(0, i), charset) })
	}
	r.pinotRow("tobytes(text,text) bytea", func(c *call, i int) error { return putEncoded(c, c.bytes(0, i), strings.ToUpper(c.str(1, i))) })
	r.pinotRow("frombytes(bytea,text) text", func(c *call, i int) error { return putDecoded(c, c.bytes(0, i), strings.ToUpper(c.str(1, i))) })
	for _, sig := range []string{"tobase64(bytea) text", "base64encode(bytea) bytea"} {
		r.pinotRow(sig, func(c *call, i int) error {
			c.out.Data = base64.StdEncoding.AppendEncode(c.out.Data, c.bytes(0, i))
			return c.endRow()
		})
	}
	for _, sig := range []string{"frombase64(text) bytea", "base64decode(bytea) bytea"} {
		r.pinotRow(sig, func(c *call, i int) (err error) {
			if c.out.Data, err = base64.RawStdEncoding.AppendDecode(c.out.Data, bytes.TrimRight(c.bytes(0, i), "=")); err != nil {
				return sqlerr.New(sqlerr.InvalidText, "%.200q is not valid Base64", c.bytes(0, i))
			}
			return c.endRow()
		})
	}
	r.pinotRow("longtohexdecimal(int8) text", func(c *call, i int) error {
		c.out.Data = strconv.AppendUint(c.out.Data, uint64(c.Int64(0, i)), 16)
		return c.endRow()
	})
	r.pinotRow("hexdecimaltolong(text) int8", func(c *call, i int) error {
		x, err := strconv.ParseInt(strings.TrimPrefix(c.str(0, i), "0x"), 16, 64)
		if err != nil {
			return badValue(c.bytes(0, i), "LONG in hexadecimal")
		}
		return c.PutInt64(x)
	})
	r.pinotRow("bigdecimaltobytes(numeric) bytea", decimalToBytes)
	r.pinotRow("bytestobigdecimal(bytea) numeric", bytesToDecimal)
	registerPinotUUIDs(r)
}

// wellFormed replaces invalid UTF-8 and NUL bytes with U+FFFD.
func wellFormed(b []byte) []byte {
	if utf8.Valid(b) && bytes.IndexByte(b, 0) < 0 {
		return b
	}
	const other = string(utf8.RuneError)
	return bytes.ReplaceAll(bytes.ToValidUTF8(b, []byte(other)), []byte{0}, []byte(other))
}

// charsets holds Java's standard charsets other than UTF-8 and ASCII.
var charsets = map[string]encoding.Encoding{
	"ISO-8859-1": charmap.ISO8859_1, "UTF-16": unicode.UTF16(unicode.BigEndian, unicode.UseBOM),
	"UTF-16BE": unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM), "UTF-16LE": unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM),
}

// replaceUnencodable replaces every code point at or above limit with other.
func replaceUnencodable(b []byte, limit, other rune) []byte {
	return bytes.Map(func(r rune) rune {
		if r >= limit {
			return other
		}
		return r
	}, b)
}

func putEncoded(c *call, b []byte, charset string) error {
	switch charset {
	case "UTF-8", "UTF8":
		return c.putBytes(b)
	case "US-ASCII", "ASCII":
		return c.putBytes(replaceUnencodable(b, utf8.RuneSelf, '?'))
	case "ISO-8859-1":
		b = replaceUnencodable(b, 0x100, '?')
	}
	if charsets[charset] == nil {
		return sqlerr.Unsupported(fmt.Sprintf("charset %.50q", charset))
	}
	b, _ = charsets[charset].NewEncoder().Bytes(b) // all remaining characters are encodable
	return c.putBytes(b)
}

func putDecoded(c *call, b []byte, charset string) error {
	switch {
	case charset == "UTF-8" || charset == "UTF8":
	case charset == "US-ASCII" || charset == "ASCII":
		b, _ = charmap.ISO8859_1.NewDecoder().Bytes(b) // a character for each byte
		b = replaceUnencodable(b, utf8.RuneSelf, utf8.RuneError)
	case charsets[charset] != nil:
		b, _ = charsets[charset].NewDecoder().Bytes(b) // malformed input becomes U+FFFD
	default:
		return sqlerr.Unsupported(fmt.Sprintf("charset %.50q", charset))
	}
	return c.putBytes(wellFormed(b))
}

// decimalToBytes serializes a BIG_DECIMAL: a two-byte scale, then the two's complement coefficient,
// both big-endian.
func decimalToBytes(c *call, i int) error {
	n := c.Numeric(0, i)
	if n.IsSpecial() {
		return sqlerr.New(sqlerr.NumericOutOfRange, "%s is not a valid BIG_DECIMAL", n)
	}
	magnitude := n.Coef
	if n.Coef.Sign() < 0 {
		magnitude = new(big.Int).Not(n.Coef)
	}
	digits := magnitude.FillBytes(make([]byte, magnitude.BitLen()/8+1))
	for k := 0; k < len(digits) && n.Coef.Sign() < 0; k++ {
		digits[k] = ^digits[k]
	}
	c.out.Data = append(binary.BigEndian.AppendUint16(c.out.Data, uint16(n.Scale)), digits...)
	return c.endRow()
}

func bytesToDecimal(c *call, i int) error {
	b := c.bytes(0, i)
	if len(b) < 3 || len(b) > math.MaxInt16 {
		return sqlerr.New(sqlerr.InvalidParameter, "a value of %d bytes is not a valid BIG_DECIMAL", len(b))
	}
	n := column.Numeric{Coef: new(big.Int).SetBytes(b[2:]), Scale: int(int16(binary.BigEndian.Uint16(b)))}
	if b[2] >= 0x80 {
		n.Coef.Sub(n.Coef, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b[2:]))))
	}
	if n.Scale < 0 {
		n = column.Numeric{Coef: n.Coef.Mul(n.Coef, column.Pow10(-n.Scale))}
	}
	n, err := n.Checked()
	if err != nil {
		return sqlerr.New(sqlerr.NumericOutOfRange, "value overflows numeric format")
	}
	c.out.AppendNumeric(n)
	return nil
}

// uuidArg reads argument 0, which is a UUID, its 16 bytes or its text.
func uuidArg(c *call, i int) (uuid.UUID, bool) {
	b := c.bytes(0, i)
	if c.args[0].Type.IsText() {
		u, err := uuid.ParseBytes(b)
		return u, err == nil && len(b) == 36
	}
	u, err := uuid.FromBytes(b)
	return u, err == nil
}

func registerPinotUUIDs(r *registry) {
	of := func(f func(c *call, u uuid.UUID) error) rowFunc {
		return func(c *call, i int) error {
			u, ok := uuidArg(c, i)
			if !ok {
				return badValue(c.bytes(0, i), "UUID")
			}
			return f(c, u)
		}
	}
	raw := of(func(c *call, u uuid.UUID) error { return c.putBytes(u[:]) })
	for _, t := range []string{"text", "bytea", "uuid"} {
		r.pinotRow("touuid("+t+") uuid", raw, "bytestouuid")
		r.pinotRow("uuidtobytes("+t+") bytea", raw)
		r.pinotRow("uuidtostring("+t+") text", of(func(c *call, u uuid.UUID) error { return c.putStr(u.String()) }))
		r.pinotRow("uuidversion("+t+") int4", of(func(c *call, u uuid.UUID) error { return c.PutInt32(int32(u.Version())) }))
		r.pinotRow("uuidtimestamp("+t+") int8", of(uuidTimestamp))
		r.pinotRow("isuuid("+t+") bool", func(c *call, i int) error {
			_, ok := uuidArg(c, i)
			return c.putBool(ok)
		})
	}
	r.AddPinot("fromuuidbytes", r.pinot["uuidtostring"][1].Func)
	r.pinotRow("touuidbytes(text) bytea", func(c *call, i int) error {
		if u, ok := uuidArg(c, i); ok {
			return c.putBytes(u[:])
		}
		return c.PutNull()
	})
	r.AddPinot("uuidv4", r.MustFind("gen_random_uuid"))
	r.pinotRow("uuidv7() uuid volatile", func(c *call, _ int) error {
		u, err := uuid.NewV7()
		c.putBytes(u[:])
		return err
	})
}

// uuidTimestamp returns the ms since 1970 of a UUID of version 1, 6 or 7.
func uuidTimestamp(c *call, u uuid.UUID) error {
	const before1970 = 122_192_928_000_000_000 // 100 ns intervals since October 15, 1582
	front := binary.BigEndian.Uint64(u[:])
	switch u.Version() {
	case 1:
		return c.PutInt64((int64(front&0xfff<<48|front>>16&0xffff<<32|front>>32) - before1970) / 10_000)
	case 6:
		return c.PutInt64((int64(front>>16<<12|front&0xfff) - before1970) / 10_000)
	case 7:
		return c.PutInt64(int64(front >> 16))
	}
	return sqlerr.New(sqlerr.InvalidParameter, "a version %d UUID does not contain a timestamp", u.Version())
}
