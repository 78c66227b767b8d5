package pinotfn

import (
	"bytes"
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/jsonfn"
)

// dollarPath is a parsed JSON path in the syntax of Pinot's functions, such as $.a['b'][0]. It
// supports wildcards, slices, unions, recursive descent (..), filters such as [?(@.n > 1 && @.on)],
// and a trailing length().
type dollarPath struct {
	steps []pathStep
	// plain is true if every step is a single key or index. The steps are then listed in keys.
	plain bool
	keys  []string
	// several is true if the path can match several values, so that the result is an array.
	several bool
	length  bool
}

// pathStep is one step of a path. It selects object members or array elements.
type pathStep struct {
	deep     bool // recursive descent (..)
	all      bool
	names    []string
	indexes  []int // negative ones count from the end
	slice    bool
	from, to int
	anyOf    [][]pathTest // a filter in disjunctive normal form
}

// pathTest compares the value at a path with a JSON literal. Without op, it tests for existence.
type pathTest struct {
	path    *dollarPath
	op      string
	literal []byte
}

// maxPathBytes limits the length of a path, and thereby the nesting depth of its filters.
const maxPathBytes = 4096

func parseDollarPath(text string) (*dollarPath, error) {
	rest := strings.TrimSpace(text)
	if after, ok := strings.CutPrefix(rest, "$"); ok {
		rest = after
	} else if !strings.HasPrefix(rest, "[") {
		rest = "." + rest
	}
	if len(text) <= maxPathBytes {
		if p, ok := parseSteps(rest); ok {
			return p, nil
		}
	}
	return nil, sqlerr.New(sqlerr.InvalidParameter, "JSON path %.200q is malformed or not supported", text).
		WithHint("A path can contain names, indexes, *, slices, .., filters with comparisons, && and ||, and length().")
}

func parseSteps(rest string) (*dollarPath, bool) {
	p := &dollarPath{}
	rest, p.length = strings.CutSuffix(rest, ".length()")
	p.plain = !p.length
	for rest != "" {
		var s pathStep
		var ok bool
		if rest, ok = s.parse(rest); !ok {
			return nil, false
		}
		single := !s.deep && len(s.names)+len(s.indexes) == 1
		switch {
		case single && s.names != nil:
			p.keys = append(p.keys, s.names[0])
		case single:
			p.keys = append(p.keys, strconv.Itoa(s.indexes[0]))
		}
		p.steps, p.plain, p.several = append(p.steps, s), p.plain && single, p.several || !single
	}
	return p, true
}

// parse parses the step at the beginning of a text and returns the rest.
func (s *pathStep) parse(text string) (rest string, ok bool) {
	dotted := false
	if text, s.deep = strings.CutPrefix(text, ".."); !s.deep {
		text, dotted = strings.CutPrefix(text, ".")
	}
	if strings.HasPrefix(text, "[") {
		end := indexOutside(text[1:], "]")
		return text[end+2:], end >= 0 && s.parseBracket(strings.TrimSpace(text[1:end+1]))
	}
	end := strings.IndexAny(text+".", ".[")
	if name := text[:end]; name == "*" {
		s.all = true
	} else {
		s.names = []string{name}
	}
	return text[end:], end > 0 && (dotted || s.deep) && !strings.ContainsAny(text[:end], "()")
}

func (s *pathStep) parseBracket(text string) bool {
	if inner, ok := strings.CutPrefix(text, "?("); ok {
		inner, ok = strings.CutSuffix(inner, ")")
		return ok && s.parseFilter(inner)
	}
	if s.all = text == "*"; s.all {
		return true
	}
	if bounds := splitOutside(text, ":"); len(bounds) == 2 {
		from, err := strconv.Atoi(cmp.Or(bounds[0], "0"))
		to, other := strconv.Atoi(cmp.Or(bounds[1], "2147483647"))
		s.slice, s.from, s.to = true, from, to
		return err == nil && other == nil
	}
	for _, item := range splitOutside(text, ",") {
		if name, ok := unquotePath(item); ok {
			s.names = append(s.names, name)
		} else if n, err := strconv.Atoi(item); err == nil {
			s.indexes = append(s.indexes, n)
		} else {
			return false
		}
	}
	return len(s.names) == 0 || len(s.names) == 1 && len(s.indexes) == 0 // multiple names, which would produce an object, are not supported
}

