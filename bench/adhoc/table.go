package adhoc

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/bench/data"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// start is the earliest timestamp in the generated data. Every table covers the time from start to
// start + span, regardless of the scale.
var start = time.Date(2025, 3, 1, 0, 0, 0, 0, time.UTC)

const span = 30 * 24 * time.Hour

// role describes how the query fuzzer may use a column.
type role int

const (
	category   role = iota // a column with few distinct values
	identifier             // a column with many distinct values
	measure                // a numeric column without negative values
	eventTime
	freeText
	tagList // an array of strings
)

// column generates the values of a column and describes them to the fuzzer.
type column struct {
	name string
	typ  schema.Type
	role role
	// constant is a template fragment that expands to a typical literal for this column. For a
	// free-text column, it expands to an unquoted search term.
	constant string
	nullable bool
	write    func(w *data.Writer, r *data.Rand, row int)
}

// table is a generated table.
type table struct {
	name    string
	rows    int
	columns []column
	// entity and sequence name two columns that together identify a row. The fuzzer partitions
	// windows by entity and orders them by sequence. They are empty for dimension tables.
	entity, sequence string
	// references lists the tables to which this table has a foreign key. The key is the referenced
	// table's first column, and has the same name in both tables.
	references []*table
}

func (t *table) generator(set string) data.Table {
	s := &schema.Schema{Name: t.name, Version: 1, ColumnNulls: true}
	for _, c := range t.columns {
		data.Fields(s, c.typ, schema.Dimension, c.name)
	}
	return data.Table{Schema: s, Set: set, Rows: t.rows, Files: 1, New: func(rows int) data.Source {
		r := newRand(0, t.name)
		return data.NewRows(s, rows, func(w *data.Writer, row int) {
			for i := range t.columns {
				if c := &t.columns[i]; c.nullable && r.Chance(5) {
					w.Null()
				} else {
					c.write(w, r, row)
				}
			}
		})
	}}
}

// newRand returns a random number generator that depends only on seed and name.
func newRand(seed uint64, name string) *data.Rand {
	for _, c := range name {
		seed = data.Hash(data.Hash(seed) + uint64(c))
	}
	return (*data.Rand)(&seed)
}

// distribution chooses one of n values for a row.
type distribution func(r *data.Rand, row, n int) int

func uniform(r *data.Rand, _, n int) int  { return r.Below(n) }
func zipf(r *data.Rand, _, n int) int     { return r.Zipf(n) }
func cyclic(_ *data.Rand, row, n int) int { return row % n }

// skewed is a distribution that favors low values. Unlike with zipf, no single value dominates.
func skewed(r *data.Rand, _, n int) int { return r.Below(1 + r.Below(n)) }

// nested is a skewed distribution that depends only on the row, so the columns that use it are correlated.
// If one column's n is a multiple of another's, it determines the other, as a city determines a country.
func nested(_ *data.Rand, row, n int) int {
	x := float64(data.Hash(uint64(row))>>40) / (1 << 24)
	return int(x * x * float64(n))
}

// clustered returns a distribution whose value increases by one every perValue rows, minus a random
// jitter.
func clustered(perValue, jitter int) distribution {
	return func(r *data.Rand, row, n int) int { return min(max(row/perValue-r.Below(jitter), 0), n-1) }
}

func keyRole(distinct int) role {
	if distinct <= 100 {
		return category
	}
	return identifier
}

// withNulls makes a fifth of the values NULL.
func (c column) withNulls() column {
	c.nullable = true
	return c
}

// enumColumn returns a text column whose values are drawn from alternatives, which has the form
// "a|b|c". Earlier alternatives are more frequent.
func enumColumn(name, alternatives string) column {
	values := strings.Split(alternatives, "|")
	return column{name: name, typ: schema.Text, role: category, constant: "'{" + alternatives + "}'",
		write: func(w *data.Writer, r *data.Rand, _ int) { w.Text(values[r.Zipf(len(values))]) }}
}

