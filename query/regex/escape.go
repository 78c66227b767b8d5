package regex

import (
	"math"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// shorthands maps the letter of an escape such as \d to its class. The upper-case letter stands for
// the complement.
var shorthands = map[rune]string{'d': "digit", 's': "space", 'w': "word"}

// charEscapes maps the letter of an escape such as \t to its character.
var charEscapes = map[rune]rune{'a': '\a', 'b': '\b', 'B': '\\', 'e': 0x1b, 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t', 'v': '\v'}

func errEscape() error { return invalid(`invalid escape \ sequence`) }

// next consumes one character.
func (p *parser) next() rune {
	c, size := utf8.DecodeRuneInString(p.in[p.pos:])
	p.pos += size
	return c
}

// take consumes prefix if the input starts with it.
func (p *parser) take(prefix string) bool {
	found := strings.HasPrefix(p.in[p.pos:], prefix)
	if found {
		p.pos += len(prefix)
	}
	return found
}

// escape reads what follows a backslash. It returns a class, or else a character.
func (p *parser) escape() (c rune, class charSet, err error) {
	if p.pos == len(p.in) {
		return 0, nil, errEscape()
	}
	switch c = p.next(); {
	case shorthands[c] != "":
		return 0, classes()[shorthands[c]], nil
	case shorthands[c+'a'-'A'] != "":
		return 0, classes()[shorthands[c+'a'-'A']].complement(), nil
	case charEscapes[c] != 0:
		c = charEscapes[c]
	case c == 'c' && p.pos < len(p.in):
		c = p.next() & 0x1f
	case c == 'u':
		c, err = p.codePoint(4, 4)
	case c == 'U':
		c, err = p.codePoint(8, 8)
	case c == 'x':
		c, err = p.codePoint(1, 255)
	case c >= '0' && c <= '9':
		p.pos--
		c, err = p.octal()
	case c < utf8.RuneSelf && unicode.IsLetter(c):
		err = errEscape()
	}
	return c, nil, err
}

// peekDigits returns at most limit characters of the input, as long as they are among digits.
func (p *parser) peekDigits(digits string, limit int) string {
	rest := p.in[p.pos:min(p.pos+limit, len(p.in))]
	return rest[:len(rest)-len(strings.TrimLeft(rest, digits))]
}

// codePoint reads between least and most hexadecimal digits. As in PostgreSQL, the value may be beyond
// Unicode, and then matches nothing.
func (p *parser) codePoint(least, most int) (rune, error) {
	digits := p.peekDigits("0123456789abcdefABCDEF", most)
	c, err := strconv.ParseInt(digits, 16, 32)
	if err != nil || len(digits) < least || c == math.MaxInt32 {
		return 0, errEscape()
	}
	p.pos += len(digits)
	return rune(c), nil
}

// octal reads an octal character code. A single digit other than 0 is a back reference instead, and
// so is the number of an earlier group.
func (p *parser) octal() (rune, error) {
	decimal := p.peekDigits("0123456789", 9)
	if group, err := strconv.Atoi(decimal); err == nil && decimal[0] != '0' && (len(decimal) == 1 || group <= p.groups) {
		return 0, sqlerr.Unsupported("a back reference in a regular expression")
	}
	digits := p.peekDigits("01234567", 3)
	if len(digits) == 3 && digits[0] > '3' {
		digits = digits[:2] // the code must fit a byte
	}
	c, err := strconv.ParseInt(digits, 8, 32)
	if err != nil {
		return 0, errEscape()
	}
	p.pos += len(digits)
	return rune(c), nil
}

// bracket reads a bracket expression after its opening bracket.
func (p *parser) bracket() (charSet, error) {
	negated := p.take("^")
	var chars, named charSet
	for first := true; first || !p.take("]"); first = false {
		lo, class, err := p.bracketMember()
		if err != nil {
			return nil, err
		}
		if class != nil {
			named = union(named, class)
			continue
		}
		hi := lo
		if !strings.HasPrefix(p.in[p.pos:], "-]") && p.take("-") {
			if hi, class, err = p.bracketMember(); err != nil {
				return nil, err
			}
			if class != nil || hi < lo {
				return nil, invalid("invalid character range")
			}
		}
		if lo <= unicode.MaxRune {
			chars = append(chars, charRange{lo, min(hi, unicode.MaxRune)})
		}
	}
	if chars = union(chars); p.ignoresCase {
		chars = chars.withBothCases()
	}
	switch {
	case !negated:
		return union(chars, named), nil
	case p.negationSkipsNewline:
		chars = append(chars, charRange{'\n', '\n'})
	}
	return union(chars, named).complement(), nil
}

// bracketMember reads a character or a class inside a bracket expression.
func (p *parser) bracketMember() (c rune, class charSet, err error) {
	switch {
	case p.pos == len(p.in):
		return 0, nil, invalid("brackets [] not balanced")
	case p.take(`\`):
		return p.escape()
	case p.take("[."), p.take("[="):
		return 0, nil, sqlerr.Unsupported("a collating element in a regular expression")
	case !p.take("[:"):
		return p.next(), nil, nil
	}
	name, _, closed := strings.Cut(p.in[p.pos:], ":]")
	if !closed {
		return 0, nil, invalid("brackets [] not balanced")
	}
	p.pos += len(name) + len(":]")
	if p.ignoresCase && (name == "upper" || name == "lower") {
		name = "alpha"
	}
	if class = classes()[name]; class == nil {
		return 0, nil, invalid("invalid character class")
	}
	return 0, class, nil
}
