package sqlcompare

import (
	"fmt"
	"math/rand/v2"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
)

// Column is a column of a test table.
type Column struct {
	Name string
	Type schema.Type
}

// Table is a test table. Rows holds values in PostgreSQL's text format, with the constant Null for
// SQL NULL.
type Table struct {
	Name string
	Cols []Column
	Rows [][]string
}

// Tables returns the fixed test tables. They are small and have many duplicates, NULLs and unusual
// strings.
func Tables() []Table {
	r := rand.New(rand.NewPCG(7, 7))
	t1 := Table{Name: "t1", Cols: []Column{
		{"id", schema.Int32}, {"a", schema.Int32}, {"b", schema.Int64}, {"d", schema.Float64}, {"n", schema.Numeric},
		{"s", schema.Text}, {"f", schema.Bool}, {"ts", schema.Timestamp}, {"et", schema.Timestamp}, {"y", schema.Float32},
		{"dd", schema.Date}, {"m", schema.Type{ID: schema.TypeNumeric, Precision: 12, Scale: 2}},
	}}
	t2 := Table{Name: "t2", Cols: []Column{
		{"id", schema.Int32}, {"k", schema.Int32}, {"v", schema.Int64}, {"s", schema.Text}, {"d", schema.Float64}, {"ts", schema.Timestamp},
	}}
	t3 := Table{Name: "t3", Cols: []Column{{"k", schema.Int32}, {"s", schema.Text}, {"n", schema.Numeric}, {"f", schema.Bool}}}
	lt := Table{Name: "lt", Cols: []Column{
		{"id", schema.Int32}, {"tags", schema.Text.AsList()}, {"nums", schema.Int32.AsList()}, {"y", schema.Float32}, {"b", schema.Bytea},
	}}
	t1.fill(r, 120)
	t2.fill(r, 60)
	t3.fill(r, 25)
	lt.fill(r, 80)
	return []Table{t1, t2, t3, lt}
}

func (t *Table) fill(r *rand.Rand, rows int) {
	for i := range rows {
		var row []string
		for _, c := range t.Cols {
			v := randomText(r, c)
			switch {
			case c.Name == "id":
				v = fmt.Sprint(i)
			case c.Name != "et" && r.IntN(7) == 0:
				v = Null
			}
			row = append(row, v)
		}
		t.Rows = append(t.Rows, row)
	}
}

func oneOf[T any](r *rand.Rand, of ...T) T { return of[r.IntN(len(of))] }

var oddTexts = []string{
	"", "a", "A", "b", "ab", "abc", "Ab", "x%y", "x_y", "é", "É", "ß", "Zürich", " a", "a ", "10", "-3",
	"2.5", "true", "foo bar", `\`, "日本", "aXbXc",
}

// randomText returns a random value for a column, in text format.
func randomText(r *rand.Rand, c Column) string {
	if c.Type.List {
		elem := Column{Name: "", Type: c.Type.Elem()}
		var list []string
		for range 1 + r.IntN(4) {
			v := randomText(r, elem)
			if elem.Type == schema.Text {
				v = oneOf(r, "a", "b", "c", "dd", "é", `"x y"`)
			}
			list = append(list, v)
		}
		return "{" + strings.Join(list, ",") + "}"
	}
	switch c.Type.ID {
	case schema.TypeInt32:
		return fmt.Sprint(oneOf(r, r.IntN(16)-5, r.IntN(16)-5, r.IntN(201)-100))
	case schema.TypeInt64:
		return fmt.Sprint(oneOf(r, int64(r.IntN(16)-5), int64(r.IntN(2001)-1000), 0, 3_000_000_000, -3_000_000_000))
	case schema.TypeFloat64:
		return fmt.Sprint(oneOf(r, float64(r.IntN(41)-20)/4, 0, float64(r.IntN(11)-5)))
	case schema.TypeFloat32:
		return oneOf(r, "0.1", "1.5", "-2.25", "0.3", "16777216")
	case schema.TypeNumeric:
		if c.Type.Precision > 0 {
			return fmt.Sprintf("%d.%02d", r.IntN(200)-50, 25*r.IntN(4))
		}
		return oneOf(r, "0", "1.5", "-2.25", "10", "0.1", "0.3", "-7", "100.01")
	case schema.TypeBool:
		return oneOf(r, "t", "f")
	case schema.TypeDate:
		return fmt.Sprintf("2024-%02d-%02d", 1+r.IntN(3), 1+r.IntN(29))
	case schema.TypeTimestamp:
		return fmt.Sprintf("2024-%02d-%02d %02d:%02d:%02d%s", 1+r.IntN(4), 1+r.IntN(29), oneOf(r, 0, 0, 0, 1, 2, 5, 23),
			oneOf(r, 0, 0, 30, 59), oneOf(r, 0, 0, 59), oneOf(r, "", "", ".001", ".999"))
	case schema.TypeBytea:
		return oneOf(r, `\x00ff`, `\x616263`, `\x`)
	}
	return oneOf(r, oddTexts...)
}

// DDL returns SQL that recreates and fills the table in PostgreSQL.
func (t *Table) DDL() string {
	return "DROP TABLE IF EXISTS " + t.Name + "; " + strings.Join(t.statements(), "; ") + ";"
}

// statements returns CREATE TABLE and, unless the table is empty, INSERT.
func (t *Table) statements() []string {
	var b strings.Builder
	fmt.Fprintf(&b, "CREATE TABLE %s (", t.Name)
	for i, c := range t.Cols {
		if i > 0 {
			b.WriteString(", ")
		}
		b.WriteString(c.Name + " " + c.Type.String())
	}
	create := b.String() + ")"
	if len(t.Rows) == 0 {
		return []string{create}
	}
	b.Reset()
	fmt.Fprintf(&b, "INSERT INTO %s VALUES ", t.Name)
	for i, row := range t.Rows {
		if i > 0 {
			b.WriteString(", ")
		}
		b.WriteByte('(')
		for k, v := range row {
			if k > 0 {
				b.WriteString(", ")
			}
			if v == Null {
				b.WriteString("NULL")
			} else {
				b.WriteString(sqlquote.Literal(v))
			}
		}
		b.WriteByte(')')
	}
	return []string{create, b.String()}
}
