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
func (p *parser) escape(inBracket bool) error {
	if p.pos+1 == len(p.in) {
		return sqlerr.New(sqlerr.InvalidRegexp, `invalid regular expression: invalid escape \ sequence`)
	}
	c := p.in[p.pos+1]
	p.pos += 2
	switch {
	case c == 'w' && inBracket:
		p.out.WriteString(wordClass)
	case c == 'w':
		p.out.WriteString("[" + wordClass + "]")
	case c == 'W' && !inBracket:
		p.out.WriteString("[^" + wordClass + "]")
	case c == 'W' || c == 'D' && inBracket || c == 'S' && inBracket:
		return invalid(`invalid escape \ sequence`)
	case strings.IndexByte("dDsSaftvnr", c) >= 0:
		p.out.WriteString(`\` + string(c))
	case c == 'm':
		p.out.WriteString(`\b`)
	case c == 'M', c == 'y':
		p.out.WriteString(`\b`)
	case c == 'Y':
		p.out.WriteString(`\B`)
	case c == 'A':
		p.out.WriteString(`\A`)
	case c == 'Z':
		p.out.WriteString(`\z`)
	case c == 'B' || c == 'e' && inBracket:
		p.out.WriteString(map[byte]string{'B': `\\`, 'e': `\x1b`}[c])
	case c == 'e':
		p.out.WriteString(`\x1b`)
	case c == 'b':
		p.out.WriteString(`\x08`)
	case c == 'u' || c == 'U' || c == 'x':
		return p.codePoint(c)
	case c >= '1' && c <= '9':
		return sqlerr.Unsupported("a back reference in a regular expression")
	case c == '0':
		p.out.WriteString(`\x00`)
	case c < utf8.RuneSelf && (c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z'):
		return sqlerr.New(sqlerr.InvalidRegexp, `invalid regular expression: invalid escape \ sequence`)
	default:
		p.pos--
		r, n := utf8.DecodeRuneInString(p.in[p.pos:])
		p.pos += n
		p.out.WriteString(regexp.QuoteMeta(string(r)))
		if inBracket && strings.ContainsRune("-^&~", r) && regexp.QuoteMeta(string(r)) == string(r) {
			s := p.out.String()
			p.out.Reset()
			p.out.WriteString(s[:len(s)-1] + `\` + string(r))
		}
	}
	return nil
}

func (p *parser) codePoint(c byte) error {
	n := map[byte]int{'u': 4, 'U': 8, 'x': 6}[c]
	end := p.pos
	for end < len(p.in) && end-p.pos < n && strings.IndexByte("0123456789abcdefABCDEF", p.in[end]) >= 0 {
		end++
	}
	if end == p.pos || c != 'x' && end-p.pos != n {
		return sqlerr.New(sqlerr.InvalidRegexp, `invalid regular expression: invalid escape \ sequence`)
	}
	p.out.WriteString(`\x{` + p.in[p.pos:end] + `}`)
	p.pos = end
	return nil
}

// bracket translates a bracket expression [...] to Go's syntax. Inside it, backslash escapes apply,
// and [ is a literal unless it starts a class such as [:alpha:].
func (p *parser) bracket() error {
	if rest := p.in[p.pos:]; strings.HasPrefix(rest, "[[:<:]]") || strings.HasPrefix(rest, "[[:>:]]") {
		p.out.WriteString(`\b`)
		p.pos += 7
		return nil
	}
	p.out.WriteByte('[')
	p.pos++
	if p.pos < len(p.in) && p.in[p.pos] == '^' {
		p.out.WriteByte('^')
		p.pos++
	}
	for first := true; p.pos < len(p.in); first = false {
		c := p.in[p.pos]
		switch {
		case c == ']' && !first:
			p.out.WriteByte(']')
			p.pos++
			return nil
		case c == '\\':
			if err := p.escape(true); err != nil {
				return err
			}
			continue
		case c == '[':
			if err := p.class(); err != nil {
				return err
			}
			continue
		case c == ']':
			p.out.WriteString(`\]`)
		case c == '&' || c == '~':
			p.out.WriteString(`\x` + map[byte]string{'&': "26", '~': "7e"}[c])
		default:
			p.out.WriteByte(c)
		}
		p.pos++
	}
	return sqlerr.New(sqlerr.InvalidRegexp, "invalid regular expression: brackets [] not balanced")
}

// class translates a [ inside a bracket expression, which either starts a class such as [:alpha:]
// or is a literal.
func (p *parser) class() error {
	rest := p.in[p.pos:]
	if strings.HasPrefix(rest, "[.") || strings.HasPrefix(rest, "[=") {
		return sqlerr.Unsupported("a collating element in a regular expression")
	}
	if strings.HasPrefix(rest, "[:") {
		if end := strings.Index(rest, ":]"); end > 0 {
			name := rest[:end+2]
			if wide, ok := wideClasses[name]; ok {
				name = wide
			}
			p.out.WriteString(name)
			p.pos += end + 2
			return nil
		}
	}
	p.out.WriteString(`\[`)
	p.pos++
	return nil
}