func (s *pathStep) parseFilter(text string) bool {
	for _, alternative := range splitOutside(text, "||") {
		var tests []pathTest
		for _, part := range splitOutside(alternative, "&&") {
			t, ok := parsePathTest(part)
			if !ok {
				return false
			}
			tests = append(tests, t)
		}
		s.anyOf = append(s.anyOf, tests)
	}
	return true
}

func parsePathTest(text string) (t pathTest, ok bool) {
	for _, op := range []string{"==", "!=", "<=", ">=", "<", ">"} {
		if at := indexOutside(text, op); at >= 0 {
			literal := strings.TrimSpace(text[at+len(op):])
			t.op, t.literal, text = op, []byte(literal), strings.TrimSpace(text[:at])
			if s, quoted := unquotePath(literal); quoted {
				t.literal = append([]byte{'"'}, s...) // the quote distinguishes a string from a number
			} else if _, err := strconv.ParseFloat(literal, 64); err != nil && literal != "true" && literal != "false" && literal != "null" {
				return t, false
			}
			break
		}
	}
	if text, ok = strings.CutPrefix(text, "@"); !ok || indexOutside(text, " ") >= 0 || indexOutside(text, "=") >= 0 {
		return t, false
	}
	t.path, ok = parseSteps(text)
	return t, ok && !t.path.several
}

