package textfn

import (
	"bytes"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/internal/substring"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// registerText registers the length, case, substring, padding and concatenation functions.
func registerText(r *fn.Registry) {
	chars := func(c *fn.Call, i int) error { return c.PutInt32(int32(pgtype.RuneCount(c.Bytes(0, i)))) }
	for _, name := range []string{"length", "char_length", "character_length"} {
		r.Row(name+"(text) int4", chars)
		r.Row(name+"(bpchar) int4", func(c *fn.Call, i int) error {
			return c.PutInt32(int32(pgtype.RuneCount(pgtype.TrimBlanks(c.Bytes(0, i)))))
		})
	}
	size := func(c *fn.Call, i int) error { return c.PutInt32(int32(len(c.Bytes(0, i)))) }
	r.Row("length(bytea) int4", size)
	r.Row("octet_length(text) int4", size)
	r.Row("octet_length(bpchar) int4", size)
	r.Row("octet_length(bytea) int4", size)
	r.Row("bit_length(text) int4", func(c *fn.Call, i int) error { return c.PutInt32(int32(8 * len(c.Bytes(0, i)))) })
	r.Row("lower(text) text", convertCase('A', unicode.ToLower))
	r.Row("upper(text) text", convertCase('a', unicode.ToUpper))
	r.Row("initcap(text) text", initcap)
	r.Row("reverse(text) text", reverse)
	for _, name := range []string{"substring", "substr"} {
		r.Row(name+"(text,int4) text", func(c *fn.Call, i int) error {
			return c.PutBytes(Substring(c.Bytes(0, i), int64(c.Int32(1, i)), 1<<40))
		})
		r.Row(name+"(text,int4,int4) text", substring3)
	}
	for _, name := range []string{"strpos", "position"} {
		r.Row(name+"(text,text) int4", strpos)
	}
	r.Row("left(text,int4) text", left)
	r.Row("right(text,int4) text", right)
	registerTrim(r)
	registerPad(r)
	registerConcat(r)
}

// PutMapped appends b with f applied to each character. It has a fast path for ASCII.
func PutMapped(c *fn.Call, b []byte, f func(rune) rune) error {
	dst := c.Out.Data
	for len(b) > 0 {
		if b[0] < utf8.RuneSelf {
			dst = append(dst, byte(f(rune(b[0]))))
			b = b[1:]
			continue
		}
		r, n := utf8.DecodeRune(b)
		if r == utf8.RuneError && n == 1 {
			dst = append(dst, b[0])
		} else {
			dst = utf8.AppendRune(dst, f(r))
		}
		b = b[n:]
	}
	c.Out.Data = dst
	return c.EndRow()
}

func initcap(c *fn.Call, i int) error {
	inWord := false
	return PutMapped(c, c.Bytes(0, i), func(r rune) rune {
		start := !inWord
		inWord = unicode.IsLetter(r) || unicode.IsDigit(r)
		if start && inWord {
			return unicode.ToUpper(r)
		}
		return unicode.ToLower(r)
	})
}

func reverse(c *fn.Call, i int) error {
	b := c.Bytes(0, i)
	for len(b) > 0 {
		_, n := utf8.DecodeLastRune(b)
		c.Out.Data = append(c.Out.Data, b[len(b)-n:]...)
		b = b[:len(b)-n]
	}
	return c.EndRow()
}

// Substring returns count characters of b from the 1-based position start, which may be less than
// 1.
func Substring(b []byte, start, count int64) []byte {
	end := start + count
	start = max(start, 1)
	if end <= start {
		return nil
	}
	b = b[pgtype.RunePrefix(b, int(min(start-1, int64(len(b))))):]
	return b[:pgtype.RunePrefix(b, int(min(end-start, int64(len(b)))))]
}

func substring3(c *fn.Call, i int) error {
	n := c.Int32(2, i)
	if n < 0 {
		return sqlerr.New("22011", "negative substring length not allowed")
	}
	return c.PutBytes(Substring(c.Bytes(0, i), int64(c.Int32(1, i)), int64(n)))
}

func strpos(c *fn.Call, i int) error {
	b := c.Bytes(0, i)
	k := substring.Index(b, c.Bytes(1, i))
	if k < 0 {
		return c.PutInt32(0)
	}
	return c.PutInt32(int32(pgtype.RuneCount(b[:k])) + 1)
}

func left(c *fn.Call, i int) error {
	b, n := c.Bytes(0, i), int(c.Int32(1, i))
	if n < 0 {
		n = max(pgtype.RuneCount(b)+n, 0)
	}
	return c.PutBytes(b[:pgtype.RunePrefix(b, n)])
}

func right(c *fn.Call, i int) error {
	b, n := c.Bytes(0, i), int(c.Int32(1, i))
	total := pgtype.RuneCount(b)
	skip := total - n
	if n < 0 {
		skip = min(-n, total)
	}
	return c.PutBytes(b[pgtype.RunePrefix(b, max(skip, 0)):])
}

// registerTrim registers btrim, ltrim and rtrim.
func registerTrim(r *fn.Registry) {
	for name, f := range map[string]func([]byte, string) []byte{
		"btrim": bytes.Trim, "trim": bytes.Trim, "ltrim": bytes.TrimLeft, "rtrim": bytes.TrimRight,
	} {
		r.Row(name+"(text) text", func(c *fn.Call, i int) error { return c.PutBytes(f(c.Bytes(0, i), " ")) })
		r.Row(name+"(text,text) text", func(c *fn.Call, i int) error {
			if c.ArgSize(1, i) <= maxScannedCutset {
				return c.PutBytes(f(c.Bytes(0, i), c.Str(1, i)))
			}
			return c.PutBytes(trimRunes(c.Bytes(0, i), c.Str(1, i), name != "rtrim", name != "ltrim"))
		})
	}
}

// maxScannedCutset is the largest cutset for which bytes.Trim is used. bytes.Trim scans the cutset
// for every character that it removes, which takes quadratic time.
const maxScannedCutset = 256

// trimRunes removes the characters of cutset from the ends of b in linear time.
func trimRunes(b []byte, cutset string, left, right bool) []byte {
	set := map[rune]bool{}
	for _, r := range cutset {
		set[r] = true
	}
	inSet := func(r rune) bool { return set[r] }
	if left {
		b = bytes.TrimLeftFunc(b, inSet)
	}
	if right {
		b = bytes.TrimRightFunc(b, inSet)
	}
	return b
}

func registerPad(r *fn.Registry) {
	for _, name := range []string{"lpad", "rpad"} {
		onLeft := name == "lpad"
		r.Row(name+"(text,int4) text", func(c *fn.Call, i int) error {
			return PutPadded(c, c.Bytes(0, i), int(c.Int32(1, i)), []byte(" "), onLeft)
		})
		r.Row(name+"(text,int4,text) text", func(c *fn.Call, i int) error {
			return PutPadded(c, c.Bytes(0, i), int(c.Int32(1, i)), c.Bytes(2, i), onLeft)
		})
	}
	r.Row("repeat(text,int4) text", repeat)
}

// PutPadded appends b, padded with fill or truncated to n characters.
func PutPadded(c *fn.Call, b []byte, n int, fill []byte, onLeft bool) error {
	n = max(n, 0)
	missing, unit := n-pgtype.RuneCount(b), pgtype.RuneCount(fill)
	if missing <= 0 || unit == 0 {
		return c.PutBytes(b[:pgtype.RunePrefix(b, n)])
	}
	if err := c.GrowOutput(len(b) + fn.MulSize(missing/unit+1, len(fill))); err != nil {
		return err
	}
	if !onLeft {
		c.Out.Data = append(c.Out.Data, b...)
	}
	for ; missing >= unit; missing -= unit {
		c.Out.Data = append(c.Out.Data, fill...)
	}
	c.Out.Data = append(c.Out.Data, fill[:pgtype.RunePrefix(fill, missing)]...)
	if onLeft {
		c.Out.Data = append(c.Out.Data, b...)
	}
	return c.EndRow()
}

func repeat(c *fn.Call, i int) error {
	b, n := c.Bytes(0, i), int(c.Int32(1, i))
	if n <= 0 || len(b) == 0 {
		return c.PutBytes(nil)
	}
	size := fn.MulSize(len(b), n)
	if err := c.GrowOutput(size); err != nil {
		return err
	}
	// Doubling the output takes O(log n) copies.
	from := len(c.Out.Data)
	end := from + size
	c.Out.Data = append(c.Out.Data, b...)
	for len(c.Out.Data) < end {
		c.Out.Data = append(c.Out.Data, c.Out.Data[from:min(end-len(c.Out.Data)+from, len(c.Out.Data))]...)
	}
	return c.EndRow()
}

// registerConcat registers || and the functions that print values of any type.
func registerConcat(r *fn.Registry) {
	for _, signature := range []string{"||(text,text) text", "||(bytea,bytea) bytea"} {
		vectorizeConcat(r.Row(signature, func(c *fn.Call, i int) error { return PutConcat(c, c.Bytes(0, i), c.Bytes(1, i)) }))
	}
	printed := func(c *fn.Call, i int) error {
		c.Out.Data = appendCast(c.Out.Data, c, 0, i)
		c.Out.Data = appendCast(c.Out.Data, c, 1, i)
		return c.EndRow()
	}
	r.Row("||(text,anynonarray) text stable", printed)
	r.Row("||(anynonarray,text) text stable", printed)
	r.Row("concat(any...) text stable null", func(c *fn.Call, i int) error {
		for k := range c.Args {
			AppendArgText(c, k, i)
		}
		return c.EndRow()
	})
	r.Row("concat_ws(text,any...) text stable null", concatWS)
}

// vectorizeConcat adds a fast path to f for batches of short strings in which most rows are selected.
func vectorizeConcat(f *fn.Func) {
	const maxBatchBytes = fn.WideBytes / 4
	rowwise := f.Eval
	f.Eval = func(ctx *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
		out.Reset(f.Ret)
		if (sel == nil || sel.Count() > n/2) && kernel.JoinStrings(out, args[0], args[1], n, maxBatchBytes) {
			return nil
		}
		return rowwise(ctx, args, n, sel, out)
	}
}

// PutConcat appends the concatenation of a and b as one value.
func PutConcat(c *fn.Call, a, b []byte) error {
	if err := c.GrowOutput(len(a) + len(b)); err != nil {
		return err
	}
	c.Out.Data = append(append(c.Out.Data, a...), b...)
	return c.EndRow()
}

// AppendArgText appends the text output of an argument to c.Out.Data without ending the row.
// Booleans are formatted as t or f.
func AppendArgText(c *fn.Call, k, i int) {
	c.Out.Data = textio.FormatText(c.Out.Data, c.Ctx, c.Args[k], i)
}

// appendCast appends an argument as CAST(x AS text) would format it. Unlike AppendArgText, it
// formats booleans as "true" and "false", and always includes the prefix length of an address.
func appendCast(dst []byte, c *fn.Call, k, i int) []byte {
	switch v := c.Args[k]; {
	case v.Kind() == schema.KindBool:
		return strconv.AppendBool(dst, c.Bool(k, i))
	case v.Type == schema.Type{ID: schema.TypeInet}:
		return textio.FormatInet(dst, schema.Type{ID: schema.TypeCIDR}, c.Bytes(k, i))
	}
	return textio.FormatText(dst, c.Ctx, c.Args[k], i)
}

func concatWS(c *fn.Call, i int) error {
	if c.IsNull(0, i) {
		return c.PutNull()
	}
	if err := c.GrowOutput(fn.MulSize(c.ArgSize(0, i), len(c.Args)) + c.TotalArgSize(i)); err != nil {
		return err
	}
	first := true
	for k := 1; k < len(c.Args); k++ {
		if c.IsNull(k, i) {
			continue
		}
		if !first {
			c.Out.Data = append(c.Out.Data, c.Bytes(0, i)...)
		}
		first = false
		AppendArgText(c, k, i)
	}
	return c.EndRow()
}

// registerTextTransforms registers the replacement, splitting, encoding and quoting functions.
func registerTextTransforms(r *fn.Registry) {
	r.Row("replace(text,text,text) text", func(c *fn.Call, i int) error {
		from := c.Bytes(1, i)
		if len(from) == 0 {
			return c.PutBytes(c.Bytes(0, i))
		}
		return PutReplaced(c, c.Bytes(0, i), from, c.Bytes(2, i))
	})
	r.Row("translate(text,text,text) text", translate)
	r.Row("split_part(text,text,int4) text", splitPart)
	r.Vec("starts_with(text,text) bool", startsWith)
	r.Alias("starts_with", "^@")
	r.Row("ascii(text) int4", ascii)
	r.Row("chr(int4) text", chr)
	r.Row("md5(text) text", md5Text)
	r.Row("md5(bytea) text", md5Text)
	r.Row("sha256(bytea) bytea", func(c *fn.Call, i int) error {
		s := sha256.Sum256(c.Bytes(0, i))
		return c.PutBytes(s[:])
	})
	r.Row("to_hex(int4) text", func(c *fn.Call, i int) error {
		return c.PutStr(strconv.FormatUint(uint64(uint32(c.Int32(0, i))), 16))
	})
	r.Row("to_hex(int8) text", func(c *fn.Call, i int) error { return c.PutStr(strconv.FormatUint(uint64(c.Int64(0, i)), 16)) })
	r.Row("encode(bytea,text) text", encode)
	r.Row("decode(text,text) bytea", decode)
	r.Row("quote_ident(text) text", func(c *fn.Call, i int) error { return c.PutStr(pgtype.QuoteIdent(c.Str(0, i))) })
	r.Row("quote_literal(text) text", func(c *fn.Call, i int) error { return c.PutStr(quoteLiteral(c.Str(0, i))) })
	r.Row("quote_literal(any) text stable", func(c *fn.Call, i int) error {
		return c.PutStr(quoteLiteral(string(appendCast(nil, c, 0, i))))
	})
	r.Row("quote_nullable(any) text stable null", func(c *fn.Call, i int) error {
		if c.IsNull(0, i) {
			return c.PutStr("NULL")
		}
		return c.PutStr(quoteLiteral(string(appendCast(nil, c, 0, i))))
	})
	r.Row("overlay(text,text,int4) text", func(c *fn.Call, i int) error {
		return overlay(c, i, int64(pgtype.RuneCount(c.Bytes(1, i))))
	})
	r.Row("overlay(text,text,int4,int4) text", func(c *fn.Call, i int) error { return overlay(c, i, int64(c.Int32(3, i))) })
}

// PutReplaced appends the result of replace(b, from, to).
func PutReplaced(c *fn.Call, b, from, to []byte) error {
	n := substring.Count(b, from)
	if err := c.GrowOutput(len(b) - n*len(from) + fn.MulSize(n, len(to))); err != nil {
		return err
	}
	for ; n > 0; n-- {
		k := substring.Index(b, from)
		c.Out.Data = append(append(c.Out.Data, b[:k]...), to...)
		b = b[k+len(from):]
	}
	c.Out.Data = append(c.Out.Data, b...)
	return c.EndRow()
}

// dropped marks the characters that translate deletes.
const dropped = rune(-1)

func translate(c *fn.Call, i int) error {
	table, err := fn.Memoize(c, func() (map[rune]rune, error) {
		if err := c.Reserve(16 * (c.ArgSize(1, i) + c.ArgSize(2, i))); err != nil {
			return nil, err
		}
		return translation(c.Str(1, i), []rune(c.Str(2, i))), nil
	}, 1, 2)
	if err != nil {
		return err
	}
	text := c.Bytes(0, i)
	if err := c.GrowOutput(fn.MulSize(len(text), utf8.UTFMax)); err != nil {
		return err
	}
	for len(text) > 0 {
		r, n := utf8.DecodeRune(text)
		to, ok := table[r]
		switch {
		case !ok:
			c.Out.Data = append(c.Out.Data, text[:n]...)
		case to != dropped:
			c.Out.Data = utf8.AppendRune(c.Out.Data, to)
		}
		text = text[n:]
	}
	return c.EndRow()
}

// translation returns the character mapping of translate(s, from, to). If a source character is
// listed twice, its first mapping wins.
func translation(from string, to []rune) map[rune]rune {
	out := map[rune]rune{}
	k := 0
	for _, r := range from {
		if _, known := out[r]; !known {
			out[r] = dropped
			if k < len(to) {
				out[r] = to[k]
			}
		}
		k++
	}
	return out
}

func splitPart(c *fn.Call, i int) error {
	s, sep, n := c.Bytes(0, i), c.Bytes(1, i), int(c.Int32(2, i))
	if n == 0 {
		return sqlerr.New(sqlerr.InvalidParameter, "field position must not be zero")
	}
	if len(sep) == 0 {
		if n == 1 || n == -1 {
			return c.PutBytes(s)
		}
		return c.PutBytes(nil)
	}
	if n < 0 {
		n = substring.Count(s, sep) + 2 + n
		if n < 1 {
			return c.PutBytes(nil)
		}
	}
	for ; n > 1; n-- {
		k := substring.Index(s, sep)
		if k < 0 {
			return c.PutBytes(nil)
		}
		s = s[k+len(sep):]
	}
	if k := substring.Index(s, sep); k >= 0 {
		s = s[:k]
	}
	return c.PutBytes(s)
}

func ascii(c *fn.Call, i int) error {
	b := c.Bytes(0, i)
	if len(b) == 0 {
		return c.PutInt32(0)
	}
	r, _ := utf8.DecodeRune(b)
	return c.PutInt32(r)
}

func chr(c *fn.Call, i int) error {
	x := c.Int32(0, i)
	switch {
	case x == 0:
		return sqlerr.New("54000", "null character not permitted")
	case x < 0 || x > unicode.MaxRune || !utf8.ValidRune(x):
		return sqlerr.New("54000", "requested character not valid for encoding: %d", x)
	}
	return c.PutStr(string(x))
}

func md5Text(c *fn.Call, i int) error {
	sum := md5.Sum(c.Bytes(0, i))
	c.Out.Data = hex.AppendEncode(c.Out.Data, sum[:])
	return c.EndRow()
}

func encode(c *fn.Call, i int) error {
	b := c.Bytes(0, i)
	switch strings.ToLower(c.Str(1, i)) {
	case "hex":
		c.Out.Data = hex.AppendEncode(c.Out.Data, b)
		return c.EndRow()
	case "base64":
		text := base64.StdEncoding.EncodeToString(b)
		for len(text) > 76 {
			c.Out.Data = append(append(c.Out.Data, text[:76]...), '\n')
			text = text[76:]
		}
		c.Out.Data = append(c.Out.Data, text...)
		return c.EndRow()
	case "escape":
		return encodeEscape(c, b)
	}
	return sqlerr.New(sqlerr.InvalidParameter, "unrecognized encoding: %q", c.Str(1, i))
}

func encodeEscape(c *fn.Call, b []byte) error {
	for _, x := range b {
		switch {
		case x == '\\':
			c.Out.Data = append(c.Out.Data, '\\', '\\')
		case x == 0 || x >= 0x80:
			c.Out.Data = append(c.Out.Data, '\\', '0'+x>>6, '0'+x>>3&7, '0'+x&7)
		default:
			c.Out.Data = append(c.Out.Data, x)
		}
	}
	return c.EndRow()
}

func decode(c *fn.Call, i int) error {
	var out []byte
	var err error
	switch strings.ToLower(c.Str(1, i)) {
	case "hex":
		out, err = hex.AppendDecode(nil, withoutSpace(c.Bytes(0, i)))
	case "base64":
		out, err = base64.StdEncoding.AppendDecode(nil, withoutSpace(c.Bytes(0, i)))
	case "escape":
		out, err = textio.ParseEscapedBytea(c.Bytes(0, i))
	default:
		return sqlerr.New(sqlerr.InvalidParameter, "unrecognized encoding: %q", c.Str(1, i))
	}
	if err != nil {
		return sqlerr.New(sqlerr.InvalidParameter, "invalid %s data: %w", c.Str(1, i), err)
	}
	return c.PutBytes(out)
}

func withoutSpace(text []byte) []byte {
	out := make([]byte, 0, len(text))
	for word := range bytes.FieldsSeq(text) {
		out = append(out, word...)
	}
	return out
}

func overlay(c *fn.Call, i int, n int64) error {
	b, start := c.Bytes(0, i), int64(c.Int32(2, i))
	if start <= 0 {
		return sqlerr.New("22011", "negative substring length not allowed")
	}
	c.Out.Data = append(c.Out.Data, Substring(b, 1, start-1)...)
	c.Out.Data = append(c.Out.Data, c.Bytes(1, i)...)
	c.Out.Data = append(c.Out.Data, Substring(b, start+n, 1<<40)...)
	return c.EndRow()
}

func quoteLiteral(s string) string {
	q := sqlquote.Literal(s)
	if strings.Contains(s, `\`) {
		return "E" + strings.ReplaceAll(q, `\`, `\\`)
	}
	return q
}

// startsWith counts as leakproof under row policies, so unlike a row function it must not reserve memory.
func startsWith(_ *fn.Context, args []*column.Vector, n int, _ column.Bitmap, out *column.Vector) error {
	out.Reset(schema.Bool)
	out.Resize(n)
	text, prefix := args[0], args[1]
	for i := range n {
		out.Bools[i] = bytes.HasPrefix(text.Bytes(i*fn.Stride(text)), prefix.Bytes(i*fn.Stride(prefix)))
	}
	return nil
}
