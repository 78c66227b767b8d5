// Package sqlcompare implements differential testing against PostgreSQL with seeded random
// statements. By default, tests compare with recorded results; with -postgres they query a live
// server.
//
// The package also contains the optimizer oracle, a test that runs random statements (see Dataset
// and Syntax) on Alluvium with different sets of optimizer rules enabled and requires the same
// result each time.
package sqlcompare

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// Null represents NULL in results.
const Null = "∅"

// Result is a statement's rows in PostgreSQL's text format, or the SQLSTATE of its error.
type Result struct {
	Rows [][]string
	// Floats marks the floating-point columns, which are compared with a tolerance.
	Floats []bool
	// Merged is true if the statement deduplicates rows, so either of two equal numbers such as 1.5
	// and 1.50 may appear.
	Merged bool
	Error  string
	Text   string // error message
}

// String returns one line per row, or the SQLSTATE.
func (res *Result) String() string {
	if res.Error != "" {
		return "ERROR " + res.Error
	}
	lines := make([]string, len(res.Rows))
	for i, r := range res.Rows {
		lines[i] = strings.Join(r, "|")
	}
	return strings.Join(lines, "\n")
}

// Sort puts the rows in a canonical order, for statements without ORDER BY. The scale of a number only breaks ties, so
// that rows which Same accepts as equal have the same position.
func (res *Result) Sort() {
	compareValues := func(a, b string) int { return strings.Compare(trimScale(a), trimScale(b)) }
	slices.SortFunc(res.Rows, func(a, b []string) int { return cmp.Or(slices.CompareFunc(a, b, compareValues), slices.Compare(a, b)) })
}

func trimScale(value string) string {
	if !strings.Contains(value, ".") {
		return value
	}
	return strings.TrimSuffix(strings.TrimRight(value, "0"), ".")
}

// Same reports whether two results match. Different errors also match, because PostgreSQL may
// detect another problem first, unless a is an internal or unsupported-feature error.
func Same(res, b *Result) bool {
	if res.Error != "" || b.Error != "" {
		return res.Error == b.Error || res.Error != "" && b.Error != "" && res.Error[:2] != "XX" && res.Error != "0A000"
	}
	return slices.EqualFunc(res.Rows, b.Rows, func(x, y []string) bool { return res.sameRow(x, y) })
}

func (res *Result) sameRow(x, y []string) bool {
	if len(x) != len(y) {
		return false
	}
	for i := range x {
		isFloat := i < len(res.Floats) && res.Floats[i]
		if x[i] != y[i] && !((isFloat || res.Merged) && closeTo(x[i], y[i])) {
			return false
		}
	}
	return true
}

// tolerance is the allowed relative error of floats.
const tolerance = 1e-12

// closeTo reports whether two floats are equal up to summation order.
func closeTo(x, y string) bool {
	a, err1 := strconv.ParseFloat(x, 64)
	b, err2 := strconv.ParseFloat(y, 64)
	return err1 == nil && err2 == nil && math.Abs(a-b) <= tolerance*max(math.Abs(a), math.Abs(b), 1e-3)
}

// Difference formats a statement with the beginning of both results.
func Difference(sql string, got, want *Result) string {
	clip := func(res *Result) string {
		s := res.String()
		if res.Text != "" {
			s += " " + res.Text
		}
		if len(s) > 400 {
			s = s[:400] + "…"
		}
		return s
	}
	return fmt.Sprintf("%s;\n-- here:\n%s\n-- PostgreSQL:\n%s", sql, clip(got), clip(want))
}
