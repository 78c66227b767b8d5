package regex

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// parse reads a pattern with its flags. A newline is an ordinary character unless a
// flag says otherwise.
func parse(pattern, flags string) (*Regexp, error) {
	p := parser{}
	literal, javaMultiline := false, false
	if rest, ok := strings.CutPrefix(pattern, "***:"); ok {
		pattern = rest
	} else if rest, ok := strings.CutPrefix(pattern, "***="); ok {
		pattern, literal = rest, true
	}
	if !literal && !strings.Contains(flags, "q") && strings.HasPrefix(pattern, "(?") {
		if end := strings.IndexByte(pattern, ')'); end > 2 && strings.Trim(pattern[2:end], "bceimnpqstwx") == "" {
			embedded := pattern[2:end]
			if javaMultiline = strings.Contains(embedded, "m"); javaMultiline {
				// In PostgreSQL, the flag s overrides an earlier m. Pinot queries pass Java
				// patterns, in which (?ms) enables both, so use the equivalent flag w.
				embedded = strings.ReplaceAll(embedded, "s", "w")
			}
			flags += embedded
			pattern = pattern[end+1:]
		}
	}
	goFlags, quoted, err := p.options(flags)
	if err != nil {
		return nil, err
	}
	p.ignoresCase = strings.Contains(goFlags, "i")
	// Java's (?m) changes only the anchors.
	p.negationSkipsNewline = !strings.Contains(goFlags, "s") && !javaMultiline
	re := &Regexp{flags: "(?" + goFlags + ")"}
	if goFlags == "" {
		re.flags = ""
	}
	if literal || quoted {
		re.root = &node{kind: atom, goText: regexp.QuoteMeta(pattern)}
		return re, nil
	}
	p.in = pattern
	if re.root, err = p.alternatives(0); err != nil {
		return nil, err
	}
	re.groups = p.groups
	return re, nil
}

// options translates PostgreSQL's flags to Go's. Of two conflicting flags, the later one wins.
func (p *parser) options(flags string) (goFlags string, quoted bool, err error) {
	newline, letterCase := "s", ""
	for _, f := range flags {
		switch f {
		case 'i':
			letterCase = "i"
		case 'c':
			letterCase = ""
		case 's':
			newline = "s"
		case 'n', 'm':
			newline = "m"
		case 'w':
			newline = "sm"
		case 'p':
			newline = ""
		case 'x', 't':
			p.expanded = f == 'x'
		case 'q':
			quoted = true
		case 'b', 'e':
			return "", false, sqlerr.Unsupported("regular expression option " + strconv.Quote(string(f))).
				WithHint("Write the pattern in the default syntax instead of POSIX basic or extended syntax.")
		default:
			return "", false, sqlerr.New(sqlerr.InvalidParameter, "invalid regular expression option: %q", string(f))
		}
	}
	return newline + letterCase, quoted, nil
}

// parser reads a pattern from left to right.
type parser struct {
	in         string
	pos        int
	groups     int
	classBytes int // the size of all classes so far in Go's syntax

	expanded, ignoresCase bool
	// negationSkipsNewline is true if [^x], like the dot, does not match a newline.
	negationSkipsNewline bool
}

func invalid(what string) error {
	return sqlerr.New(sqlerr.InvalidRegexp, "invalid regular expression: %s", what)
}

func message(err error) string {
	s := err.Error()
	s = strings.TrimPrefix(s, "error parsing regexp: ")
	return strings.ReplaceAll(s, "`", "\"")
}

// maxDepth limits the nesting of parentheses.
const maxDepth = 500

// alternatives reads branches up to the end or a closing parenthesis.
func (p *parser) alternatives(depth int) (*node, error) {
	if depth > maxDepth {
		return nil, invalid("regular expression is too complex")
	}
	out := &node{kind: either}
	for {
		b, err := p.branch(depth)
		if err != nil {
			return nil, err
		}
		out.parts = append(out.parts, b)
		if p.pos < len(p.in) && p.in[p.pos] == '|' {
			p.pos++
			continue
		}
		break
	}
	if depth == 0 && p.pos < len(p.in) {
		return nil, invalid("parentheses () not balanced")
	}
	if len(out.parts) == 1 {
		return out.parts[0], nil
	}
	return out, nil
}

// branch parses one alternative of an alternation: a sequence of atoms, each with an optional
// quantifier.
func (p *parser) branch(depth int) (*node, error) {
	out := &node{kind: sequence}
	for p.skip(); p.pos < len(p.in) && p.in[p.pos] != '|' && p.in[p.pos] != ')'; p.skip() {
		a, err := p.atom(depth)
		if err != nil {
			return nil, err
		}
		p.skip()
		if a, err = p.quantified(a); err != nil {
			return nil, err
		}
		out.parts = append(out.parts, a)
	}
	return out, nil
}

// skip skips (?#comments), and the whitespace and comments that the expanded syntax (flag x) allows.
func (p *parser) skip() {
	for p.pos < len(p.in) {
		switch c := p.in[p.pos]; {
		case p.take("(?#"):
			_, rest, _ := strings.Cut(p.in[p.pos:], ")")
			p.pos = len(p.in) - len(rest)
		case !p.expanded:
			return
		case strings.IndexByte(" \t\r\n\f\v", c) >= 0:
			p.pos++
		case c == '#':
			for p.pos < len(p.in) && p.in[p.pos] != '\n' {
				p.pos++
			}
		default:
			return
		}
	}
}

