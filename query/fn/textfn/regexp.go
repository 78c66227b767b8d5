package textfn

import (
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/regex"
)

// regexps caches compiled patterns. The cache is cleared when it is full, which can also happen during a search, because
// a pattern keeps the automata that its searches build.
var regexps = struct {
	sync.Mutex
	m map[string]*regex.Regexp
}{m: map[string]*regex.Regexp{}}

// The capacity of regexps.
const (
	maxRegexps     = 1000
	maxRegexpBytes = 16 << 20
)

// cachedRegexpBytes returns the size of regexps, which the caller has locked.
func cachedRegexpBytes() (n int) {
	for key, re := range regexps.m {
		n += len(key) + re.Bytes()
	}
	return n
}

// trimRegexps clears regexps if it is full.
func trimRegexps() {
	regexps.Lock()
	defer regexps.Unlock()
	if len(regexps.m) >= maxRegexps || cachedRegexpBytes() > maxRegexpBytes {
		clear(regexps.m)
	}
}

// CompileRegexp compiles a PostgreSQL advanced regular expression (ARE). flags holds the flag
// letters of the regexp_ functions. The result may be shared through a cache. ctx may be nil.
func CompileRegexp(ctx *fn.Context, pattern, flags string) (*regex.Regexp, error) {
	key := flags + "\x00" + pattern
	regexps.Lock()
	re := regexps.m[key]
	regexps.Unlock()
	if re != nil {
		return re, nil
	}
	re, err := fn.Compile(ctx, func() (*regex.Regexp, error) { return regex.Compile(pattern, flags) })
	if err != nil {
		return nil, err
	}
	re.OnGrowth = trimRegexps
	trimRegexps()
	regexps.Lock()
	defer regexps.Unlock()
	regexps.m[strings.Clone(key)] = re
	return re, nil
}

