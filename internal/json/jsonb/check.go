package jsonb

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/internal/column"
)

// MaxGrowth limits the bytes that expanding exponents may add to one input. Without a limit, an
// array of 1e999 would grow more than a hundredfold.
const MaxGrowth = 16 << 20

// The reasons why valid JSON is not valid jsonb. The first three are PostgreSQL's rules.
var (
	ErrNUL         = errors.New(`jsonb cannot store the character \u0000`)
	ErrSurrogate   = errors.New("jsonb cannot store an unpaired Unicode surrogate")
	ErrNumberRange = errors.New("a number is out of range for jsonb")
	ErrExponent    = fmt.Errorf("a number in exponent notation expands to more than %d digits", maxDigits)
	ErrGrowth      = fmt.Errorf("the jsonb value is too large: expanding its numbers from exponent notation would take more than %d MiB", MaxGrowth>>20)
)

// Check returns one of the errors above if a JSON document is not acceptable as new jsonb input. It
// does not check the syntax. A value that was converted implicitly from json can fail Check, so
// code that only reads values must not call it.
func Check(doc []byte) error {
	_, err := check(doc, 0)
	return err
}

// check is like Check. It also returns growth plus the number of bytes that expanding the exponents
// of doc's numbers would add.
func check(doc []byte, growth int) (_ int, err error) {
	for i := 0; i < len(doc) && err == nil; i++ {
		switch start := i; {
		case doc[i] == '"':
			i, err = checkString(doc, i+1)
		case doc[i]-'0' <= 9:
			for i+1 < len(doc) && isNumberByte(doc[i+1]) {
				i++
			}
			growth, err = checkNumber(doc[start:i+1], growth)
		}
	}
	return growth, err
}

func isNumberByte(b byte) bool {
	return b-'0' <= 9 || b == '.' || b|0x20 == 'e' || b == '+' || b == '-'
}

// checkString starts after an opening quote and returns the position of the closing quote.
func checkString(s []byte, i int) (int, error) {
	for {
		if i, _ = SkipUnescaped(s, i); i >= len(s) || s[i] != '\\' {
			return i, nil
		}
		if codeUnit(s, i) < 0 {
			i += 2
			continue
		}
		var r rune
		if r, i = codePoint(s, i); r == 0 {
			return i, ErrNUL
		} else if r < 0 {
			return i, ErrSurrogate
		}
	}
}

// codePoint decodes the \uXXXX or the surrogate pair at s[i]. r is -1 if there is neither.
func codePoint(s []byte, i int) (r rune, end int) {
	if r = codeUnit(s, i); !utf16.IsSurrogate(r) {
		return r, i + 6
	}
	if r = utf16.DecodeRune(r, codeUnit(s, i+6)); r == utf8.RuneError {
		r = -1
	}
	return r, i + 12
}

// codeUnit decodes the \uXXXX at s[i]. It returns -1 if there is none.
func codeUnit(s []byte, i int) rune {
	if i+6 <= len(s) && s[i] == '\\' && s[i+1] == 'u' {
		if x, err := strconv.ParseUint(string(s[i+2:i+6]), 16, 16); err == nil {
			return rune(x)
		}
	}
	return -1
}

// checkNumber applies the range of PostgreSQL's numeric to an unsigned number without expanding the
// number. It adds the digits that the expansion would add to growth.
func checkNumber(text []byte, growth int) (int, error) {
	const maxExponent = math.MaxInt32/2 - 1 // larger exponents are rejected even if the number is zero
	mantissa, exponent := text, 0
	if at := max(bytes.IndexByte(text, 'e'), bytes.IndexByte(text, 'E')); at >= 0 {
		mantissa = text[:at]
		exponent, _ = strconv.Atoi(string(text[at+1:])) // saturates on overflow
	}
	if exponent > maxExponent || exponent < -maxExponent {
		return growth, ErrNumberRange
	}
	integer, fraction, _ := bytes.Cut(mantissa, []byte("."))
	whole, scale := len(integer)+exponent, len(fraction)-exponent
	if string(integer) == "0" {
		if whole = len(bytes.TrimLeft(fraction, "0")); whole > 0 {
			whole -= scale
		}
	}
	if whole > column.MaxWholeDigits || scale > column.MaxNumericScale {
		return growth, ErrNumberRange
	}
	digits := max(whole, 0) + max(scale, 0)
	if digits > max(maxDigits, len(text)) {
		return growth, ErrExponent
	}
	if growth += max(digits-len(text), 0); growth > MaxGrowth {
		return growth, ErrGrowth
	}
	return growth, nil
}
