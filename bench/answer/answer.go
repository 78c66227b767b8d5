// Package answer compares query results across engines, and stores them as golden files.
package answer

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

// floatTolerance is the relative difference below which two floats are equal.
const floatTolerance = 1e-9

// Rows is a query result in text format, with nil for NULL.
type Rows = [][]*string

// Parse decodes the output of Format into results by query name.
func Parse(doc []byte) (out map[string]Rows, err error) {
	err = json.Unmarshal(doc, &out)
	return out, err
}

// Format encodes results as JSON, with one row per line.
func Format(answers map[string]Rows) ([]byte, error) {
	b := []byte("{")
	for i, name := range slices.Sorted(maps.Keys(answers)) {
		if i > 0 {
			b = append(b, ',')
		}
		b = fmt.Appendf(b, "\n%q: [", name)
		for k, row := range answers[name] {
			doc, err := json.Marshal(row)
			if err != nil {
				return nil, err
			}
			if k > 0 {
				b = append(b, ',')
			}
			b = append(append(b, '\n'), doc...)
		}
		b = append(b, ']')
	}
	return append(b, "\n}\n"...), nil
}

// Same returns an error unless a and b are equal as multisets of rows. Integers and strings must
// match exactly, other numbers within a relative tolerance of 1e-9.
func Same(a, b Rows) error {
	if len(a) != len(b) {
		return fmt.Errorf("row counts differ: %d and %d", len(a), len(b))
	}
	if firstDifference(a, b) < 0 {
		return nil
	}
	a, b = sortedRows(a), sortedRows(b)
	if i := firstDifference(a, b); i >= 0 {
		return fmt.Errorf("row %s does not match row %s", showRow(a[i]), showRow(b[i]))
	}
	return nil
}

// SameRounded is like Same, but decimals may differ by less than one unit in the last place of the
// less precise value.
func SameRounded(a, b Rows) error { return Same(roundedLike(a, b, nearlyEqual), b) }

// SameExceptTies is like Same, but a decimal in a may exceed that in b by one unit in the last place. That
// happens if b's engine rounds a floating-point quotient: 23/40 is slightly below 0.575, and becomes 0.57.
func SameExceptTies(a, b Rows) error { return Same(roundedLike(a, b, isRoundedUp), b) }

// roundedLike returns a copy of a in which the values that match b's are replaced by those.
func roundedLike(a, b Rows, match func(a, b string) bool) Rows {
	if len(a) != len(b) {
		return a
	}
	out := make(Rows, len(a))
	for i, row := range a {
		out[i] = slices.Clone(row)
		for k, v := range row {
			if k < len(b[i]) && v != nil && b[i][k] != nil && match(*v, *b[i][k]) {
				out[i][k] = b[i][k]
			}
		}
	}
	return out
}

func nearlyEqual(a, b string) bool {
	x, err1 := strconv.ParseFloat(a, 64)
	y, err2 := strconv.ParseFloat(b, 64)
	digits := min(fractionDigits(a), fractionDigits(b))
	return err1 == nil && err2 == nil && digits > 0 && math.Abs(x-y) < math.Pow10(-digits)
}

func isRoundedUp(a, b string) bool {
	x, err1 := strconv.ParseFloat(a, 64)
	y, err2 := strconv.ParseFloat(b, 64)
	digits := fractionDigits(a)
	return err1 == nil && err2 == nil && digits > 0 && math.Abs((x-y)*math.Pow10(digits)-1) < 1e-3
}

func fractionDigits(s string) int {
	_, fraction, _ := strings.Cut(s, ".")
	return len(fraction)
}

// firstDifference returns the first position where rows differ, or -1.
func firstDifference(a, b Rows) int {
	for i := range a {
		if !slices.EqualFunc(a[i], b[i], sameValue) {
			return i
		}
	}
	return -1
}

func sameValue(a, b *string) bool {
	switch {
	case a == nil || b == nil:
		return a == b
	case *a == *b:
		return true
	case isInteger(*a) && isInteger(*b):
		return false
	}
	x, err1 := strconv.ParseFloat(*a, 64)
	y, err2 := strconv.ParseFloat(*b, 64)
	return err1 == nil && err2 == nil && math.Abs(x-y) <= floatTolerance*max(math.Abs(x), math.Abs(y))
}

func isInteger(s string) bool {
	return strings.Trim(strings.TrimPrefix(s, "-"), "0123456789") == ""
}

// sortedRows orders rows by their text.
func sortedRows(rows Rows) Rows {
	out := slices.Clone(rows)
	slices.SortFunc(out, func(a, b []*string) int { return strings.Compare(showRow(a), showRow(b)) })
	return out
}

func showRow(row []*string) string {
	var b strings.Builder
	for i, v := range row {
		if i > 0 {
			b.WriteString(" | ")
		}
		if v == nil {
			b.WriteString("NULL")
			continue
		}
		b.WriteString(*v)
	}
	return b.String()
}
