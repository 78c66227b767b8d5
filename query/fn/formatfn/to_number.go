package formatfn

import (
	"math/big"
	"strings"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/mathfn"
	"github.com/alluviumdb/alluvium/query/internal/ascii"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// toNumber implements to_number. Each template position consumes one character, and input past the
// end of the template is ignored.
func toNumber(c *fn.Call, i int) error {
	f, err := fn.Memoize(c, func() (*numFormat, error) { return parseNumFormat(c.Str(1, i)) }, 1)
	if err != nil {
		return err
	}
	if c.Str(1, i) == "" {
		return c.PutNull()
	}
	if f.sci || f.roman {
		name := map[bool]string{true: "EEEE", false: "RN"}[f.sci]
		return sqlerr.New(sqlerr.FeatureNotSupported, "%q not supported for input", name)
	}
	r := numReader{f: f, s: c.Str(0, i)}
	r.run()
	text := strings.TrimSuffix(string(r.out), ".")
	if strings.Trim(text, ".") == "" {
		return sqlerr.New(sqlerr.InvalidText, "invalid input syntax for type numeric: %q", string(r.sign)+text)
	}
	d, err := column.ParseNumeric(text)
	if err != nil {
		return pgtype.ErrNumericRange
	}
	if len(strings.TrimLeft(text[:min(r.whole, len(text))], "0")) > f.ints {
		return sqlerr.New(sqlerr.NumericOutOfRange, "numeric field overflow")
	}
	if f.shift > 0 {
		unit, err := mathfn.PowInt(column.Numeric{Coef: big.NewInt(10)}, -f.shift)
		if err != nil {
			return err
		}
		d = kernel.MulNumeric(d, unit)
	}
	if r.sign == '-' {
		d = pgtype.NegNumeric(d)
	}
	return c.PutNumeric(d, nil)
}

// numReader parses a number according to a template.
type numReader struct {
	f          *numFormat
	s          string
	pos        int
	sign       byte // '-', '+', or ' ' until a sign is read
	out        []byte
	whole, dec int // digits read before and after the decimal point
	point      bool
}

func (r *numReader) end() bool { return r.pos >= len(r.s) }

func (r *numReader) run() {
	r.sign = ' '
	for _, t := range r.f.tokens {
		if r.end() {
			return
		}
		switch t {
		case "9", "0", ".":
			r.digit(t)
			r.pos++
		case ",":
			if r.s[r.pos] == ',' && !r.f.fill {
				r.pos++
			}
		case "L":
			r.skip(1)
		case "TH", "th":
			r.skip(2)
		case "MI", "PL", "SG":
			r.signAt(t)
		case "S", "PR", "RN":
		default:
			r.literal(strings.TrimPrefix(t, "\x00"))
		}
	}
}

// literal skips one input character per template character, without comparing them.
func (r *numReader) literal(t string) {
	for range utf8.RuneCountInString(t) {
		if r.end() {
			return
		}
		_, n := utf8.DecodeRuneInString(r.s[r.pos:])
		r.pos += n
	}
}

// skip skips up to n characters that cannot be part of a number.
func (r *numReader) skip(n int) {
	for range n {
		if r.end() || strings.IndexByte("0123456789.,+-", r.s[r.pos]) >= 0 {
			return
		}
		r.literal(" ")
	}
}

func (r *numReader) signAt(t string) {
	switch c := r.s[r.pos]; {
	case c == '-' && t != "PL", c == '+' && t != "MI":
		r.sign = c
		r.pos++
	default:
		r.skip(1)
	}
}

// digit reads a digit or the decimal point, and a leading or trailing sign. The caller advances
// past the character.
func (r *numReader) digit(t string) {
	if r.s[r.pos] == ' ' {
		r.pos++
	}
	if r.end() {
		return
	}
	if r.sign == ' ' && t != "." && r.whole+r.dec == 0 {
		r.leadingSign()
	}
	if r.end() {
		return
	}
	read := false
	switch c := r.s[r.pos]; {
	case ascii.IsDigit(c):
		if r.point && r.dec == r.f.fracs {
			return
		}
		r.out = append(r.out, c)
		read = true
		if r.point {
			r.dec++
		} else {
			r.whole++
		}
	case c == '.' && r.f.point && !r.point:
		r.out = append(r.out, '.')
		r.point, read = true, true
	}
	if r.sign == ' ' && r.whole+r.dec > 0 {
		r.trailingSign(read)
	}
}

func (r *numReader) leadingSign() {
	if r.f.sign == "S" && !r.f.signFirst {
		if c := r.s[r.pos]; c != '-' && c != '+' {
			return
		}
	}
	switch c := r.s[r.pos]; {
	case c == '-', r.f.sign == "PR" && c == '<':
		r.sign = '-'
	case c == '+':
		r.sign = '+'
	default:
		return
	}
	r.pos++
}

func (r *numReader) trailingSign(read bool) {
	at := r.pos
	switch {
	case r.f.sign == "S" && read:
		at++
	case read || r.f.sign != "MI" && r.f.sign != "PL" && r.f.sign != "SG":
		return
	}
	if at < len(r.s) && (r.s[at] == '-' || r.s[at] == '+') {
		r.sign, r.pos = r.s[at], at
	}
}
