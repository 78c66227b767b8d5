package pinotfn

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textfn"
	"github.com/alluviumdb/alluvium/query/internal/substring"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// registerPinotText registers Pinot's string functions. Positions are 0-based except in standard
// SQL functions. They count code points, whereas Java counts UTF-16 code units.
func registerPinotText(r *fn.Registry) {
	registerPinotSubstrings(r)
	registerPinotSearch(r)
	registerPinotSplit(r)
	registerPinotSimilarity(r)
	registerPinotRegexp(r)
	r.PinotRow("concat(text,text) text", func(c *fn.Call, i int) error { return textfn.PutConcat(c, c.Bytes(0, i), c.Bytes(1, i)) })
	r.PinotRow("concat(text,text,text) text", func(c *fn.Call, i int) error {
		c.Out.Data = append(c.Out.Data, c.Bytes(0, i)...)
		return textfn.PutConcat(c, c.Bytes(2, i), c.Bytes(1, i))
	})
	r.PinotRow("remove(text,text) text", func(c *fn.Call, i int) error { return textfn.PutReplaced(c, c.Bytes(0, i), c.Bytes(1, i), nil) })
	r.PinotRow("space(int4) text", func(c *fn.Call, i int) error { return putRepeated(c, []byte(" "), nil, int(c.Int32(0, i))) })
	r.AddPinot("repeat", r.MustFind("repeat", schema.Text, schema.Int32))
	r.PinotRow("repeat(text,text,int4) text", func(c *fn.Call, i int) error {
		return putRepeated(c, c.Bytes(0, i), c.Bytes(1, i), int(c.Int32(2, i)))
	})
	r.PinotRow("initcap(text) text", func(c *fn.Call, i int) error {
		begins := true
		return textfn.PutMapped(c, c.Bytes(0, i), func(r rune) rune {
			change := unicode.ToLower
			if begins {
				change = unicode.ToUpper
			}
			begins = unicode.IsSpace(r)
			return change(r)
		})
	})
	r.PinotRow("isvalidascii(text) bool", func(c *fn.Call, i int) error {
		return c.PutBool(!slices.ContainsFunc(c.Bytes(0, i), func(b byte) bool { return b >= utf8.RuneSelf }))
	})
}

func putRepeated(c *fn.Call, b, between []byte, n int) error {
	if err := c.GrowOutput(fn.MulSize(len(b)+len(between), max(n, 0))); err != nil {
		return err
	}
	for k := 0; k < n && len(b)+len(between) > 0; k++ {
		if k > 0 {
			c.Out.Data = append(c.Out.Data, between...)
		}
		c.Out.Data = append(c.Out.Data, b...)
	}
	return c.EndRow()
}

// registerSubstring registers a function that returns a substring of its first argument.
func registerSubstring(r *fn.Registry, sig string, part func(c *fn.Call, i int, b []byte) []byte, others ...string) {
	def := r.PinotRow(sig, func(c *fn.Call, i int) error { return c.PutBytes(part(c, i, c.Bytes(0, i))) }, others...)
	byRow := def.Eval
	// A substring cannot fail or outgrow its input, so the fast path needs no per-row checks.
	def.Eval = func(ctx *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
		if !onlyVaries(args, 0) || sel != nil || fn.SizeCheckInterval(args) == 1 {
			return byRow(ctx, args, n, sel, out)
		}
		out.Reset(def.Ret)
		c, v := &fn.Call{Ctx: ctx, Args: args}, args[0]
		for i := range n {
			out.Data = append(out.Data, part(c, 0, v.Data[v.Offsets[i]:v.Offsets[i+1]])...)
			out.Offsets = append(out.Offsets, uint32(len(out.Data)))
		}
		out.N = n
		return nil
	}
}

// charRange returns characters [from, to). Negative positions count from the end.
func charRange(b []byte, from, to int64) []byte {
	if from < 0 || to < 0 {
		n := int64(pgtype.RuneCount(b))
		if from < 0 {
			from = max(from+n, 0)
		}
		if to < 0 {
			to += n
		}
	}
	return textfn.Substring(b, from+1, max(to-from, 0))
}

