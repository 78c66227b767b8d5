package pinotfn

import (
	"bytes"

	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textfn"
	"github.com/alluviumdb/alluvium/query/regex"
)

func registerPinotRegexp(r *fn.Registry) {
	for _, sig := range optionalSignatures("regexpextract", "text,text", "text", "int4", "text") {
		r.PinotRow(sig, regexpExtract, "regexpextractvar")
	}
	for _, sig := range optionalSignatures("regexpreplace", "text,text,text", "text", "int4", "int4", "text") {
		r.PinotRow(sig, pinotRegexpReplace, "regexpreplacevar")
	}
}

// pinotRegexp compiles the pattern of argument 1.
func pinotRegexp(c *fn.Call, i int) (*regex.Regexp, error) {
	return fn.Memoize(c, func() (*regex.Regexp, error) {
		flags := ""
		if len(c.Args) > 5 && c.Str(5, i) == "i" {
			flags = "i"
		}
		return textfn.CompileRegexp(c.Ctx, c.Str(1, i), flags)
	}, 1, 5)
}

// regexpExtract implements REGEXPEXTRACT(text, pattern, group, default).
func regexpExtract(c *fn.Call, i int) error {
	re, err := pinotRegexp(c, i)
	if err != nil {
		return err
	}
	m, err := re.FindLeftmostFirst(c.Bytes(0, i), c.CancelCheck())
	if err != nil {
		return err
	}
	group := 0
	if len(c.Args) > 2 {
		group = int(c.Int32(2, i))
	}
	switch {
	case group >= 0 && 2*group < len(m) && m[2*group] >= 0:
		return c.PutBytes(c.Bytes(0, i)[m[2*group]:m[2*group+1]])
	case len(c.Args) > 3:
		return c.PutBytes(c.Bytes(3, i))
	}
	return c.PutBytes(nil)
}

// pinotRegexpReplace implements REGEXPREPLACE(text, pattern, replacement, start, occurrence, flag).
// Without an occurrence, it replaces all matches, and only then expands group references.
func pinotRegexpReplace(c *fn.Call, i int) error {
	re, err := pinotRegexp(c, i)
	if err != nil {
		return err
	}
	src, template, only := c.Bytes(0, i), c.Bytes(2, i), -1
	if len(c.Args) > 3 {
		before := charRange(src, 0, int64(max(c.Int32(3, i), 0)))
		c.Out.Data, src = append(c.Out.Data, before...), src[len(before):]
	}
	if len(c.Args) > 4 {
		only = int(c.Int32(4, i))
	}
	n, groups := -1, bytes.Count(template, []byte("$"))
	return substitute(c, re, src, func(m []int) error {
		if err := c.GrowOutput(len(template) + fn.MulSize(groups+1, m[1]-m[0])); err != nil {
			return err
		}
		switch n++; {
		case only < 0:
			c.Out.Data = expandJava(c.Out.Data, re, template, src, m)
		case n == only:
			c.Out.Data = append(c.Out.Data, template...)
		default:
			c.Out.Data = append(c.Out.Data, src[m[0]:m[1]]...)
		}
		return nil
	})
}

// substitute appends src with each match replaced by what put appends.
func substitute(c *fn.Call, re *regex.Regexp, src []byte, put func(m []int) error) error {
	last := 0
	err := re.AllLeftmostFirst(src, c.CancelCheck(), func(m []int) error {
		if err := c.GrowOutput(m[0] - last); err != nil {
			return err
		}
		c.Out.Data = append(c.Out.Data, src[last:m[0]]...)
		last = m[1]
		return put(m)
	})
	if err == nil {
		err = c.GrowOutput(len(src) - last)
	}
	if err != nil {
		return err
	}
	c.Out.Data = append(c.Out.Data, src[last:]...)
	return c.EndRow()
}

// expandJava expands a Java replacement string. $n uses the longest run of digits that names a
// group, and a backslash escapes the next character.
func expandJava(dst []byte, re *regex.Regexp, template, src []byte, m []int) []byte {
	digit := func(at int) bool { return at < len(template) && template[at] >= '0' && template[at] <= '9' }
	for at := 0; at < len(template); at++ {
		switch c := template[at]; {
		case c == '\\' && at+1 < len(template):
			at++
			dst = append(dst, template[at])
		case c == '$' && digit(at+1):
			at++
			group := int(template[at] - '0')
			for ; digit(at+1) && group*10+int(template[at+1]-'0') <= re.Groups(); at++ {
				group = group*10 + int(template[at+1]-'0')
			}
			if 2*group < len(m) && m[2*group] >= 0 {
				dst = append(dst, src[m[2*group]:m[2*group+1]]...)
			}
		default:
			dst = append(dst, c)
		}
	}
	return dst
}