func unquotePath(s string) (string, bool) {
	if len(s) < 2 || s[0] != '\'' && s[0] != '"' || s[len(s)-1] != s[0] {
		return "", false
	}
	return strings.ReplaceAll(s[1:len(s)-1], `\`+s[:1], s[:1]), true
}

// indexOutside is strings.Index, ignoring matches inside quotes and brackets.
func indexOutside(s, what string) int {
	depth, quote := 0, byte(0)
	for i := 0; i < len(s); i++ {
		switch c := s[i]; {
		case quote != 0 && c == '\\':
			i++
		case quote != 0:
			if c == quote {
				quote = 0
			}
		case depth == 0 && strings.HasPrefix(s[i:], what):
			return i
		case c == '\'' || c == '"':
			quote = c
		case c == '[':
			depth++
		case c == ']':
			depth--
		}
	}
	return -1
}

func splitOutside(s, sep string) (parts []string) {
	for at := indexOutside(s, sep); at >= 0; at = indexOutside(s, sep) {
		parts, s = append(parts, strings.TrimSpace(s[:at])), s[at+len(sep):]
	}
	return append(parts, strings.TrimSpace(s))
}

// pathWalk is the state of evaluating a path on one document.
type pathWalk struct {
	c     *fn.Call
	found []byte // the matches, each preceded by a comma
	// paths, if not nil, collects the paths of the matches instead of their values.
	paths *[]string
	err   error
}

// maxPathDepth limits recursive descent.
const maxPathDepth = 1000

// find returns the JSON text at the path, or nil if it does not exist.
func (p *dollarPath) find(c *fn.Call, doc []byte) (v []byte, err error) {
	if p.several {
		w := pathWalk{c: c}
		w.walk(p.steps, bytes.TrimSpace(doc), "", 0)
		v, err = slices.Concat([]byte("["), bytes.TrimPrefix(w.found, []byte(",")), []byte("]")), w.err
	} else {
		v, err = jsonfn.LookupPath(c, doc, p.keys)
		v = bytes.TrimSpace(v)
	}
	if len(v) == 0 || p.length && v[0] != '[' && v[0] != '{' {
		return nil, err
	}
	if p.length {
		n := 0
		eachChild(v, func([]byte, int, []byte) { n++ })
		v = strconv.AppendInt(nil, int64(n), 10)
	}
	return v, err
}

// eachChild calls f for each member of an object or element of an array. Elements have no key.
func eachChild(v []byte, f func(key []byte, at int, child []byte)) {
	at := 0
	switch {
	case len(v) == 0:
	case v[0] == '{':
		jsontext.EachMember(v, func(key, child []byte) bool { f(key, -1, child); return true })
	case v[0] == '[':
		jsontext.EachItem(v, func(child []byte) bool { f(nil, at, child); at++; return true })
	}
}

// proceed counts a scan of v, and reports whether the walk may continue.
func (w *pathWalk) proceed(v []byte) bool {
	if w.err == nil {
		w.err = w.c.CountSteps(1 + len(v))
	}
	return w.err == nil
}

func (w *pathWalk) walk(steps []pathStep, v []byte, place string, depth int) {
	switch {
	case !w.proceed(v) || len(v) == 0:
		return
	case depth > maxPathDepth:
		w.err = sqlerr.New(sqlerr.StatementTooComplex, "JSON is nested more than %d levels deep", maxPathDepth)
		return
	case len(steps) == 0:
		w.add(v, place)
		return
	}
	// Each enclosing call holds a path that is nearly as long.
	if w.err = w.c.Ctx.CheckMemory(int64(depth * len(place))); w.err != nil {
		return
	}
	s := &steps[0]
	if s.anyOf != nil && v[0] == '{' && !s.deep {
		if s.passes(w, v) {
			w.walk(steps[1:], v, place, depth)
		}
		return
	}
	n := 0
	if s.slice || s.indexes != nil {
		eachChild(v, func([]byte, int, []byte) { n++ })
	}
	for _, want := range s.indexes {
		if want < 0 {
			want += n
		}
		if v[0] == '[' && want >= 0 && want < n && w.proceed(v) {
			w.walk(steps[1:], jsontext.Element(v, want), w.childPath(place, nil, want), depth+1)
		}
	}
	eachChild(v, func(key []byte, at int, child []byte) {
		if s.selects(w, key, at, n, child) {
			w.walk(steps[1:], child, w.childPath(place, key, at), depth+1)
		}
	})
	if s.deep {
		eachChild(v, func(key []byte, at int, child []byte) { w.walk(steps, child, w.childPath(place, key, at), depth+1) })
	}
}

func (w *pathWalk) add(v []byte, place string) {
	size := len(w.found) + len(v)
	if w.paths != nil {
		*w.paths = append(*w.paths, "$"+place)
		size = len(*w.paths) * (len(place) + 16)
	}
	if int64(size) > max(fn.SmallBytes, w.c.Reserved()) {
		w.err = w.c.Reserve(2 * size)
	}
	if w.paths == nil && w.err == nil {
		w.found = append(append(w.found, ','), v...)
	}
}

// childPath returns the path of a child, or "" if paths are not collected.
func (w *pathWalk) childPath(place string, key []byte, at int) string {
	switch {
	case w.paths == nil || w.err != nil:
		return ""
	case at < 0:
		return place + "['" + string(jsontext.Unquote(key)) + "']"
	}
	return place + "[" + strconv.Itoa(at) + "]"
}

// selects reports whether the step matches child, which is the object member with the given key or,
// if at >= 0, element at of an array of length n. The caller handles steps that list indexes.
func (s *pathStep) selects(w *pathWalk, key []byte, at, n int, child []byte) bool {
	bound := func(x int) int {
		if x < 0 {
			return max(x+n, 0)
		}
		return x
	}
	switch {
	case s.slice:
		return at >= bound(s.from) && at < bound(s.to)
	case s.anyOf != nil:
		return s.passes(w, child)
	}
	return s.all || at < 0 && s.names != nil && string(jsontext.Unquote(key)) == s.names[0]
}

func (s *pathStep) passes(w *pathWalk, v []byte) bool {
	fails := func(t pathTest) bool {
		if w.proceed(v) {
			w.err = w.c.CountSteps(conversionSteps + len(t.literal))
		}
		return w.err != nil || !t.holds(w.c, v)
	}
	for _, tests := range s.anyOf {
		if w.err != nil || !slices.ContainsFunc(tests, fails) {
			return w.err == nil
		}
	}
	return false
}

func (t *pathTest) holds(c *fn.Call, v []byte) bool {
	v, _ = t.path.find(c, v) // cannot fail: a path in a filter matches at most one value
	if t.op == "" || v == nil {
		return v != nil || t.op == "!="
	}
	order, comparable := 0, true
	x, err := strconv.ParseFloat(string(v), 64)
	y, other := strconv.ParseFloat(string(t.literal), 64)
	switch {
	case err == nil && other == nil:
		order = cmp.Compare(x, y)
	case v[0] == '"' && t.literal[0] == '"':
		order = bytes.Compare(jsontext.Unquote(v), t.literal[1:])
	default:
		comparable = bytes.Equal(v, t.literal)
	}
	if t.op == "!=" {
		return !comparable || order != 0
	}
	return comparable && strings.IndexByte(t.op, "<=>"[order+1]) >= 0
}

// JSONExtractPath returns the keys and indexes of a JSONEXTRACTSCALAR path. ok is false if the path
// has other steps, such as wildcards.
func JSONExtractPath(path string) (steps []string, ok bool) {
	p, err := parseDollarPath(path)
	if err != nil {
		return nil, false
	}
	return p.keys, p.plain
}