const toTheEnd = 1 << 40

func registerPinotSubstrings(r *fn.Registry) {
	arg := func(c *fn.Call, k, i int) int64 { return int64(c.Int32(k, i)) }
	registerSubstring(r, "substr(text,int4) text", func(c *fn.Call, i int, b []byte) []byte { return charRange(b, arg(c, 1, i), toTheEnd) })
	registerSubstring(r, "substr(text,int4,int4) text", func(c *fn.Call, i int, b []byte) []byte {
		if arg(c, 2, i) == -1 {
			return charRange(b, arg(c, 1, i), toTheEnd)
		}
		return charRange(b, arg(c, 1, i), arg(c, 2, i))
	})
	registerSubstring(r, "substring(text,int4) text", func(c *fn.Call, i int, b []byte) []byte { return charRange(b, arg(c, 1, i)-1, toTheEnd) })
	registerSubstring(r, "substring(text,int4,int4) text", func(c *fn.Call, i int, b []byte) []byte {
		return charRange(b, arg(c, 1, i)-1, arg(c, 1, i)-1+arg(c, 2, i))
	})
	registerSubstring(r, "leftsubstr(text,int4) text", func(c *fn.Call, i int, b []byte) []byte { return charRange(b, 0, max(arg(c, 1, i), 0)) }, "left")
	registerSubstring(r, "rightsubstr(text,int4) text", func(c *fn.Call, i int, b []byte) []byte {
		if arg(c, 1, i) <= 0 {
			return nil
		}
		return charRange(b, -arg(c, 1, i), toTheEnd)
	}, "right")
	registerSubstring(r, "firstline(text) text", func(_ *fn.Call, _ int, b []byte) []byte {
		if end := bytes.IndexAny(b, "\r\n"); end >= 0 {
			return b[:end]
		}
		return b
	})
	r.PinotRow("substringindex(text,text,int4) text", func(c *fn.Call, i int) error {
		b, sep, n := c.Bytes(0, i), c.Bytes(1, i), int(c.Int32(2, i))
		switch at, err := nthIndex(c, b, sep, n); {
		case err != nil:
			return err
		case n == 0 || len(sep) == 0:
			b = nil
		case at >= 0 && n > 0:
			b = b[:at]
		case at >= 0:
			b = b[at+len(sep):]
		}
		return c.PutBytes(b)
	})
	// TRIM also removes control characters. LTRIM and RTRIM remove only white space.
	registerSubstring(r, "btrim(text) text", func(_ *fn.Call, _ int, b []byte) []byte {
		return bytes.TrimFunc(b, func(r rune) bool { return r <= ' ' })
	}, "trim")
	registerSubstring(r, "ltrim(text) text", func(_ *fn.Call, _ int, b []byte) []byte { return bytes.TrimLeft(b, " \t\n\v\f\r") })
	registerSubstring(r, "rtrim(text) text", func(_ *fn.Call, _ int, b []byte) []byte { return bytes.TrimRight(b, " \t\n\v\f\r") })
	// Unlike PostgreSQL's, Pinot's LPAD and RPAD never truncate a string that is too long.
	for _, name := range []string{"lpad", "rpad"} {
		r.PinotRow(name+"(text,int4,text) text", func(c *fn.Call, i int) error {
			b, fill := c.Bytes(0, i), c.Bytes(2, i)
			if len(fill) == 0 {
				fill = []byte(" ")
			}
			return textfn.PutPadded(c, b, max(int(c.Int32(1, i)), pgtype.RuneCount(b)), fill, name == "lpad")
		})
	}
}

