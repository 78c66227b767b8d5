package iceberg

import (
	"fmt"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// TestColumns checks that a column keeps its Iceberg field ID as long as its old values remain
// readable under the new type.
func TestColumns(t *testing.T) {
	m := newMetadata("", "")
	f := func(want string, cols ...Column) {
		t.Helper()
		l, err := m.applyShape(&Shape{Columns: cols})
		if err != nil {
			t.Fatal(err)
		}
		got := fmt.Sprintf("schema %d:", l.Schema.ID)
		for _, fld := range l.Schema.Fields {
			got += fmt.Sprintf(" %d %s %s", fld.ID, fld.Name, fld.Type.Name)
			if fld.Type.Element > 0 {
				got += fmt.Sprintf("[%d]", fld.Type.Element)
			}
		}
		if got != want {
			t.Errorf("%s, want %s", got, want)
		}
	}
	a, b := Column{"a", schema.Int32, "1"}, Column{"b", schema.NumericOf(6, 2), "2"}
	f("schema 0: 1 a int 2 b decimal(6, 2)", a, b)
	f("schema 0: 1 a int 2 b decimal(6, 2)", a, b)
	f("schema 1: 1 x long 2 b decimal(20, 2) 3 tags string[4]", Column{"x", schema.Int64, "1"},
		Column{"b", schema.NumericOf(20, 2), "2"}, Column{"tags", schema.Text.AsList(), "3"})
	f("schema 2: 5 x string 6 b decimal(20, 3) 3 tags string[4]", Column{"x", schema.Text, "1"},
		Column{"b", schema.NumericOf(20, 3), "2"}, Column{"tags", schema.Text.AsList(), "3"})
	f("schema 3: 7 a int 8 b decimal(6, 2)", Column{"a", schema.Int32, "9"}, Column{"b", schema.NumericOf(6, 2), "8"})
	if _, err := m.applyShape(&Shape{Columns: []Column{a, a}}); sqlerr.Code(err) != sqlerr.DuplicateColumn {
		t.Errorf("duplicate column: %v", err)
	}
}

func TestPartitions(t *testing.T) {
	cols := []Column{
		{"day", schema.Date, "1"}, {"at", schema.TimestampTZ, "2"}, {"n", schema.Int16, "3"},
		{"s", schema.Varchar, "4"}, {"x", schema.Float64, "5"},
	}
	names := []string{"day", "at", "n", "s", "x"}
	b := []*column.Vector{
		column.New(schema.Date, 0), column.New(schema.TimestampTZ, 0), column.New(schema.Int16, 0),
		column.New(schema.Varchar, 0), column.New(schema.Float64, 0),
	}
	b[0].Append(column.IntValue(schema.Date, -1))
	b[1].Append(column.IntValue(schema.TimestampTZ, -1))
	b[2].Append(column.IntValue(schema.Int16, 7))
	b[3].AppendString("é")
	for text, want := range map[string]string{
		"year(day)": "-1", "month(day)": "-1", "day(day)": "-1", "day": "-1", "Month( at )": "-1", "hour(at)": "-1", "day(at)": "-1", "n": "7", "s": "é",
		"hour(day)": "0A000", "x": "0A000", "month(n)": "0A000", "bucket(4, n)": "0A000", "none": "42703", "month(none)": "42703",
	} {
		p, err := ParsePartition(text, names)
		if err == nil {
			err = p.check(cols[p.Column])
		}
		got := sqlerr.Code(err)
		if err == nil {
			got = fmt.Sprint(p.value(b[p.Column], 0))
		}
		if got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

// Readers reject a table in which two fields have the same name.
func TestPartitionNames(t *testing.T) {
	cols := []Column{{"day", schema.Date, "1"}, {"day_month", schema.Int32, "2"}}
	l, err := newMetadata("", "").applyShape(&Shape{Columns: cols, Partition: []Partition{{0, "month"}, {0, "identity"}}})
	if err != nil || l.Spec.Fields[0].Name != "day_month_" || l.Spec.Fields[1].Name != "day" {
		t.Errorf("%+v, %v", l, err)
	}
	if _, err := newMetadata("", "").applyShape(&Shape{
		Columns:   cols,
		Partition: []Partition{{0, "month"}, {0, "month"}},
	}); sqlerr.Code(err) != sqlerr.DuplicateColumn {
		t.Errorf("duplicate partition field: %v", err)
	}
}

func TestBounds(t *testing.T) {
	long := strings.Repeat("x", 15)
	text, bytes := mapType(schema.Text), mapType(schema.Bytea)
	for _, c := range []struct {
		m            typeMapping
		value        string
		lower, upper string
	}{
		{text, "short", "short", "short"},
		{text, long + "xx", long + "x", long + "y"},
		{text, long + "é", long, long[:14] + "y"}, // truncated inside a multi-byte character
		{text, long + "\x7fx", long + "\x7f", long[:14] + "y"},
		{text, strings.Repeat("é", 9), strings.Repeat("é", 8), "none"},
		{bytes, strings.Repeat("\xff", 17), strings.Repeat("\xff", 16), "none"},
		{mapType(schema.NumericOf(9, 2)), "\x80\x00\x00\x00", "\x00\x80", "\x00\x80"},
		{mapType(schema.NumericOf(18, 2)), "\xff\xff\xff\xff\xff\xff\xff\xff", "\xff", "\xff"},
		{mapType(schema.NumericOf(20, 2)), "\x00\x00\x00\x00\x00\x00\x00\x01\x00", "\x01\x00", "\x01\x00"},
	} {
		upper := "none"
		if b := c.m.bound([]byte(c.value), true); b != nil {
			upper = string(b)
		}
		if lower := string(c.m.bound([]byte(c.value), false)); lower != c.lower || upper != c.upper {
			t.Errorf("%s %q: from %q to %q, want %q to %q", c.m.name, c.value, lower, upper, c.lower, c.upper)
		}
	}
}