// labelColumn returns a column whose values consist of prefix and a number below n.
func labelColumn(name, prefix string, n int, d distribution) column {
	return column{name: name, typ: schema.Text, role: keyRole(n), constant: fmt.Sprintf("'%s{0..%d}'", prefix, n-1),
		write: func(w *data.Writer, r *data.Rand, row int) { w.Text(prefix + strconv.Itoa(d(r, row, n))) }}
}

// hashColumn returns a column of n distinct IDs, which are 32 random hexadecimal digits.
func hashColumn(name string, n int, d distribution) column {
	id := func(i int) string {
		return fmt.Sprintf("%016x%016x", data.Hash(uint64(2*i+1)), data.Hash(uint64(2*i+2)))
	}
	return column{name: name, typ: schema.Text, role: identifier, constant: fmt.Sprintf("'{%s|%s|%s|%s}'", id(0), id(1), id(n/3), id(n/2)),
		write: func(w *data.Writer, r *data.Rand, row int) { w.Text(id(d(r, row, n))) }}
}

// tagsColumn returns a column of arrays with up to four labels. Its constant is one element.
func tagsColumn(name, prefix string, n int) column {
	return column{name: name, typ: schema.Text.AsList(), role: tagList, constant: "'" + prefix + "{0..20}'",
		write: func(w *data.Writer, r *data.Rand, _ int) {
			tags := make([]string, r.Below(5))
			for i := range tags {
				tags[i] = prefix + strconv.Itoa(r.Zipf(n))
			}
			w.Texts(tags)
		}}
}

func idColumn(name string, n int, d distribution) column {
	return column{name: name, typ: schema.Int64, role: keyRole(n), constant: fmt.Sprintf("{0..%d}", n-1),
		write: func(w *data.Writer, r *data.Rand, row int) { w.Long(int64(d(r, row, n))) }}
}

func measureColumn(name string, typ schema.Type, limit int, write func(*data.Writer, *data.Rand, int)) column {
	return column{name: name, typ: typ, role: measure, constant: fmt.Sprintf("{%d..%d}", 1+limit/5, 1+limit/2), write: write}
}

func intColumn(name string, limit int, d distribution) column {
	return measureColumn(name, schema.Int32, limit, func(w *data.Writer, r *data.Rand, row int) { w.Int(int32(1 + d(r, row, limit))) })
}

// floatColumn returns a column of numbers below limit with the given number of fractional digits.
func floatColumn(name string, limit, digits int, d distribution) column {
	unit := math.Pow10(digits)
	return measureColumn(name, schema.Float64, limit, func(w *data.Writer, r *data.Rand, row int) {
		w.Float(float64(d(r, row, limit*int(unit))) / unit)
	})
}

func moneyColumn(name string, limit int) column {
	return measureColumn(name, schema.NumericOf(12, 2), limit, func(w *data.Writer, r *data.Rand, row int) {
		w.Long(int64(1 + skewed(r, row, limit*100)))
	})
}

// timeColumn returns a column of ascending timestamps, in which each value occurs in exactly
// perTick rows.
func timeColumn(name string, rows, perTick int) column {
	step := span.Milliseconds() / int64(max(rows/perTick, 1))
	return column{name: name, typ: schema.Timestamp, role: eventTime, constant: "{day 10..14}",
		write: func(w *data.Writer, _ *data.Rand, row int) {
			tick := int64(row / perTick)
			jitter := int64(data.Hash(uint64(tick)) % uint64(min(step, 1000)))
			w.Long(start.UnixMicro() + (tick*step+jitter)*1000)
		}}
}

// textColumn returns a free-text column. Each value is one of the fmt formats, filled in with a
// random word from words ("a|b|c") and a number below n.
func textColumn(name, words string, n int, formats ...string) column {
	values := strings.Split(words, "|")
	return column{name: name, typ: schema.Text, role: freeText, constant: "{" + words + "}/{1..99}",
		write: func(w *data.Writer, r *data.Rand, row int) {
			w.Text(fmt.Sprintf(formats[r.Zipf(len(formats))], pick(r, values...), skewed(r, row, n)))
		}}
}