// nthIndex returns the offset of the nth occurrence of part, or -1 if there is none. A negative n
// counts from the end.
func nthIndex(c *fn.Call, b, part []byte, n int) (int, error) {
	at := -1
	if len(part) == 0 && n > 0 {
		return 0, nil
	}
	for k := 0; k < n; k++ {
		next := substring.Index(b[at+1:], part)
		if err := c.CountSteps(len(part)); next < 0 || err != nil {
			return -1, err
		}
		at += next + 1
	}
	for k, end := 0, len(b); k > n; k-- {
		if err := c.CountSteps(len(part)); end < 0 || err != nil {
			return -1, err
		}
		if at = substring.LastIndex(b[:end], part); at < 0 {
			return -1, nil
		}
		end = at + len(part) - 1
	}
	return at, nil
}

func registerPinotSearch(r *fn.Registry) {
	putPosition := func(c *fn.Call, i, at int) error {
		if at > 0 {
			at = pgtype.RuneCount(c.Bytes(0, i)[:at])
		}
		return c.PutInt32(int32(at))
	}
	position := func(sig string, find func(c *fn.Call, i int, b, part []byte) int) {
		r.PinotRow(sig, func(c *fn.Call, i int) error { return putPosition(c, i, find(c, i, c.Bytes(0, i), c.Bytes(1, i))) })
	}
	position("strpos(text,text) int4", func(_ *fn.Call, _ int, b, part []byte) int { return substring.Index(b, part) })
	r.PinotRow("strpos(text,text,int4) int4", func(c *fn.Call, i int) error {
		at, err := nthIndex(c, c.Bytes(0, i), c.Bytes(1, i), max(int(c.Int32(2, i)), 0))
		return cmp.Or(err, putPosition(c, i, at))
	})
	position("strrpos(text,text) int4", func(_ *fn.Call, _ int, b, part []byte) int { return substring.LastIndex(b, part) })
	position("strrpos(text,text,int4) int4", func(c *fn.Call, i int, b, part []byte) int { // the last match that starts at or before a position
		if c.Int32(2, i) < 0 {
			return -1
		}
		return substring.LastIndex(b[:min(len(charRange(b, 0, int64(c.Int32(2, i))))+len(part), len(b))], part)
	})
	for name, test := range map[string]func(b, part []byte) bool{
		"endswith": bytes.HasSuffix, "contains": substring.Contains,
		"startswithcaseinsensitive": func(b, part []byte) bool {
			return bytes.EqualFold(charRange(b, 0, int64(pgtype.RuneCount(part))), part)
		},
		"endswithcaseinsensitive": func(b, part []byte) bool {
			return len(part) == 0 || bytes.EqualFold(charRange(b, -int64(pgtype.RuneCount(part)), toTheEnd), part)
		},
	} {
		r.PinotRow(name+"(text,text) bool", func(c *fn.Call, i int) error { return c.PutBool(test(c.Bytes(0, i), c.Bytes(1, i))) })
	}
}

// eachSplit calls f for each field until f returns false. An empty separator means white space.
// Adjacent separators count as one, and leading ones are ignored. If limit > 0, field number limit
// is the rest of the string.
func eachSplit(b, sep []byte, limit int, f func(field []byte) bool) {
	for n := 1; len(b) > 0; n++ {
		at, width := 0, 0
		for {
			if len(sep) > 0 {
				at, width = substring.Index(b, sep), len(sep)
			} else {
				at, width = bytes.IndexAny(b, " \t\n\v\f\r"), 1
			}
			if at != 0 {
				break
			}
			b = b[width:]
		}
		if len(b) == 0 && len(sep) == 0 {
			return
		}
		if at < 0 || n == limit {
			f(b)
			return
		}
		if !f(b[:at]) {
			return
		}
		b = b[at:]
	}
}

