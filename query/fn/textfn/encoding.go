package textfn

import (
	"crypto/sha256"
	"crypto/sha512"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/google/uuid"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// registerEncoding registers encoding conversions, digests, gen_random_uuid and unistr.
func registerEncoding(r *fn.Registry) {
	isUTF8 := func(name string) error {
		switch strings.ToUpper(strings.NewReplacer("-", "", "_", "").Replace(name)) {
		case "UTF8", "UNICODE", "SQLASCII":
			return nil
		}
		return sqlerr.Unsupported("encoding " + name)
	}
	r.Row("convert_to(text,name) bytea", func(c *fn.Call, i int) error {
		if err := isUTF8(c.Str(1, i)); err != nil {
			return err
		}
		return c.PutBytes(c.Bytes(0, i))
	})
	r.Row("convert_from(bytea,name) text", func(c *fn.Call, i int) error {
		if err := isUTF8(c.Str(1, i)); err != nil {
			return err
		}
		if err := pgtype.CheckText(c.Bytes(0, i)); err != nil {
			return err
		}
		return c.PutBytes(c.Bytes(0, i))
	})
	r.Row("sha224(bytea) bytea", func(c *fn.Call, i int) error { s := sha256.Sum224(c.Bytes(0, i)); return c.PutBytes(s[:]) })
	r.Row("sha384(bytea) bytea", func(c *fn.Call, i int) error { s := sha512.Sum384(c.Bytes(0, i)); return c.PutBytes(s[:]) })
	r.Row("sha512(bytea) bytea", func(c *fn.Call, i int) error { s := sha512.Sum512(c.Bytes(0, i)); return c.PutBytes(s[:]) })
	r.Row("gen_random_uuid() uuid volatile", func(c *fn.Call, i int) error { u := uuid.New(); return c.PutBytes(u[:]) })
	r.Alias("gen_random_uuid", "uuid_generate_v4")
	r.Row("unistr(text) text", func(c *fn.Call, i int) error {
		s, err := unistr(c.Str(0, i))
		if err != nil {
			return err
		}
		return c.PutStr(s)
	})
}

// unistr replaces \XXXX, \+XXXXXX, \uXXXX and \UXXXXXXXX by the characters they stand for.
func unistr(s string) (string, error) {
	var out strings.Builder
	for {
		before, after, found := strings.Cut(s, `\`)
		out.WriteString(before)
		if !found {
			return out.String(), nil
		}
		skip, digits := 0, 4
		switch {
		case strings.HasPrefix(after, `\`):
			out.WriteByte('\\')
			s = after[1:]
			continue
		case strings.HasPrefix(after, "+"):
			skip, digits = 1, 6
		case strings.HasPrefix(after, "u"):
			skip = 1
		case strings.HasPrefix(after, "U"):
			skip, digits = 1, 8
		}
		if len(after) < skip+digits {
			return "", errUnicodeEscape
		}
		n, err := strconv.ParseUint(after[skip:skip+digits], 16, 32)
		if err == nil && (n == 0 || n > utf8.MaxRune) {
			return "", sqlerr.New(sqlerr.InvalidParameter, "invalid Unicode code point: %04X", n)
		}
		if err != nil || !utf8.ValidRune(rune(n)) {
			return "", errUnicodeEscape
		}
		out.WriteRune(rune(n))
		s = after[skip+digits:]
	}
}

var errUnicodeEscape = sqlerr.New(sqlerr.SyntaxError, "invalid Unicode escape").
	WithHint(`Unicode escapes must be \XXXX, \+XXXXXX, \uXXXX, or \UXXXXXXXX.`)