// anchors lists the zero-width assertions with their equivalents in Go's syntax.
var anchors = []struct{ text, goText, wordEdge string }{
	{"^", "^", ""}, {"$", "$", ""}, {`\A`, `\A`, ""}, {`\Z`, `\z`, ""}, {`\y`, `\b`, ""}, {`\Y`, `\B`, ""},
	{`\m`, `\b`, wordStart}, {"[[:<:]]", `\b`, wordStart}, {`\M`, `\b`, wordEnd}, {"[[:>:]]", `\b`, wordEnd},
}

// maxClassBytes bounds parser.classBytes. A Unicode class such as \w takes about 5 kB.
const maxClassBytes = 4 << 20

// atom reads a group, an anchor, a class or a character.
func (p *parser) atom(depth int) (_ *node, err error) {
	for _, a := range anchors {
		if p.take(a.text) {
			return &node{kind: atom, goText: a.goText, anchor: true, wordEdge: a.wordEdge}, nil
		}
	}
	if p.in[p.pos] == '(' {
		return p.group(depth)
	}
	var class charSet
	switch c := p.next(); c {
	case '*', '+', '?':
		return nil, invalid("quantifier operand invalid")
	case '{':
		if p.peekDigits("0123456789", 1) != "" {
			return nil, invalid("quantifier operand invalid")
		}
		return &node{kind: atom, goText: `\{`}, nil
	case '.':
		return &node{kind: atom, goText: "."}, nil
	case '[':
		if class, err = p.bracket(); err != nil {
			return nil, err
		}
	case '\\':
		if c, class, err = p.escape(); class == nil && c <= unicode.MaxRune {
			return &node{kind: atom, goText: fmt.Sprintf(`\x{%x}`, c)}, err
		}
	default:
		return &node{kind: atom, goText: regexp.QuoteMeta(string(c))}, nil
	}
	text := class.goText()
	if p.classBytes += len(text); p.classBytes > maxClassBytes {
		return nil, invalid("regular expression is too complex")
	}
	return &node{kind: atom, goText: text}, nil
}

// group parses (…) and (?:…) and rejects lookaround.
func (p *parser) group(depth int) (*node, error) {
	out := &node{kind: group}
	switch rest := p.in[p.pos:]; {
	case strings.HasPrefix(rest, "(?:"):
		p.pos += 3
		out = nil
	case strings.HasPrefix(rest, "(?=") || strings.HasPrefix(rest, "(?!") || strings.HasPrefix(rest, "(?<"):
		return nil, sqlerr.Unsupported("lookaround " + rest[:3] + " in a regular expression")
	case strings.HasPrefix(rest, "(?"):
		return nil, invalid("quantifier operand invalid")
	default:
		p.pos++
		p.groups++
		out.number = p.groups
	}
	inner, err := p.alternatives(depth + 1)
	if err != nil {
		return nil, err
	}
	if p.pos == len(p.in) {
		return nil, invalid("parentheses () not balanced")
	}
	p.pos++
	if out == nil {
		return inner, nil
	}
	out.parts = []*node{inner}
	return out, nil
}

// maxRepeat is the largest count allowed in a {m,n} quantifier.
const maxRepeat = 255

// quantified reads the quantifier of an atom, if there is one.
func (p *parser) quantified(a *node) (*node, error) {
	if p.pos == len(p.in) {
		return a, nil
	}
	q := &node{kind: repeated, parts: []*node{a}, max: -1}
	switch c := p.in[p.pos]; {
	case c == '*':
	case c == '+':
		q.min = 1
	case c == '?':
		q.max = 1
	case c == '{' && p.pos+1 < len(p.in) && p.in[p.pos+1] >= '0' && p.in[p.pos+1] <= '9':
		if err := p.bound(q); err != nil {
			return nil, err
		}
	default:
		return a, nil
	}
	p.pos++
	if p.pos < len(p.in) && p.in[p.pos] == '?' {
		q.lazy = true
		p.pos++
	}
	if p.pos < len(p.in) && strings.IndexByte("*+?", p.in[p.pos]) >= 0 {
		return nil, invalid("quantifier operand invalid")
	}
	return q, nil
}

// bound reads {m}, {m,} or {m,n} and stops at its last brace.
func (p *parser) bound(q *node) error {
	end := strings.IndexByte(p.in[p.pos:], '}')
	if end < 0 {
		return invalid("braces {} not balanced")
	}
	low, high, comma := strings.Cut(p.in[p.pos+1:p.pos+end], ",")
	var err error
	if q.min, err = strconv.Atoi(low); err != nil {
		return invalid("invalid repetition count(s)")
	}
	switch {
	case !comma:
		q.max, q.exact = q.min, true
	case high != "":
		if q.max, err = strconv.Atoi(high); err != nil || q.max < q.min {
			return invalid("invalid repetition count(s)")
		}
	}
	if max(q.min, q.max) > maxRepeat {
		return invalid("invalid repetition count(s)")
	}
	p.pos += end
	return nil
}