func registerPinotSplit(r *fn.Registry) {
	for _, sig := range optionalSignatures("split", "text,text", "text[]", "int4") {
		r.PinotRow(sig, func(c *fn.Call, i int) error {
			limit := 0
			if len(c.Args) > 2 {
				limit = int(c.Int32(2, i))
			}
			eachSplit(c.Bytes(0, i), c.Bytes(1, i), limit, func(field []byte) bool {
				c.Out.Elems.AppendBytes(field)
				return true
			})
			return c.EndList()
		}, "stringtoarray")
	}
	for _, sig := range optionalSignatures("splitpart", "text,text,int4", "text", "int4") {
		registerSubstring(r, sig, pinotSplitPart)
	}
	for name, atEnd := range map[string]bool{"prefixes": false, "suffixes": true} {
		r.PinotRow(name+"(text,int4) text[]", affixes(atEnd))
		r.PinotRow(name+"with"+strings.TrimSuffix(name, "es")+"(text,int4,text) text[]", affixes(atEnd))
	}
	for _, sig := range optionalSignatures("uniquengrams", "text,int4", "text[]", "int4") {
		r.PinotRow(sig, ngrams, "generateuniquengrams")
	}
	for _, sig := range optionalSignatures("uniquengramsmv", "text[],int4", "text[]", "int4") {
		r.PinotRow(sig, ngrams, "generateuniquengramsmv")
	}
}

var nullWord = []byte("null")

// pinotSplitPart implements SPLITPART(text, separator [, limit], position).
func pinotSplitPart(c *fn.Call, i int, b []byte) []byte {
	sep, n, limit := c.Bytes(1, i), int(c.Int32(len(c.Args)-1, i)), 0
	if len(c.Args) > 3 {
		limit = int(c.Int32(2, i))
	}
	if len(sep) == 1 && n >= 0 && limit == 0 {
		if field := nthField(b, sep[0], n); field != nil {
			return field
		}
	}
	if n < 0 {
		eachSplit(b, sep, limit, func([]byte) bool { n++; return true })
	}
	found := nullWord
	eachSplit(b, sep, limit, func(field []byte) bool {
		if n == 0 {
			found = field
		}
		n--
		return n >= 0
	})
	return found
}

// nthField is the fast path of eachSplit for a one-byte separator. It returns nil for an empty or
// missing field.
func nthField(b []byte, sep byte, n int) []byte {
	for ; len(b) > 0; b = b[1:] {
		if b[0] == sep {
			continue
		}
		end := bytes.IndexByte(b, sep)
		if end < 0 {
			end = len(b)
		}
		if n == 0 {
			return b[:end]
		}
		n, b = n-1, b[min(end, len(b)-1):]
	}
	return nil
}

// affixes returns a row function that lists the prefixes of a string, or its suffixes if atEnd is
// set, up to a maximum length. An optional third argument is prepended to each prefix or appended
// to each suffix.
func affixes(atEnd bool) fn.RowFunc {
	return func(c *fn.Call, i int) error {
		b, size := c.Bytes(0, i), 0
		var mark, buf []byte
		if len(c.Args) > 2 {
			mark = c.Bytes(2, i)
		}
		for n := c.Int32(1, i); n > 0 && size < len(b); n-- {
			if atEnd {
				_, width := utf8.DecodeLastRune(b[:len(b)-size])
				size += width
				buf = append(append(buf[:0], b[len(b)-size:]...), mark...)
			} else {
				_, width := utf8.DecodeRune(b[size:])
				size += width
				buf = append(append(buf[:0], mark...), b[:size]...)
			}
			c.Out.Elems.AppendBytes(buf)
			if err := trackListGrowth(c); err != nil {
				return err
			}
		}
		return c.EndList()
	}
}

// ngrams returns the distinct n-grams of one or more strings, shortest first for each string.
func ngrams(c *fn.Call, i int) error {
	texts := c.Args[0].Slice(i, i+1)
	if texts.Type.List {
		texts = c.List(0, i)
	}
	seen := map[string]bool{}
	for k := range texts.N {
		b := texts.Bytes(k)
		for n := max(int(c.Int32(1, i)), 1); n <= min(int(c.Int32(len(c.Args)-1, i)), pgtype.RuneCount(b)); n++ {
			for from, to := 0, pgtype.RunePrefix(b, n); ; from, to = from+pgtype.RunePrefix(b[from:], 1), to+pgtype.RunePrefix(b[to:], 1) {
				if !seen[string(b[from:to])] {
					seen[string(b[from:to])] = true
					c.Out.Elems.AppendBytes(b[from:to])
				}
				if err := cmp.Or(trackListGrowth(c), c.CountSteps(n)); err != nil {
					return err
				}
				if to == len(b) {
					break
				}
			}
			if err := c.Ctx.Canceled(); err != nil {
				return err
			}
		}
	}
	return c.EndList()
}

