package formatfn

import (
	"math"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/castfn"
	"github.com/alluviumdb/alluvium/query/internal/ascii"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// registerNumberChar registers to_char and to_number on number templates.
func registerNumberChar(r *fn.Registry) {
	for _, t := range []string{"int4", "int8", "float4", "float8", "numeric"} {
		r.Row("to_char("+t+",text) text", func(c *fn.Call, i int) error {
			f, err := fn.Memoize(c, func() (*numFormat, error) { return parseNumFormat(c.Str(1, i)) }, 1)
			if err != nil {
				return err
			}
			text, neg, err := roundedText(c, i, f)
			if err != nil {
				return err
			}
			if whole, _, _ := strings.Cut(text, "."); f.roman {
				if _, err := strconv.ParseInt(whole, 10, 32); err != nil {
					return pgtype.IntRangeError(schema.Int32)
				}
			}
			return c.PutStr(f.print(c.Args[0].Kind(), text, neg))
		})
	}
	r.Row("to_number(text,text) numeric", toNumber)
}

// numFormat is a parsed number template.
type numFormat struct {
	tokens    []string // patterns such as "9", "0", "." or "MI", and literal text
	ints      int      // digit positions before the point
	fracs     int
	zeroFrom  int // position of the first 0 before the point, or ints if none
	lastZero  int // minimum number of fraction digits in fill mode (FM)
	shift     int // the V pattern multiplies the value by 10^shift
	fill      bool
	sci       bool
	roman     bool
	lower     bool   // lower-case Roman numerals (rn)
	sign      string // sign pattern: "S", "MI", "SG", "PL", "PR" or ""
	signFirst bool   // the S (sign) pattern precedes the digits
	point     bool
}

// maxNumDigits bounds the digits of a number template.
const maxNumDigits = 100

var numTokens = []string{"EEEE", "PR", "MI", "PL", "SG", "TH", "RN", "FM", "9", "0", ".", "D", ",", "G", "S", "L", "V", "B", "C"}

func parseNumFormat(s string) (*numFormat, error) {
	if err := checkTemplate(s); err != nil {
		return nil, err
	}
	f := &numFormat{zeroFrom: -1}
	afterV := false
	for s != "" {
		if rest, ok := strings.CutPrefix(s, `\"`); ok {
			f.tokens, s = append(f.tokens, `"`), rest
			continue
		}
		if s[0] == '"' {
			text, rest := quotedText(s[1:])
			f.tokens = append(f.tokens, "\x00"+text)
			s = rest
			continue
		}
		tok := ""
		for _, t := range numTokens {
			if len(s) >= len(t) && strings.EqualFold(s[:len(t)], t) {
				tok = t
				break
			}
		}
		if tok == "" {
			f.tokens = append(f.tokens, "\x00"+s[:1])
			s = s[1:]
			continue
		}
		written := s[:len(tok)]
		s = s[len(tok):]
		f.lower = f.lower || written == "rn"
		if written == "th" {
			tok = written
		}
		if err := f.add(tok, &afterV); err != nil {
			return nil, err
		}
	}
	if f.ints+f.fracs > maxNumDigits {
		return nil, sqlerr.New(sqlerr.InvalidParameter, "number template has more than %d digits", maxNumDigits)
	}
	if f.zeroFrom < 0 {
		f.zeroFrom = f.ints
	}
	return f, nil
}

func (f *numFormat) add(tok string, afterV *bool) error {
	switch tok {
	case "FM":
		f.fill = true
		return nil
	case "B", "C":
		return nil // PostgreSQL also ignores these patterns
	case "EEEE":
		f.sci = true
		return nil
	case "RN":
		f.roman = true
	case "9", "0":
		if f.sign == "PR" {
			return sqlerr.New(sqlerr.SyntaxError, "%q must be ahead of \"PR\"", tok)
		}
		f.digit(tok, *afterV)
	case ".", "D":
		if f.point {
			return sqlerr.New(sqlerr.SyntaxError, "multiple decimal points")
		}
		f.point, tok = true, "."
	case "G":
		tok = ","
	case "V":
		*afterV = true
		return nil
	case "S", "MI", "SG", "PL", "PR":
		if tok == "S" && f.ints+f.fracs == 0 {
			f.signFirst = true
		}
		f.sign = tok
	}
	f.tokens = append(f.tokens, tok)
	return nil
}

func (f *numFormat) digit(tok string, afterV bool) {
	if f.point {
		f.fracs++
		if tok == "0" {
			f.lastZero = f.fracs
		}
		return
	}
	if tok == "0" && f.zeroFrom < 0 {
		f.zeroFrom = f.ints
	}
	f.ints++
	if afterV {
		f.shift++
	}
}

// roundedText formats the absolute value of argument 0, rounded to the template's fractional
// digits.
func roundedText(c *fn.Call, i int, f *numFormat) (text string, neg bool, err error) {
	v := c.Args[0]
	if v.Kind() == schema.KindFloat32 || v.Kind() == schema.KindFloat64 {
		x := castfn.FloatAt(v, fn.RowIndex(v, i))
		if math.IsNaN(x) || math.IsInf(x, 0) {
			return specialText(x, f)
		}
		if v.Kind() == schema.KindFloat32 { // V multiplies in the precision of the argument
			x = float64(float32(x) * float32(math.Pow10(f.shift)))
		} else {
			x *= math.Pow10(f.shift)
		}
		if f.sci {
			return strconv.FormatFloat(math.Abs(x), 'e', f.fracs, 64), x < 0, nil
		}
		fracs := f.fractionDigits(v.Kind(), strconv.FormatFloat(math.Abs(x), 'f', 0, 64))
		return strconv.FormatFloat(math.Abs(x), 'f', fracs, 64), x < 0, nil
	}
	n := c.Numeric(0, i)
	if n.IsSpecial() {
		return specialText(n.Float64(), f)
	}
	if neg = n.Coef.Sign() < 0; neg {
		n = pgtype.NegNumeric(n)
	}
	if f.sci {
		return scientific(n, f.fracs), neg, nil
	}
	n = kernel.MulNumeric(n, column.Numeric{Coef: column.Pow10(f.shift)})
	n = n.Rescale(f.fracs)
	return n.String(), neg && n.Coef.Sign() != 0, nil // unlike a float, a numeric has no negative zero
}

// fractionDigits returns the number of digits to print after whole, the integer part of a number of the given kind.
// Digits beyond the precision of a float are left out. As in PostgreSQL, the letters of Infinity and NaN count as digits.
func (f *numFormat) fractionDigits(kind schema.Kind, whole string) int {
	switch kind {
	case schema.KindFloat32:
		return min(f.fracs, max(6-len(whole), 0))
	case schema.KindFloat64:
		return min(f.fracs, max(15-len(whole), 0))
	}
	return f.fracs
}

// specialText formats NaN and the infinities, which roundedText does not handle.
func specialText(x float64, f *numFormat) (text string, neg bool, err error) {
	switch {
	case f.sci:
		return strings.Repeat("#", f.ints) + "." + strings.Repeat("#", f.fracs+len("e+00")), false, nil
	case math.IsNaN(x):
		return "NaN", false, nil
	}
	return "Infinity", x < 0, nil
}

// print formats a rounded number of the given kind.
func (f *numFormat) print(kind schema.Kind, text string, neg bool) string {
	switch {
	case f.roman:
		return f.printRoman(text, neg)
	case f.sci:
		return map[bool]string{true: "-", false: map[bool]string{true: "", false: " "}[f.fill]}[neg] + text
	}
	whole, frac, _ := strings.Cut(text, ".")
	whole = strings.TrimLeft(whole, "0")
	if len(whole) > f.ints || f.ints == 0 {
		hashes := len(frac)
		if !ascii.IsDigit(text[0]) {
			hashes = f.fractionDigits(kind, text)
		}
		whole, frac = strings.Repeat("#", f.ints), strings.Repeat("#", hashes)
	}
	if whole == "" && f.zeroFrom == f.ints && (f.fracs == 0 || f.fill && f.lastZero == 0 && strings.Trim(frac, "0") == "") && f.ints > 0 {
		whole = "0"
	}
	p := numPrinter{f: f, whole: whole, frac: frac, neg: neg, pad: f.ints - len(whole)}
	return p.run()
}

func (f *numFormat) printRoman(text string, neg bool) string {
	whole, _, _ := strings.Cut(text, ".")
	n, err := strconv.Atoi(whole)
	out := "###############"
	if err == nil && !neg && n > 0 && n < 4000 {
		out = roman(n)
	}
	if f.lower {
		out = strings.ToLower(out)
	}
	if !f.fill {
		for len(out) < 15 {
			out = " " + out
		}
	}
	return out
}

func roman(n int) string {
	var b strings.Builder
	for _, r := range []struct {
		n int
		s string
	}{{1000, "M"}, {900, "CM"}, {500, "D"}, {400, "CD"}, {100, "C"}, {90, "XC"}, {50, "L"}, {40, "XL"},
		{10, "X"}, {9, "IX"}, {5, "V"}, {4, "IV"}, {1, "I"}} {
		for n >= r.n {
			b.WriteString(r.s)
			n -= r.n
		}
	}
	return b.String()
}

// numPrinter fills a number template with digits.
type numPrinter struct {
	f           *numFormat
	whole, frac string
	neg         bool
	pad         int // leading positions without a digit
	pos, fpos   int
	started     bool // the leading sign and at least one digit have been printed
	out         strings.Builder
}

func (p *numPrinter) run() string {
	inFrac := false
	for _, t := range p.f.tokens {
		switch t {
		case "9", "0":
			if inFrac {
				p.fraction()
			} else {
				p.digit()
			}
		case ".":
			p.start()
			if p.frac != "" || p.f.ints == 0 || strings.HasPrefix(p.whole, "#") {
				p.out.WriteByte('.')
			}
			inFrac = true
		case ",":
			p.comma()
		case "S", "MI", "SG", "PL", "PR":
			p.sign(t)
		case "L":
			p.out.WriteByte(' ')
		case "TH", "th":
			if p.neg || p.f.point || strings.HasPrefix(p.whole, "#") {
				continue
			}
			end := strings.ToLower(ordinal("0" + p.whole))
			if t == "TH" {
				end = strings.ToUpper(end)
			}
			p.out.WriteString(end)
		default:
			p.out.WriteString(strings.TrimPrefix(t, "\x00"))
		}
	}
	if p.f.sign == "PR" {
		p.close()
	}
	return p.out.String()
}

// close ends a number with the PR pattern, which prints negative numbers in angle brackets.
func (p *numPrinter) close() {
	switch {
	case p.neg:
		p.out.WriteByte('>')
	case !p.f.fill:
		p.out.WriteByte(' ')
	}
}

// start prints the sign that immediately precedes the first digit.
func (p *numPrinter) start() {
	if p.started {
		return
	}
	p.started = true
	switch {
	case p.f.sign == "PR" && p.neg:
		p.out.WriteByte('<')
	case p.f.sign == "S" && p.f.signFirst:
		p.out.WriteByte(map[bool]byte{true: '-', false: '+'}[p.neg])
	case p.f.sign == "S" || p.f.sign == "MI" || p.f.sign == "SG":
	case p.f.sign == "PL" && !p.neg:
		if !p.f.fill {
			p.out.WriteByte(' ')
		}
	case p.neg && p.f.sign != "PL":
		p.out.WriteByte('-')
	case p.neg:
		p.out.WriteByte('-')
	case !p.f.fill:
		p.out.WriteByte(' ')
	}
}

func (p *numPrinter) digit() {
	k := p.pos
	p.pos++
	switch {
	case k >= p.pad:
		p.start()
		p.out.WriteByte(p.whole[k-p.pad])
	case k >= p.f.zeroFrom:
		p.start()
		p.out.WriteByte('0')
	case !p.f.fill:
		p.out.WriteByte(' ')
	}
}

func (p *numPrinter) fraction() {
	k := p.fpos
	p.fpos++
	if k >= len(p.frac) {
		return
	}
	if p.f.fill && k >= p.f.lastZero && strings.Trim(p.frac[k:], "0") == "" {
		return
	}
	p.out.WriteByte(p.frac[k])
}

func (p *numPrinter) comma() {
	switch {
	case p.started:
		p.out.WriteByte(',')
	case !p.f.fill:
		p.out.WriteByte(' ')
	}
}

func (p *numPrinter) sign(t string) {
	switch t {
	case "S":
		if !p.f.signFirst {
			p.out.WriteByte(map[bool]byte{true: '-', false: '+'}[p.neg])
		}
	case "SG":
		p.out.WriteByte(map[bool]byte{true: '-', false: '+'}[p.neg])
	case "MI":
		if p.neg {
			p.out.WriteByte('-')
		} else if !p.f.fill {
			p.out.WriteByte(' ')
		}
	case "PL":
		if !p.neg {
			p.out.WriteByte('+')
		} else if !p.f.fill {
			p.out.WriteByte(' ')
		}
	}
}

// scientific formats a non-negative number as d.ddde+xx. As in PostgreSQL, a mantissa that rounds
// up to 10 is not renormalized.
func scientific(n column.Numeric, fraction int) string {
	exp := 0
	if n.Coef.Sign() != 0 {
		exp = n.WholeDigits() - 1
	}
	digits := column.Numeric{Coef: n.Scaled(fraction - exp), Scale: fraction}.String()
	sign := "+"
	if exp < 0 {
		sign, exp = "-", -exp
	}
	if exp < 10 {
		sign += "0"
	}
	return digits + "e" + sign + strconv.Itoa(exp)
}
