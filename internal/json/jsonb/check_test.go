package jsonb

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
)

// The expected errors match PostgreSQL 15, except that PostgreSQL accepts the numbers listed under
// ErrExponent.
func TestCheck(t *testing.T) {
	for want, docs := range map[error][]string{
		ErrExponent: {"1e1000", "1e-1001", "0e-1001", "1e131071", "-0.1e131072", "0.01e131073", "1e-16383"},
		nil: {"1e999", "1e-1000", "0e1073741822", "1e0000000000001", `"\\u0000"`, `"\"1e999999"`, `"\ud83d\ude00\ufffd"`,
			strings.Repeat("9", 131072)},
		ErrNumberRange: {"1e131072", "-10E+131071", "0e1073741823", "0e99999999999999999999", "1e-99999999999999999999", "1.0e-16383", "0e-16384",
			strings.Repeat("9", 131073), "0." + strings.Repeat("0", 16384)},
		ErrNUL:       {`"\u0000"`, `"\\\u0000"`, `{"\u0000":1}`, `{"a":"\u0000","a":1}`},
		ErrSurrogate: {`"\ud800"`, `"\udc00"`, `"\ud800\u0000"`},
	} {
		for _, doc := range docs {
			for _, depth := range []int{0, maxFastDepth + 1} {
				text := []byte(strings.Repeat("[", depth) + doc + strings.Repeat("]", depth))
				if _, err := new(Parser).Append(nil, text); !errors.Is(err, want) || !errors.Is(Check(text), want) {
					t.Errorf("%.40s at depth %d: got %v and %v, want %v", doc, depth, err, Check(text), want)
				}
				if _, err := Canonical(text); err != nil {
					t.Errorf("%.40s is not readable: %v", doc, err)
				}
			}
		}
	}
}

func TestAcceptedNumbersHaveNoExponent(t *testing.T) {
	for _, mantissa := range []string{"0", "-0.00", "1", "-12.50", "0.001", strings.Repeat("7", 1500)} {
		for _, around := range []int{-maxDigits, 0, maxDigits} {
			for e := around - 8; e <= around+8; e++ {
				if got, err := new(Parser).Append(nil, fmt.Appendf(nil, "%se%d", mantissa, e)); err == nil && bytes.ContainsRune(got, 'e') {
					t.Errorf("%.20se%d is not expanded", mantissa, e)
				}
			}
		}
	}
}
