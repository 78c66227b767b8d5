package textfn

import (
	"bytes"
	"slices"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/regex"
)

// registerRegexpNth registers the functions that take a start position or an occurrence number.
func registerRegexpNth(r *fn.Registry) {
	r.Row("regexp_replace(text,text,text) text", regexpReplace)
	r.Row("regexp_replace(text,text,text,text) text", regexpReplace)
	r.Row("regexp_replace(text,text,text,int4) text", regexpReplaceNth)
	r.Row("regexp_replace(text,text,text,int4,int4) text", regexpReplaceNth)
	r.Row("regexp_replace(text,text,text,int4,int4,text) text", regexpReplaceNth)
	for _, args := range []string{"", ",int4", ",int4,text"} {
		r.Row("regexp_count(text,text"+args+") int4", regexpCount)
	}
	for _, args := range []string{"", ",int4", ",int4,int4", ",int4,int4,text", ",int4,int4,text,int4"} {
		r.Row("regexp_substr(text,text"+args+") text", regexpSubstr)
	}
	for _, args := range []string{"", ",int4", ",int4,int4", ",int4,int4,int4", ",int4,int4,int4,text", ",int4,int4,int4,text,int4"} {
		r.Row("regexp_instr(text,text"+args+") int4", regexpInstr)
	}
}

func regexpReplace(c *fn.Call, i int) error {
	re, global, err := regexpArg(c, i, 3, "")
	if err != nil {
		return err
	}
	n := int32(1)
	if global {
		n = 0
	}
	return replaceNth(c, re, i, 0, n)
}

func regexpReplaceNth(c *fn.Call, i int) error {
	re, global, err := regexpArg(c, i, 5, "")
	if err != nil {
		return err
	}
	start, err := startArg(c, i, 3)
	if err != nil {
		return err
	}
	n, err := numberArg(c, i, 4, "n", 0)
	if len(c.Args) == 4 || err == nil && len(c.Args) < 5 {
		n = 1
		if global {
			n = 0
		}
	}
	if err != nil {
		return err
	}
	return replaceNth(c, re, i, start, n)
}

// replaceNth replaces the nth match from byte offset start, or all matches if n is 0.
func replaceNth(c *fn.Call, re *regex.Regexp, i, start int, n int32) error {
	src, repl := c.Bytes(0, i), c.Bytes(2, i)
	if n == 1 {
		return replaceFirst(c, re, src, repl, start)
	}
	last, count := 0, int32(0)
	err := re.All(src, start, c.CancelCheck(), func(m []int) (bool, error) {
		if count++; n > 0 && count < n {
			return true, nil
		}
		if err := c.GrowOutput(m[0] - last + maxReplacementBytes(repl, m)); err != nil {
			return false, err
		}
		c.Out.Data = append(c.Out.Data, src[last:m[0]]...)
		c.Out.Data = appendReplacement(c.Out.Data, repl, src, m)
		last = m[1]
		return n == 0, nil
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

// maxReplacementBytes returns an upper bound on the length of the expanded replacement.
func maxReplacementBytes(repl []byte, m []int) int {
	return len(repl) + fn.MulSize(bytes.Count(repl, []byte{'\\'}), m[1]-m[0])
}

func replaceFirst(c *fn.Call, re *regex.Regexp, src, repl []byte, start int) error {
	m := c.ScratchInts(2 * (re.Groups() + 1))
	found := false
	if start <= len(src) {
		var err error
		if found, err = re.Find(src, start, m, c.CancelCheck()); err != nil {
			return err
		}
	}
	if !found {
		return c.PutBytes(src)
	}
	if err := c.GrowOutput(len(src) + maxReplacementBytes(repl, m)); err != nil {
		return err
	}
	c.Out.Data = append(c.Out.Data, src[:m[0]]...)
	c.Out.Data = appendReplacement(c.Out.Data, repl, src, m)
	c.Out.Data = append(c.Out.Data, src[m[1]:]...)
	return c.EndRow()
}

// startArg converts the character position in argument k to a byte offset.
func startArg(c *fn.Call, i, k int) (int, error) {
	n, err := numberArg(c, i, k, "start", 1)
	if err != nil || n <= 1 {
		return 0, err
	}
	return charOffset(c.Bytes(0, i), n), nil
}

// numberArg returns the optional argument k, which defaults to 1. Values below least are an error.
func numberArg(c *fn.Call, i, k int, name string, least int32) (int32, error) {
	if k >= len(c.Args) {
		return 1, nil
	}
	n := c.Int32(k, i)
	if n < least {
		return 0, sqlerr.New(sqlerr.InvalidParameter, "invalid value for parameter %q: %d", name, n)
	}
	return n, nil
}

func regexpCount(c *fn.Call, i int) error {
	re, _, err := regexpArg(c, i, 3, "regexp_count")
	if err != nil {
		return err
	}
	start, err := startArg(c, i, 2)
	if err != nil {
		return err
	}
	n := int32(0)
	err = re.All(c.Bytes(0, i), start, c.CancelCheck(), func([]int) (bool, error) {
		n++
		return true, nil
	})
	c.PutInt32(n)
	return err
}

// nthMatch returns the byte range of the occurrence in argument 3, searching from the position in
// argument 2. flags and sub are the indexes of the flags and subexpression arguments.
func nthMatch(c *fn.Call, i, flags, sub int, name string) (from, to int, ok bool, err error) {
	re, _, err := regexpArg(c, i, flags, name)
	if err != nil {
		return 0, 0, false, err
	}
	start, err := startArg(c, i, 2)
	if err != nil {
		return 0, 0, false, err
	}
	n, err := numberArg(c, i, 3, "n", 1)
	if err != nil {
		return 0, 0, false, err
	}
	group := 0
	if sub < len(c.Args) {
		g, err := numberArg(c, i, sub, "subexpr", 0)
		if err != nil {
			return 0, 0, false, err
		}
		group = int(g)
	}
	var found []int
	err = re.All(c.Bytes(0, i), start, c.CancelCheck(), func(m []int) (bool, error) {
		if n--; n == 0 {
			found = slices.Clone(m)
		}
		return n > 0, nil
	})
	if err != nil {
		return 0, 0, false, err
	}
	if found == nil || 2*group >= len(found) || found[2*group] < 0 {
		return 0, 0, false, nil
	}
	return found[2*group], found[2*group+1], true, nil
}

func regexpSubstr(c *fn.Call, i int) error {
	from, to, ok, err := nthMatch(c, i, 4, 5, "regexp_substr")
	if err != nil {
		return err
	}
	if !ok {
		return c.PutNull()
	}
	return c.PutBytes(c.Bytes(0, i)[from:to])
}

func regexpInstr(c *fn.Call, i int) error {
	from, to, ok, err := nthMatch(c, i, 5, 6, "regexp_instr")
	if err != nil {
		return err
	}
	if len(c.Args) > 4 {
		switch end := c.Int32(4, i); end {
		case 0:
		case 1:
			from = to
		default:
			return sqlerr.New(sqlerr.InvalidParameter, "invalid value for parameter \"endoption\": %d", end)
		}
	}
	if !ok {
		return c.PutInt32(0)
	}
	return c.PutInt32(int32(pgtype.RuneCount(c.Bytes(0, i)[:from])) + 1)
}