func registerPinotSimilarity(r *fn.Registry) {
	r.PinotRow("strcmp(text,text) int4", func(c *fn.Call, i int) error {
		a, b := c.Bytes(0, i), c.Bytes(1, i)
		for len(a) > 0 && len(b) > 0 {
			x, width := utf8.DecodeRune(a)
			y, other := utf8.DecodeRune(b)
			if x != y {
				return c.PutInt32(x - y)
			}
			a, b = a[width:], b[other:]
		}
		return c.PutInt32(int32(pgtype.RuneCount(a) - pgtype.RuneCount(b)))
	})
	r.PinotRow("hammingdistance(text,text) int4", func(c *fn.Call, i int) error {
		return c.PutInt32(hammingDistance(bytes.Runes(c.Bytes(0, i)), bytes.Runes(c.Bytes(1, i))))
	})
	r.PinotRow("levenshteindistance(text,text) int4", levenshtein)
	r.PinotRow("soundex(text) text", func(c *fn.Call, i int) error { return c.PutBytes(soundex(c.Bytes(0, i))) })
	r.PinotRow("difference(text,text) int4", func(c *fn.Call, i int) error {
		return c.PutInt32(4 - hammingDistance(soundex(c.Bytes(0, i)), soundex(c.Bytes(1, i))))
	})
}

// hammingDistance returns the Hamming distance, or -1 if the lengths differ.
func hammingDistance[T comparable](a, b []T) (n int32) {
	if len(a) != len(b) {
		return -1
	}
	for k := range a {
		if a[k] != b[k] {
			n++
		}
	}
	return n
}

// maxEditCells limits the size of the dynamic programming matrix of one Levenshtein distance, i.e.
// the product of the two string lengths.
const maxEditCells = 1 << 26

func levenshtein(c *fn.Call, i int) error {
	a, b := c.Bytes(0, i), bytes.Runes(c.Bytes(1, i))
	if fn.MulSize(len(a), len(b)) > maxEditCells {
		return sqlerr.New("54000", "the strings are too long for levenshteinDistance")
	}
	if len(b) > len(a) && len(b) > fn.SmallBytes {
		// Swap the strings, because memory use is proportional to len(b).
		a, b = c.Bytes(1, i), bytes.Runes(a)
	}
	row := c.ScratchInts(len(b) + 1)
	for k := range row {
		row[k] = k
	}
	for _, x := range string(a) {
		if err := c.CountSteps(len(b)); err != nil {
			return err
		}
		diagonal := row[0]
		row[0]++
		for k, y := range b {
			diagonal, row[k+1] = row[k+1], min(row[k]+1, row[k+1]+1, diagonal+int(boolByte(x != y)))
		}
	}
	return c.PutInt32(int32(row[len(b)]))
}

// soundex returns the American Soundex code: the first letter and three digits.
func soundex(b []byte) []byte {
	// The Soundex digit of each letter from A to Z. Vowels are 0. H and W are '-', because unlike
	// vowels they do not separate two equal digits.
	const digits = "0123012-02245501262301-202"
	code, last := make([]byte, 0, 4), byte(0)
	for _, c := range b {
		if c &^= 0x20; c < 'A' || c > 'Z' || len(code) == 4 {
			continue
		}
		switch d := digits[c-'A']; {
		case len(code) == 0:
			code, last = append(code, c), d
		case d != '-' && d != '0' && d != last:
			code, last = append(code, d), d
		case d != '-':
			last = d
		}
	}
	return append(code, "0000"[len(code):]...)
}
