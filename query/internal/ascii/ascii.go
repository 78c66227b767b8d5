// Package ascii classifies bytes for the parsers of dates, time zones and format templates.
package ascii

// HasSign reports whether w, which must not be empty, starts with + or -.
func HasSign(w string) bool { return w[0] == '-' || w[0] == '+' }

// IsDigit reports whether c is a decimal digit.
func IsDigit(c byte) bool { return c >= '0' && c <= '9' }

// IsAlpha reports whether c is an ASCII letter or part of a multi-byte character.
func IsAlpha(c byte) bool { return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= 0x80 }

// IsBlank reports whether c is ASCII white space.
func IsBlank(c byte) bool { return c == ' ' || c >= '\t' && c <= '\r' }

// SkipWhile returns the index of the first byte at or after i that does not satisfy f, or len(s).
func SkipWhile(s string, i int, f func(byte) bool) int {
	n := i
	for n < len(s) && f(s[n]) {
		n++
	}
	return n
}

// AllDigits reports whether s is one or more ASCII digits.
func AllDigits(s string) bool {
	for i := range len(s) {
		if !IsDigit(s[i]) {
			return false
		}
	}
	return s != ""
}
