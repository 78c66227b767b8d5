package pinotfn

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
	"github.com/alluviumdb/alluvium/query/fn"
)

// registerPinotBytes registers the conversions from and to BYTES.
func registerPinotBytes(r *fn.Registry) {
	for name, charset := range map[string]string{"utf8": "UTF-8", "ascii": "US-ASCII"} {
		r.PinotRow("to"+name+"(text) bytea", func(c *fn.Call, i int) error { return putEncoded(c, c.Bytes(0, i), charset) })
		r.PinotRow("from"+name+"(bytea) text", func(c *fn.Call, i int) error { return putDecoded(c, c.Bytes(0, i), charset) })
	}
	r.PinotRow("tobytes(text,text) bytea", func(c *fn.Call, i int) error { return putEncoded(c, c.Bytes(0, i), strings.ToUpper(c.Str(1, i))) })
	r.PinotRow("frombytes(bytea,text) text", func(c *fn.Call, i int) error { return putDecoded(c, c.Bytes(0, i), strings.ToUpper(c.Str(1, i))) })
	for _, sig := range []string{"tobase64(bytea) text", "base64encode(bytea) bytea"} {
		r.PinotRow(sig, func(c *fn.Call, i int) error {
			c.Out.Data = base64.StdEncoding.AppendEncode(c.Out.Data, c.Bytes(0, i))
			return c.EndRow()
		})
	}
	for _, sig := range []string{"frombase64(text) bytea", "base64decode(bytea) bytea"} {
		r.PinotRow(sig, func(c *fn.Call, i int) (err error) {
			if c.Out.Data, err = base64.RawStdEncoding.AppendDecode(c.Out.Data, bytes.TrimRight(c.Bytes(0, i), "=")); err != nil {
				return sqlerr.New(sqlerr.InvalidText, "%.200q is not valid Base64", c.Bytes(0, i))
			}
			return c.EndRow()
		})
	}
	r.PinotRow("longtohexdecimal(int8) text", func(c *fn.Call, i int) error {
		c.Out.Data = strconv.AppendUint(c.Out.Data, uint64(c.Int64(0, i)), 16)
		return c.EndRow()
	})
	r.PinotRow("hexdecimaltolong(text) int8", func(c *fn.Call, i int) error {
		x, err := strconv.ParseInt(strings.TrimPrefix(c.Str(0, i), "0x"), 16, 64)
		if err != nil {
			return badValue(c.Bytes(0, i), "LONG in hexadecimal")
		}
		return c.PutInt64(x)
	})
	r.PinotRow("bigdecimaltobytes(numeric) bytea", decimalToBytes)
	r.PinotRow("bytestobigdecimal(bytea) numeric", bytesToDecimal)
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

// replaceUnencodable replaces every code point at or above limit with the given substitute.
func replaceUnencodable(b []byte, limit, other rune) []byte {
	return bytes.Map(func(r rune) rune {
		if r >= limit {
			return other
		}
		return r
	}, b)
}

func putEncoded(c *fn.Call, b []byte, charset string) error {
	switch charset {
	case "UTF-8", "UTF8":
		return c.PutBytes(b)
	case "US-ASCII", "ASCII":
		return c.PutBytes(replaceUnencodable(b, utf8.RuneSelf, '?'))
	case "ISO-8859-1":
		b = replaceUnencodable(b, 0x100, '?')
	}
	if charsets[charset] == nil {
		return sqlerr.Unsupported(fmt.Sprintf("charset %.50q", charset))
	}
	b, _ = charsets[charset].NewEncoder().Bytes(b) // all remaining characters are encodable
	return c.PutBytes(b)
}

func putDecoded(c *fn.Call, b []byte, charset string) error {
	switch {
	case charset == "UTF-8" || charset == "UTF8":
	case charset == "US-ASCII" || charset == "ASCII":
		b, _ = charmap.ISO8859_1.NewDecoder().Bytes(b) // every byte is a valid character
		b = replaceUnencodable(b, utf8.RuneSelf, utf8.RuneError)
	case charsets[charset] != nil:
		b, _ = charsets[charset].NewDecoder().Bytes(b) // malformed input becomes U+FFFD
	default:
		return sqlerr.Unsupported(fmt.Sprintf("charset %.50q", charset))
	}
	return c.PutBytes(wellFormed(b))
}

// decimalToBytes serializes a BIG_DECIMAL: a two-byte scale, then the two's complement coefficient,
// both big-endian.
func decimalToBytes(c *fn.Call, i int) error {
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
	c.Out.Data = append(binary.BigEndian.AppendUint16(c.Out.Data, uint16(n.Scale)), digits...)
	return c.EndRow()
}

func bytesToDecimal(c *fn.Call, i int) error {
	b := c.Bytes(0, i)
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
	c.Out.AppendNumeric(n)
	return nil
}

// uuidArg reads argument 0, which is a UUID, its 16 bytes or its text.
func uuidArg(c *fn.Call, i int) (uuid.UUID, bool) {
	b := c.Bytes(0, i)
	if c.Args[0].Type.IsText() {
		u, err := uuid.ParseBytes(b)
		return u, err == nil && len(b) == 36
	}
	u, err := uuid.FromBytes(b)
	return u, err == nil
}

func registerPinotUUIDs(r *fn.Registry) {
	of := func(f func(c *fn.Call, u uuid.UUID) error) fn.RowFunc {
		return func(c *fn.Call, i int) error {
			u, ok := uuidArg(c, i)
			if !ok {
				return badValue(c.Bytes(0, i), "UUID")
			}
			return f(c, u)
		}
	}
	raw := of(func(c *fn.Call, u uuid.UUID) error { return c.PutBytes(u[:]) })
	for _, t := range []string{"text", "bytea", "uuid"} {
		r.PinotRow("touuid("+t+") uuid", raw, "bytestouuid")
		r.PinotRow("uuidtobytes("+t+") bytea", raw)
		r.PinotRow("uuidtostring("+t+") text", of(func(c *fn.Call, u uuid.UUID) error { return c.PutStr(u.String()) }))
		r.PinotRow("uuidversion("+t+") int4", of(func(c *fn.Call, u uuid.UUID) error { return c.PutInt32(int32(u.Version())) }))
		r.PinotRow("uuidtimestamp("+t+") int8", of(uuidTimestamp))
		r.PinotRow("isuuid("+t+") bool", func(c *fn.Call, i int) error {
			_, ok := uuidArg(c, i)
			return c.PutBool(ok)
		})
	}
	r.AddPinot("fromuuidbytes", r.Pinot["uuidtostring"][1].Func)
	r.PinotRow("touuidbytes(text) bytea", func(c *fn.Call, i int) error {
		if u, ok := uuidArg(c, i); ok {
			return c.PutBytes(u[:])
		}
		return c.PutNull()
	})
	r.AddPinot("uuidv4", r.MustFind("gen_random_uuid"))
	r.PinotRow("uuidv7() uuid volatile", func(c *fn.Call, _ int) error {
		u, err := uuid.NewV7()
		c.PutBytes(u[:])
		return err
	})
}

// uuidTimestamp returns the ms since 1970 of a UUID of version 1, 6 or 7.
func uuidTimestamp(c *fn.Call, u uuid.UUID) error {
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
