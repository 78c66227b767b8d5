package ascii

func HasSign(w string) bool { return w[0] == '-' || w[0] == '+' }

func IsDigit(c byte) bool { return c >= '0' && c <= '9' }

func IsAlpha(c byte) bool { return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= 0x80 }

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
