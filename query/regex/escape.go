package regex

import (
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// wordClass lists the Unicode word characters in Go's syntax.
const wordClass = `\p{L}\p{N}_`

var wideClasses = map[string]string{
	"[:alpha:]": `\p{L}`, "[:alnum:]": `\p{L}\p{N}`, "[:upper:]": `\p{Lu}`, "[:lower:]": `\p{Ll}`, "[:word:]": wordClass,
	"[:punct:]": `\p{P}\p{S}`,
}

// escape translates a backslash sequence, in a bracket expression or outside.
func (t *parser) escape(inBracket bool) error {
	if t.pos+1 == len(t.in) {
		return sqlerr.New(sqlerr.InvalidRegexp, `invalid regular expression: invalid escape \ sequence`)
	}
	c := t.in[t.pos+1]
	t.pos += 2
	switch {
	case c == 'w' && inBracket:
		t.out.WriteString(wordClass)
	case c == 'w':
		t.out.WriteString("[" + wordClass + "]")
	case c == 'W' && !inBracket:
		t.out.WriteString("[^" + wordClass + "]")
	case c == 'W' || c == 'D' && inBracket || c == 'S' && inBracket:
		return invalid(`invalid escape \ sequence`)
	case strings.IndexByte("dDsSaftvnr", c) >= 0:
		t.out.WriteString(`\` + string(c))
	case c == 'm':
		t.out.WriteString(`\b`)
	case c == 'M', c == 'y':
		t.out.WriteString(`\b`)
	case c == 'Y':
		t.out.WriteString(`\B`)
	case c == 'A':
		t.out.WriteString(`\A`)
	case c == 'Z':
		t.out.WriteString(`\z`)
	case c == 'B' || c == 'e' && inBracket:
		t.out.WriteString(map[byte]string{'B': `\\`, 'e': `\x1b`}[c])
	case c == 'e':
		t.out.WriteString(`\x1b`)
	case c == 'b':
		t.out.WriteString(`\x08`)
	case c == 'u' || c == 'U' || c == 'x':
		return t.codePoint(c)
	case c >= '1' && c <= '9':
		return sqlerr.Unsupported("a back reference in a regular expression")
	case c == '0':
		t.out.WriteString(`\x00`)
	case c < utf8.RuneSelf && (c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z'):
		return sqlerr.New(sqlerr.InvalidRegexp, `invalid regular expression: invalid escape \ sequence`)
	default:
		t.pos--
		r, n := utf8.DecodeRuneInString(t.in[t.pos:])
		t.pos += n
		t.out.WriteString(regexp.QuoteMeta(string(r)))
		if inBracket && strings.ContainsRune("-^&~", r) && regexp.QuoteMeta(string(r)) == string(r) {
			s := t.out.String()
			t.out.Reset()
			t.out.WriteString(s[:len(s)-1] + `\` + string(r))
		}
	}
	return nil
}

func (t *parser) codePoint(c byte) error {
	n := map[byte]int{'u': 4, 'U': 8, 'x': 6}[c]
	end := t.pos
	for end < len(t.in) && end-t.pos < n && strings.IndexByte("0123456789abcdefABCDEF", t.in[end]) >= 0 {
		end++
	}
	if end == t.pos || c != 'x' && end-t.pos != n {
		return sqlerr.New(sqlerr.InvalidRegexp, `invalid regular expression: invalid escape \ sequence`)
	}
	t.out.WriteString(`\x{` + t.in[t.pos:end] + `}`)
	t.pos = end
	return nil
}

// bracket translates a bracket expression [...] to Go's syntax. Inside it, backslash escapes apply,
// and [ is a literal unless it starts a class such as [:alpha:].
func (t *parser) bracket() error {
	if rest := t.in[t.pos:]; strings.HasPrefix(rest, "[[:<:]]") || strings.HasPrefix(rest, "[[:>:]]") {
		t.out.WriteString(`\b`)
		t.pos += 7
		return nil
	}
	t.out.WriteByte('[')
	t.pos++
	if t.pos < len(t.in) && t.in[t.pos] == '^' {
		t.out.WriteByte('^')
		t.pos++
	}
	for first := true; t.pos < len(t.in); first = false {
		c := t.in[t.pos]
		switch {
		case c == ']' && !first:
			t.out.WriteByte(']')
			t.pos++
			return nil
		case c == '\\':
			if err := t.escape(true); err != nil {
				return err
			}
			continue
		case c == '[':
			if err := t.class(); err != nil {
				return err
			}
			continue
		case c == ']':
			t.out.WriteString(`\]`)
		case c == '&' || c == '~':
			t.out.WriteString(`\x` + map[byte]string{'&': "26", '~': "7e"}[c])
		default:
			t.out.WriteByte(c)
		}
		t.pos++
	}
	return sqlerr.New(sqlerr.InvalidRegexp, "invalid regular expression: brackets [] not balanced")
}

// class translates a [ inside a bracket expression, which either starts a class such as [:alpha:]
// or is a literal.
func (t *parser) class() error {
	rest := t.in[t.pos:]
	if strings.HasPrefix(rest, "[.") || strings.HasPrefix(rest, "[=") {
		return sqlerr.Unsupported("a collating element in a regular expression")
	}
	if strings.HasPrefix(rest, "[:") {
		if end := strings.Index(rest, ":]"); end > 0 {
			name := rest[:end+2]
			if wide, ok := wideClasses[name]; ok {
				name = wide
			}
			t.out.WriteString(name)
			t.pos += end + 2
			return nil
		}
	}
	t.out.WriteString(`\[`)
	t.pos++
	return nil
}
