package sql

import (
	"strconv"
	"strings"
)

// tokenKind classifies tokens. A punctuation token's kind is its own byte.
type tokenKind byte

const (
	tokEnd    tokenKind = 0
	tokWord   tokenKind = 'a' // identifier or keyword
	tokQuoted tokenKind = '"' // quoted identifier
	tokString tokenKind = '\''
	tokNumber tokenKind = '0'
	tokParam  tokenKind = '$'
	tokOp     tokenKind = '+' // operator
)

// token is text[start:end].
type token struct {
	kind       tokenKind
	start, end int
}

// scanner splits text into tokens like PostgreSQL's lexer, but only in enough detail to check
// limits, find syntax extensions and recover the spelling of identifiers. It never fails: an
// unterminated token extends to the end of the text.
type scanner struct {
	text string
	pos  int
}

func (s *scanner) next() token {
	s.pos = skipSpace(s.text, s.pos)
	if s.pos >= len(s.text) {
		return token{tokEnd, s.pos, s.pos}
	}
	start, c := s.pos, s.text[s.pos]
	switch {
	case isWordStart(c):
		return s.word(start)
	case isDigit(c):
		s.pos = endOfNumber(s.text, start)
		return token{tokNumber, start, s.pos}
	case c == '\'':
		s.pos = endOfQuoted(s.text, start, false)
		return token{tokString, start, s.pos}
	case c == '"':
		s.pos = endOfQuoted(s.text, start, false)
		return token{tokQuoted, start, s.pos}
	case c == '$':
		return s.dollar(start)
	case isOpByte(c):
		s.pos = endOfOperator(s.text, start)
		return token{tokOp, start, s.pos}
	}
	s.pos++
	return token{tokenKind(c), start, s.pos}
}

// word scans an identifier, or a literal that a letter introduces: E'…', B'…',
// X'…', N'…', U&'…', U&"…".
func (s *scanner) word(start int) token {
	end := skipWhile(s.text, start, isWordByte)
	s.pos = end
	if end-start != 1 || end >= len(s.text) {
		return token{tokWord, start, end}
	}
	first, q := s.text[start]|0x20, end
	if first == 'u' && s.text[q] == '&' && q+1 < len(s.text) {
		q++
	}
	switch c := s.text[q]; {
	case c == '\'' && strings.IndexByte("ebxnu", first) >= 0 && (first == 'u') == (q > end):
		s.pos = endOfQuoted(s.text, q, first == 'e')
		return token{tokString, start, s.pos}
	case c == '"' && q > end:
		s.pos = endOfQuoted(s.text, q, false)
		return token{tokQuoted, start, s.pos}
	}
	return token{tokWord, start, end}
}

// dollar scans $1, $tag$…$tag$, or a lone dollar sign.
func (s *scanner) dollar(start int) token {
	i := start + 1
	if i < len(s.text) && isDigit(s.text[i]) {
		s.pos = skipWhile(s.text, i, isDigit) // the parser reads $1union as two tokens
		return token{tokParam, start, s.pos}
	}
	i = skipWhile(s.text, i, func(c byte) bool { return isWordByte(c) && c != '$' })
	if i >= len(s.text) || s.text[i] != '$' {
		s.pos = start + 1
		return token{'.', start, s.pos}
	}
	tag := s.text[start : i+1]
	end := strings.Index(s.text[i+1:], tag)
	if end < 0 {
		s.pos = len(s.text)
	} else {
		s.pos = i + 1 + end + len(tag)
	}
	return token{tokString, start, s.pos}
}

// is reports whether t is the given lower-case keyword.
func (s *scanner) is(t token, word string) bool { return isWord(s.text, t, word) }

func isWord(text string, t token, word string) bool {
	return t.kind == tokWord && t.end-t.start == len(word) && strings.EqualFold(text[t.start:t.end], word)
}

// skipSpace returns the offset of the next token, skipping whitespace and comments.
func skipSpace(text string, i int) int {
	for i < len(text) {
		switch c := text[i]; {
		case c == ' ' || c >= '\t' && c <= '\r':
			i++
		case c == '-' && strings.HasPrefix(text[i:], "--"):
			i = endOfLine(text, i)
		case c == '/' && strings.HasPrefix(text[i:], "/*"):
			i = endOfComment(text, i)
		default:
			return i
		}
	}
	return i
}

func endOfLine(text string, i int) int {
	if n := strings.IndexAny(text[i:], "\n\r"); n >= 0 {
		return i + n
	}
	return len(text)
}

// endOfComment finds the end of a block comment. Block comments can nest.
func endOfComment(text string, i int) int {
	depth := 0
	for i < len(text) {
		switch {
		case strings.HasPrefix(text[i:], "/*"):
			depth++
			i += 2
		case strings.HasPrefix(text[i:], "*/"):
			depth--
			i += 2
			if depth == 0 {
				return i
			}
		default:
			i++
		}
	}
	return i
}

// endOfQuoted returns the end of the literal or identifier whose opening quote is at i. It skips
// doubled quotes and, if escapes is set, characters escaped with a backslash.
func endOfQuoted(text string, i int, escapes bool) int {
	quote := text[i]
	for i++; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\' && escapes:
			i++
		case c == quote && i+1 < len(text) && text[i+1] == quote:
			i++
		case c == quote && escapes && continuation(text, i+1) >= 0:
			// The next part has no E of its own, but its backslashes are escapes too.
			i = continuation(text, i+1)
		case c == quote:
			return i + 1
		}
	}
	return len(text)
}

// continuation returns the offset of the quote that continues a string literal which ends before
// i, or -1. Only whitespace and line comments, with at least one newline, may separate the parts.
func continuation(text string, i int) int {
	newline := false
	for i < len(text) {
		switch c := text[i]; {
		case c == '\'' && newline:
			return i
		case c == ' ' || c >= '\t' && c <= '\r':
			newline = newline || c == '\n' || c == '\r'
			i++
		case strings.HasPrefix(text[i:], "--"):
			i = endOfLine(text, i)
		default:
			return -1
		}
	}
	return -1
}

// endOfNumber returns the end of a numeric literal, including a signed exponent.
func endOfNumber(text string, start int) int {
	i := skipWhile(text, start, func(c byte) bool { return isWordByte(c) || c == '.' })
	if i+1 < len(text) && text[i-1]|0x20 == 'e' && (text[i] == '-' || text[i] == '+') && isDigit(text[i+1]) && !strings.ContainsAny(text[start:i], "xX") {
		return skipWhile(text, i+1, isWordByte)
	}
	return i
}

// endOfOperator returns the end of an operator token. The start of a comment also ends the
// operator.
func endOfOperator(text string, i int) int {
	start := i
	for i < len(text) && isOpByte(text[i]) {
		if i > start && (strings.HasPrefix(text[i:], "--") || strings.HasPrefix(text[i:], "/*")) {
			break
		}
		i++
	}
	return i
}

func skipWhile(text string, i int, f func(byte) bool) int {
	for i < len(text) && f(text[i]) {
		i++
	}
	return i
}

func isWordStart(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c == '_' || c >= 0x80
}

func isWordByte(c byte) bool { return isWordStart(c) || isDigit(c) || c == '$' }

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

func isOpByte(c byte) bool { return strings.IndexByte("+-*/<>=~!@#%^&|`?", c) >= 0 }

func itoa(n int32) string { return strconv.FormatInt(int64(n), 10) }
