package jsonnum

import "testing"

// Segment files store only the float and the scale, so the text must not change with the architecture
// or with strconv's choice among equally short forms. A round trip would not detect such a change.
func TestStoredNumbersKeepTheirText(t *testing.T) {
	for _, c := range []struct {
		f     float64
		scale int
		text  string
	}{
		{0, 2, "0.00"},
		{0.1, 18, "0.100000000000000000"},
		{-1e-22, 22, "-0.0000000000000000000001"},
		{0x1.3333333333334p-2, 17, "0.30000000000000004"},
		{9999999999999.99, 2, "9999999999999.99"},
		{1e13, 2, "10000000000000.00"},
		{1 << 59, 0, "576460752303423500"},
		// These floats lie halfway between two shortest forms.
		{1<<50 + 0.25, 1, "1125899906842624.2"},
		{1<<50 + 0.75, 1, "1125899906842624.8"},
		{1 + 0x1p-17, 16, "1.0000076293945312"},
		{1 + 0x3p-17, 16, "1.0000228881835938"},
	} {
		if got := string(Append(nil, c.f, int64(c.scale))); got != c.text {
			t.Errorf("Append(%x, %d) = %s, want %s", c.f, c.scale, got, c.text)
		}
		if f, scale, ok := Parse([]byte(c.text)); !ok || f != c.f || scale != c.scale {
			t.Errorf("Parse(%s) = %x, %d, %t", c.text, f, scale, ok)
		}
	}
}
