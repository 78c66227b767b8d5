// Package sqlcompare asks random questions of this engine and of PostgreSQL and
// compares the answers. A seed makes the tables and statements, so that a
// difference can be seen again; `go test` compares with answers that PostgreSQL
// gave before, and with -postgres it asks a live one. The optimizer oracle (Dataset, Syntax) also
// compares this engine with itself under different sets of optimizer rules.
package sqlcompare

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// Null is how answers write NULL.
const Null = "∅"

// Answer is what a statement gave: rows in PostgreSQL's text form, or the SQLSTATE
// of its error.
type Answer struct {
	Rows [][]string
	// Floats tells which columns are floats, whose last digits may differ.
	Floats []bool
	// Merged tells that equal rows became one: of numbers that are equal and written
	// otherwise, such as 1.5 and 1.50, any may stand for them.
	Merged bool
	Error  string
	Text   string // of the error
}

// String prints an answer as it is recorded.
func (a *Answer) String() string {
	if a.Error != "" {
		return "ERROR " + a.Error
	}
	lines := make([]string, len(a.Rows))
	for i, r := range a.Rows {
		lines[i] = strings.Join(r, "|")
	}
	return strings.Join(lines, "\n")
}

// Sort brings the rows into an order of their own, for statements that ask for none.
func (a *Answer) Sort() {
	slices.SortFunc(a.Rows, slices.Compare[[]string])
}

// Same reports whether two answers are equal. Two errors are, whatever they say,
// unless one is of the engine itself: PostgreSQL may find another fault first.
func Same(a, b *Answer) bool {
	if a.Error != "" || b.Error != "" {
		return a.Error == b.Error || a.Error != "" && b.Error != "" && a.Error[:2] != "XX" && a.Error != "0A000"
	}
	return slices.EqualFunc(a.Rows, b.Rows, func(x, y []string) bool { return a.sameRow(x, y) })
}

func (a *Answer) sameRow(x, y []string) bool {
	if len(x) != len(y) {
		return false
	}
	for i := range x {
		isFloat := i < len(a.Floats) && a.Floats[i]
		if x[i] != y[i] && !((isFloat || a.Merged) && closeTo(x[i], y[i])) {
			return false
		}
	}
	return true
}

// tolerance is the part of a float by which sums may differ.
const tolerance = 1e-12

// closeTo reports whether two floats differ by what the order of a sum can do.
func closeTo(x, y string) bool {
	a, err1 := strconv.ParseFloat(x, 64)
	b, err2 := strconv.ParseFloat(y, 64)
	return err1 == nil && err2 == nil && math.Abs(a-b) <= tolerance*max(math.Abs(a), math.Abs(b), 1e-3)
}

// Difference prints two answers side by side, the first lines of each.
func Difference(sql string, got, want *Answer) string {
	clip := func(a *Answer) string {
		s := a.String()
		if a.Text != "" {
			s += " " + a.Text
		}
		if len(s) > 400 {
			s = s[:400] + "…"
		}
		return s
	}
	return fmt.Sprintf("%s;\n-- here:\n%s\n-- PostgreSQL:\n%s", sql, clip(got), clip(want))
}
