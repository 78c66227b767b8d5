package column

import (
	"math/big"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

func numeric(t testing.TB, s string) Numeric {
	t.Helper()
	n, err := ParseNumeric(s)
	if err != nil {
		t.Fatalf("%s: %v", s, err)
	}
	return n
}

func TestParseNumeric(t *testing.T) {
	f := func(s, want string) {
		t.Helper()
		n, err := ParseNumeric(s)
		got := n.String()
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%q: %.100s, want %s", s, got, want)
		}
	}
	f(" -1.50 ", "-1.50")
	f("1e40", "1"+strings.Repeat("0", 40))
	f("-12e-42", "-0."+strings.Repeat("0", 40)+"12")
	f("0e999999", "0")
	f("nan", "NaN")
	f("1e131072", ErrNumericOverflow.Error())
	f("1e-16384", ErrNumericOverflow.Error())
	f("1e999999999", ErrNumericOverflow.Error())
	f("1e9999999999", ErrNumericSyntax.Error())
	f("1.2.3", ErrNumericSyntax.Error())
	f("", ErrNumericSyntax.Error())
}

func TestDigitCount(t *testing.T) {
	for _, n := range []int{0, 1, 18, 19, 20, 38, 39, 77, 100, 1000, 16383} {
		p := Pow10(n)
		if got := DigitCount(p); got != n+1 {
			t.Errorf("10^%d has %d digits", n, got)
		}
		if got := DigitCount(new(big.Int).Sub(big.NewInt(1), p)); n > 0 && got != n {
			t.Errorf("1 - 10^%d has %d digits", n, got)
		}
	}
}

// TestWideRows checks that every vector copy operation preserves both inline and out-of-line
// numerics.
func TestWideRows(t *testing.T) {
	texts := []string{"1.5", "1e40", "-1e-300", "NaN", "-123456789012345678901234567890123456789012345.678"}
	v := New(schema.Numeric, 0)
	for _, s := range texts {
		v.AppendNumeric(numeric(t, s))
		v.AppendNull()
	}
	check := func(what string, got *Vector, first int) {
		t.Helper()
		for i := range got.N {
			want := numeric(t, texts[(first+i)/2])
			switch row := got.Value(i); {
			case (first+i)%2 == 1:
				if !row.Null {
					t.Errorf("%s: row %d is not NULL", what, i)
				}
			case row.Numeric().String() != want.String() || got.Numeric(i).String() != want.String():
				t.Errorf("%s: row %d is %s, want %s", what, i, row.Numeric(), want)
			}
		}
	}
	check("made", v, 0)
	check("slice", v.Slice(3, 10), 3)
	c := New(schema.Numeric, 0)
	for i := range v.N {
		c.AppendFrom(v, i)
	}
	check("appended", c, 0)
	d := &Vector{Type: v.Type, N: 2, Decimals: append([]Decimal(nil), v.Decimals[2:4]...)}
	d.AdoptWide(v, 0)
	check("adopted", d.Slice(0, 1), 2)
	if len(d.Data) >= len(v.Data) {
		t.Error("digits of other rows were copied")
	}
	if f := NewConst(v.Value(2), 1000).Flatten(); f.Numeric(999).String() != "1"+strings.Repeat("0", 40) {
		t.Errorf("flattened: the last row is %s", f.Numeric(999))
	}
}

func TestWideValueCodec(t *testing.T) {
	b := AppendValue(nil, NumericValue(schema.Numeric, numeric(t, "-1e45")))
	x, n, err := DecodeValue(b)
	if err != nil || n != len(b) || x.Numeric().Cmp(numeric(t, "-1e45")) != 0 {
		t.Fatalf("%v, %d of %d bytes, %v", x.Numeric(), n, len(b), err)
	}
	for i := range b {
		if _, _, err := DecodeValue(b[:i]); err == nil {
			t.Errorf("%d bytes were read as a value", i)
		}
	}
	// The out-of-line (wide) encoding is invalid for a number that fits a Decimal.
	if _, _, err := DecodeValue([]byte{byte(schema.TypeNumeric), 1, DecimalWide, 4, 0, 0, 0, 7}); err == nil {
		t.Error("a short number was read as a wide one")
	}
}

func TestCompareWideNumerics(t *testing.T) {
	value := func(s string) Value { return NumericValue(schema.Numeric, numeric(t, s)) }
	values := []Value{DecimalValue(NaN), NumericValue(schema.Numeric, Numeric{Infinity: 1}), NumericValue(schema.Numeric, Numeric{Infinity: -1})}
	zeros := strings.Repeat("0", 300)
	for _, s := range []string{"0", "0." + zeros, "1", "1." + zeros, "1." + zeros + "1", "3", "4." + zeros, "9e37", "1e38", "2e38", "9e38",
		"1." + zeros[:37], "1e-38", "1e-253", "10e-254", "1e-254", "255e-300", "256e-300", "257e-300", "1e1000"} {
		values = append(values, value(s), value("-"+s))
	}
	for _, a := range values {
		for _, b := range values {
			if got, want := CompareNumerics(a, b), a.Numeric().Cmp(b.Numeric()); got != want {
				t.Errorf("%v and %v: got %d, want %d", a.Numeric(), b.Numeric(), got, want)
			}
		}
	}
	small, one, huge, tiny := value("1e-38"), value("1"), value("9e131000"), value("1e-16000")
	if n := testing.AllocsPerRun(1, func() {
		CompareNumerics(one, huge)
		CompareNumerics(tiny, one)
		CompareNumerics(huge, huge)
		CompareNumerics(one, small)
	}); n > 0 {
		t.Errorf("got %v allocations, want none", n)
	}
}

// Parsing the zeros as digits takes quadratic time, and regrows the coefficient hundreds of times.
func TestParseNumericMultipliesByExponent(t *testing.T) {
	power := testing.AllocsPerRun(5, func() { Pow10(131000) })
	if parse := testing.AllocsPerRun(5, func() { numeric(t, "9e131000") }); parse > 2*power+20 {
		t.Errorf("%v allocations, but the power of ten takes only %v", parse, power)
	}
}

func BenchmarkParseNumericExponent(b *testing.B) {
	for b.Loop() {
		numeric(b, "9e131000")
	}
}
