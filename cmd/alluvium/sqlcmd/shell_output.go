package sqlcmd

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/mattn/go-runewidth"

	"github.com/alluviumdb/alluvium/internal/plural"
)

// rows is a query result in text format. A nil cell is NULL.
type rows struct {
	names   []string
	numeric []bool
	cells   [][]*string
}

// numericOIDs are the types that are right-aligned: integers, oid, floats, money and numeric.
var numericOIDs = map[uint32]bool{20: true, 21: true, 23: true, 26: true, 700: true, 701: true, 790: true, 1700: true}

// show reads a result and prints it.
func (s *shell) show(r *pgconn.ResultReader) error {
	fields := r.FieldDescriptions()
	if len(fields) == 0 {
		for r.NextRow() {
		}
		tag, err := r.Close()
		if err == nil && s.Format == "table" && tag.String() != "" {
			fmt.Fprintln(s.out, tag)
		}
		return err
	}
	all := &rows{}
	for _, f := range fields {
		all.names = append(all.names, f.Name)
		all.numeric = append(all.numeric, numericOIDs[f.DataTypeOID])
	}
	add := func(row []*string) error { all.cells = append(all.cells, row); return nil }
	end := func() error { return s.print(all) }
	if s.Format != "table" {
		add, end = s.rowWriter(all)
	}
	for r.NextRow() {
		row := make([]*string, len(fields))
		for i, v := range r.Values() {
			if v != nil {
				text := string(v)
				row[i] = &text
			}
		}
		if err := add(row); err != nil {
			return err
		}
	}
	if _, err := r.Close(); err != nil {
		return err
	}
	return end()
}

// rowWriter returns functions that write CSV, TSV or JSON row by row, without collecting the
// result.
func (s *shell) rowWriter(r *rows) (add func([]*string) error, end func() error) {
	if s.Format == "json" {
		return func(row []*string) error { return jsonRow(s.out, r, row) }, func() error { return nil }
	}
	w := csv.NewWriter(s.out)
	if s.Format == "tsv" {
		w.Comma = '\t'
	}
	w.Write(r.names) // w.Error reports a failure at the end
	line := make([]string, len(r.names))
	add = func(row []*string) error {
		for i, c := range row {
			if line[i] = ""; c != nil {
				line[i] = *c
			}
		}
		return w.Write(line)
	}
	return add, func() error { w.Flush(); return w.Error() }
}

func jsonRow(w io.Writer, r *rows, row []*string) error {
	var b strings.Builder
	for i, c := range row {
		b.WriteByte("{,"[min(i, 1)])
		name, _ := json.Marshal(r.names[i]) // cannot fail for a string
		b.Write(name)
		b.WriteByte(':')
		switch {
		case c == nil:
			b.WriteString("null")
		case r.numeric[i] && json.Valid([]byte(*c)):
			b.WriteString(*c)
		default:
			value, _ := json.Marshal(*c)
			b.Write(value)
		}
	}
	_, err := io.WriteString(w, b.String()+"}\n")
	return err
}

// print prints a complete result as a chart, in expanded form or as a table.
func (s *shell) print(r *rows) error {
	var b strings.Builder
	switch {
	case s.chart != "" && r.chart(&b, s.chart, s.width()):
	case s.expanded:
		r.expanded(&b)
	default:
		r.table(&b)
	}
	_, err := io.WriteString(s.out, b.String())
	return err
}

func cell(c *string) string {
	if c == nil {
		return ""
	}
	return *c
}

// table prints rows as psql does.
func (r *rows) table(b *strings.Builder) {
	widths := make([]int, len(r.names))
	for i, n := range r.names {
		widths[i] = runewidth.StringWidth(n)
		for _, row := range r.cells {
			for _, line := range strings.Split(cell(row[i]), "\n") {
				widths[i] = max(widths[i], runewidth.StringWidth(line))
			}
		}
	}
	for i, n := range r.names {
		space := widths[i] - runewidth.StringWidth(n)
		line(b, i, strings.Repeat(" ", space/2)+n+strings.Repeat(" ", space-space/2))
	}
	b.WriteByte('\n')
	for i := range r.names {
		if i > 0 {
			b.WriteByte('+')
		}
		b.WriteString(strings.Repeat("-", widths[i]+2))
	}
	b.WriteByte('\n')
	for _, row := range r.cells {
		r.row(b, row, widths)
	}
	fmt.Fprintf(b, "(%s)\n\n", plural.Count(len(r.cells), "row"))
}

func line(b *strings.Builder, i int, text string) {
	if i > 0 {
		b.WriteByte('|')
	}
	b.WriteString(" " + text + " ")
}

// row prints a row whose values may span several lines. A + marks a value that continues on the
// next line.
func (r *rows) row(b *strings.Builder, row []*string, widths []int) {
	parts, lines := make([][]string, len(row)), 1
	for i, c := range row {
		parts[i] = strings.Split(cell(c), "\n")
		lines = max(lines, len(parts[i]))
	}
	for n := range lines {
		var l strings.Builder
		for i := range row {
			text, more := "", " "
			if n < len(parts[i]) {
				text = parts[i][n]
			}
			if n+1 < len(parts[i]) {
				more = "+"
			}
			pad := strings.Repeat(" ", widths[i]-runewidth.StringWidth(text))
			if r.numeric[i] {
				text = pad + text
			} else {
				text += pad
			}
			if i > 0 {
				l.WriteByte('|')
			}
			l.WriteString(" " + text + more)
		}
		b.WriteString(strings.TrimRight(l.String(), " ") + "\n")
	}
}

// expanded prints each value on its own line, like psql's \x mode.
func (r *rows) expanded(b *strings.Builder) {
	width := 0
	for _, n := range r.names {
		width = max(width, runewidth.StringWidth(n))
	}
	for i, row := range r.cells {
		head := fmt.Sprintf("-[ RECORD %d ]", i+1)
		b.WriteString(head + strings.Repeat("-", max(width+2-len(head), 0)) + "\n")
		for k, c := range row {
			name := r.names[k] + strings.Repeat(" ", width-runewidth.StringWidth(r.names[k]))
			for n, text := range strings.Split(cell(c), "\n") {
				if n > 0 {
					name = strings.Repeat(" ", width)
				}
				fmt.Fprintf(b, "%s | %s\n", name, text)
			}
		}
	}
	if len(r.cells) == 0 {
		b.WriteString("(0 rows)\n")
	}
	b.WriteByte('\n')
}
