// Package fulltext implements TEXT_MATCH: a tokenizer, a parser for Lucene's core query syntax and
// a matcher. Text indexes and scans share it so that their results agree.
//
// A word is a lower-cased run of letters, marks, digits and underscores. It may contain an
// apostrophe or period between letters, and a period or comma between digits (don't, example.com,
// 3.14). Each Chinese or Japanese character is one word. There are no stop words.
package fulltext

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/rangetable"
)

// MaxWordBytes is the maximum length of a word. A longer word is split into several.
const MaxWordBytes = 255

// knownRunes holds the characters that can be part of a word. Stored text indexes contain words, so the
// tokenizer is part of the segment format, and must not change when Go adopts a newer version of Unicode.
var knownRunes = rangetable.Assigned("17.0.0")

// decodeRune is like utf8.DecodeRune, but also returns utf8.RuneError for a character that is not in knownRunes.
func decodeRune(text []byte) (r rune, size int) {
	if r, size = utf8.DecodeRune(text); r >= utf8.RuneSelf && !unicode.Is(knownRunes, r) {
		r = utf8.RuneError
	}
	return r, size
}

// EachWord calls f for the words of a text in order, until it returns false.
// The word is only valid during the call.
func EachWord(text []byte, f func(word []byte) (more bool)) {
	var buf []byte
	for i := 0; i < len(text); {
		start := i
		end, ascii := wordEnd(text, i)
		if end == i {
			_, n := utf8.DecodeRune(text[i:])
			i += n
			continue
		}
		i = end
		if ascii {
			buf = appendLower(buf[:0], text[start:end])
		} else {
			buf = append(buf[:0], strings.ToLower(string(text[start:end]))...)
		}
		if len(buf) > 0 && !f(buf) {
			return
		}
	}
}

func appendLower(dst, s []byte) []byte {
	for _, c := range s {
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		dst = append(dst, c)
	}
	return dst
}

// wordEnd returns the end of the word that begins at i, or i if no word begins there. It also
// reports whether the word is all ASCII.
func wordEnd(text []byte, i int) (end int, ascii bool) {
	start, ascii := i, true
	var before rune
	for i < len(text) {
		r, n := rune(text[i]), 1
		if r >= utf8.RuneSelf {
			r, n = decodeRune(text[i:])
		}
		switch {
		case i+n-start > MaxWordBytes:
			return i, ascii
		case isSingle(r):
			if i == start {
				return i + n, false
			}
			return i, ascii
		case isWordRune(r):
		case before != 0 && joins(before, r, text[i+n:]):
		default:
			return i, ascii
		}
		ascii = ascii && r < utf8.RuneSelf
		before = r
		i += n
	}
	return i, ascii
}

func isWordRune(r rune) bool {
	if r < utf8.RuneSelf {
		return r == '_' || '0' <= r && r <= '9' || 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z'
	}
	return unicode.In(r, unicode.L, unicode.M, unicode.N)
}

// isSingle reports whether a character is a word of its own.
func isSingle(r rune) bool {
	return r >= 0x2e80 && unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana)
}

// joins reports whether the punctuation r is part of a word, given its neighbors, as in don't or
// 3.14.
func joins(before, r rune, rest []byte) bool {
	after, _ := decodeRune(rest)
	switch r {
	case '\'', '\u2019':
		return unicode.IsLetter(before) && unicode.IsLetter(after)
	case '.':
		return unicode.IsLetter(before) && unicode.IsLetter(after) || unicode.IsDigit(before) && unicode.IsDigit(after)
	case ',':
		return unicode.IsDigit(before) && unicode.IsDigit(after)
	}
	return false
}