// registerRegexp registers the operators and functions on regular expressions.
func registerRegexp(r *fn.Registry) {
	for _, op := range []struct {
		name, flags string
		not         bool
	}{{"~", "", false}, {"!~", "", true}, {"~*", "i", false}, {"!~*", "i", true}} {
		f := func(c *fn.Call, i int) error {
			re, err := fn.Memoize(c, func() (*regex.Regexp, error) { return CompileRegexp(c.Ctx, c.Str(1, i), op.flags) }, 1)
			if err != nil {
				return err
			}
			found, err := re.MatchUntil(c.Bytes(0, i), c.CancelCheck())
			c.PutBool(found != op.not)
			return err
		}
		r.Row(op.name+"(text,text) bool", f)
		r.Row(op.name+"(name,text) bool", f)
		r.Row(op.name+"(bpchar,text) bool", f)
	}
	r.Row("regexp_like(text,text) bool", regexpLike)
	r.Row("regexp_like(text,text,text) bool", regexpLike)
	r.Row("regexp_match(text,text) text[]", regexpMatch)
	r.Row("regexp_match(text,text,text) text[]", regexpMatch)
	r.Row("substring(text,text) text", regexpSubstring)
	r.Row("substring(text,text,text) text", similarSubstring)
	r.Row("regexp_split_to_array(text,text) text[]", regexpSplit)
	r.Row("regexp_split_to_array(text,text,text) text[]", regexpSplit)
	r.Row("similar_to_escape(text) text", func(c *fn.Call, i int) error { return similarRow(c, i, `\`) })
	r.Row("similar_to_escape(text,text) text", func(c *fn.Call, i int) error { return similarRow(c, i, c.Str(1, i)) })
	r.Set("regexp_matches(text,text) setof (regexp_matches text[])", regexpMatches)
	r.Set("regexp_matches(text,text,text) setof (regexp_matches text[])", regexpMatches)
	r.Set("regexp_split_to_table(text,text) setof (regexp_split_to_table text)", regexpSplitToTable)
	r.Set("regexp_split_to_table(text,text,text) setof (regexp_split_to_table text)", regexpSplitToTable)
	registerRegexpNth(r)
}

// flaggedRegexp is a compiled pattern and its g flag.
type flaggedRegexp struct {
	*regex.Regexp
	global bool
}

// regexpArg compiles the pattern in argument 1 with the optional flags in argument k. If name is not
// empty, the g flag is rejected with an error that names that function.
func regexpArg(c *fn.Call, i, k int, name string) (re *regex.Regexp, global bool, err error) {
	from := []int{1, k}
	if k >= len(c.Args) {
		from = from[:1]
	}
	f, err := fn.Memoize(c, func() (flaggedRegexp, error) { return compileRegexpArg(c, i, k, name) }, from...)
	return f.Regexp, f.global, err
}

func compileRegexpArg(c *fn.Call, i, k int, name string) (f flaggedRegexp, err error) {
	flags := ""
	if k < len(c.Args) {
		flags = c.Str(k, i)
		f.global = strings.Contains(flags, "g")
		flags = strings.ReplaceAll(flags, "g", "")
	}
	if f.global && name != "" {
		err := sqlerr.New(sqlerr.InvalidParameter, "%s() does not support the \"global\" option", name)
		if name == "regexp_match" {
			err.WithHint("Use the regexp_matches function instead.")
		}
		return f, err
	}
	f.Regexp, err = CompileRegexp(c.Ctx, c.Str(1, i), flags)
	return f, err
}

func regexpLike(c *fn.Call, i int) error {
	re, _, err := regexpArg(c, i, 2, "regexp_like")
	if err != nil {
		return err
	}
	found, err := re.MatchUntil(c.Bytes(0, i), c.CancelCheck())
	c.PutBool(found)
	return err
}

// appendReplacement appends the replacement string of regexp_replace for match m. It expands \1 to
// \9 (capture groups), \& (the whole match) and \\ (a backslash).
func appendReplacement(dst, repl, src []byte, m []int) []byte {
	for k := 0; k < len(repl); k++ {
		if repl[k] != '\\' || k+1 == len(repl) {
			dst = append(dst, repl[k])
			continue
		}
		k++
		switch d := repl[k]; {
		case d >= '1' && d <= '9':
			if g := int(d-'0') * 2; g < len(m) && m[g] >= 0 {
				dst = append(dst, src[m[g]:m[g+1]]...)
			}
		case d == '&':
			dst = append(dst, src[m[0]:m[1]]...)
		case d == '\\':
			dst = append(dst, '\\')
		default:
			dst = append(dst, '\\', d)
		}
	}
	return dst
}

// appendGroups appends the groups of a match, or the whole match when the
// pattern has none.
func appendGroups(dst *column.Vector, src []byte, m []int) {
	from := 2
	if len(m) == 2 {
		from = 0
	}
	for k := from; k < len(m); k += 2 {
		if m[k] < 0 {
			dst.AppendNull()
		} else {
			dst.AppendBytes(src[m[k]:m[k+1]])
		}
	}
}

func regexpMatch(c *fn.Call, i int) error {
	re, _, err := regexpArg(c, i, 2, "regexp_match")
	if err != nil {
		return err
	}
	m := make([]int, 2*(re.Groups()+1))
	if ok, err := re.Find(c.Bytes(0, i), 0, m, c.CancelCheck()); !ok {
		c.PutNull()
		return err
	}
	appendGroups(c.Out.Elems, c.Bytes(0, i), m)
	return c.EndList()
}

// regexpSubstring implements substring(text from pattern): the first group, or the match when there
// is none.
func regexpSubstring(c *fn.Call, i int) error {
	re, _, err := regexpArg(c, i, 2, "")
	if err != nil {
		return err
	}
	return firstGroup(c, re, i)
}

func firstGroup(c *fn.Call, re *regex.Regexp, i int) error {
	m := make([]int, 2*(re.Groups()+1))
	if ok, err := re.Find(c.Bytes(0, i), 0, m, c.CancelCheck()); !ok {
		c.PutNull()
		return err
	}
	if len(m) > 2 {
		m = m[2:]
	}
	if m[0] < 0 {
		return c.PutNull()
	}
	return c.PutBytes(c.Bytes(0, i)[m[0]:m[1]])
}

// splitRegexp splits s at matches and appends the parts to out. It ignores an empty match at the
// start, at the end or directly after another match.
func splitRegexp(c *fn.Call, re *regex.Regexp, s []byte, out *column.Vector) error {
	last := 0
	err := re.All(s, 0, c.CancelCheck(), func(m []int) (bool, error) {
		if m[0] >= len(s) || m[1] <= last {
			return true, nil
		}
		out.AppendBytes(s[last:m[0]])
		last = m[1]
		return true, c.TrackGrowth(out)
	})
	out.AppendBytes(s[last:])
	return err
}

func regexpSplit(c *fn.Call, i int) error {
	re, _, err := regexpArg(c, i, 2, "regexp_split_to_array")
	if err != nil {
		return err
	}
	if err := splitRegexp(c, re, c.Bytes(0, i), c.Out.Elems); err != nil {
		return err
	}
	return c.EndList()
}

// similarPattern translates a SIMILAR TO pattern to a regular expression. Escaped double quotes
// delimit the part that SUBSTRING … SIMILAR returns; the part before it is non-greedy.
func similarPattern(pattern, escape string) (string, error) {
	esc, err := escapeRune(escape)
	if err != nil {
		return "", err
	}
	var b strings.Builder
	b.WriteString("^(?:")
	after, quotes := false, 0
	// depth counts the open brackets, two of them inside [[:alpha:]]. A closing bracket is an ordinary
	// character as the first member of a bracket expression, which starts at offset firstMember of b.
	depth, firstMember := 0, 0
	for _, r := range pattern {
		switch {
		case after && r == '"' && depth == 0:
			if quotes++; quotes > 2 {
				return "", sqlerr.New("2200C", "SQL regular expression may not contain more than two escape-double-quote separators")
			}
			b.WriteString([...]string{"){1,1}?(", "){1,1}(?:"}[quotes-1])
			after = false
		case after:
			b.WriteString(`\` + string(r)) // escapes such as \d keep their meaning
			after = false
		case r == esc && esc != 0:
			after = true
		case r == '\\':
			b.WriteString(`\\`)
		case r == '[':
			b.WriteRune(r)
			if depth++; depth == 1 {
				firstMember = b.Len()
			}
		case depth > 0:
			if members := b.String()[firstMember:]; r == ']' && members != "" && members != "^" {
				depth--
			}
			b.WriteRune(r)
		case r == '%':
			b.WriteString(".*")
		case r == '_':
			b.WriteByte('.')
		case r == '(':
			b.WriteString("(?:")
		case strings.ContainsRune(".^$", r):
			b.WriteString(`\` + string(r))
		default:
			b.WriteRune(r)
		}
	}
	b.WriteString(")$")
	return b.String(), nil
}

// similarArg converts argument k with similarPattern.
func similarArg(c *fn.Call, k, i int, escape string) (string, error) {
	const growth = 3 // ( becomes (?:
	if err := c.Reserve(fn.MulSize(c.ArgSize(k, i), growth*fn.WorkFactor)); err != nil {
		return "", err
	}
	return similarPattern(c.Str(k, i), escape)
}

func similarRow(c *fn.Call, i int, escape string) error {
	text, err := similarArg(c, 0, i, escape)
	if err != nil {
		return err
	}
	return c.PutStr(text)
}

// similarSubstring implements SUBSTRING(text SIMILAR pattern ESCAPE escape).
func similarSubstring(c *fn.Call, i int) error {
	text, err := similarArg(c, 1, i, c.Str(2, i))
	if err != nil {
		return err
	}
	re, err := CompileRegexp(c.Ctx, text, "")
	if err != nil {
		return err
	}
	return firstGroup(c, re, i)
}

// setRegexp compiles the pattern and flags of a set-returning function.
func setRegexp(ctx *fn.Context, args []column.Value) (re *regex.Regexp, global bool, err error) {
	flags := ""
	if len(args) > 2 {
		flags = string(args[2].B)
		global = strings.Contains(flags, "g")
		flags = strings.ReplaceAll(flags, "g", "")
	}
	re, err = CompileRegexp(ctx, string(args[1].B), flags)
	return re, global, err
}

func regexpMatches(ctx *fn.Context, args []column.Value) (*column.Batch, error) {
	out := ctx.NewVector(schema.Text.AsList())
	if fn.AnyNull(args) {
		return &column.Batch{Cols: []*column.Vector{out}}, nil
	}
	re, global, err := setRegexp(ctx, args)
	if err != nil {
		return nil, err
	}
	c := fn.Call{Ctx: ctx}
	defer c.Release()
	err = re.All(args[0].B, 0, ctx.Canceled, func(m []int) (bool, error) {
		appendGroups(out.Elems, args[0].B, m)
		out.Offsets = append(out.Offsets, uint32(out.Elems.N))
		out.N++
		return global, c.TrackGrowth(out.Elems)
	})
	return &column.Batch{N: out.N, Cols: []*column.Vector{out}}, err
}

func regexpSplitToTable(ctx *fn.Context, args []column.Value) (*column.Batch, error) {
	out := column.New(schema.Text, 1)
	if !fn.AnyNull(args) {
		re, _, err := setRegexp(ctx, args)
		if err != nil {
			return nil, err
		}
		c := fn.Call{Ctx: ctx}
		defer c.Release()
		if err := splitRegexp(&c, re, args[0].B, out); err != nil {
			return nil, err
		}
	}
	return &column.Batch{N: out.N, Cols: []*column.Vector{out}}, nil
}

// charOffset returns the byte offset of the 1-based character position n. It returns len(s) for one
// past the end, and len(s)+1 beyond that.
func charOffset(s []byte, n int32) int {
	at := 0
	for ; n > 1 && at < len(s); n-- {
		_, size := utf8.DecodeRune(s[at:])
		at += size
	}
	if n > 1 {
		return len(s) + 1
	}
	return at
}
