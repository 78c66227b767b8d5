package sqlcompare

import (
	"bufio"
	"fmt"
	"io"
	"strings"
)

// Record is a statement with PostgreSQL's result.
type Record struct {
	SQL    string
	Result Result
}

// Escaping keeps each row on one line and reserves | as the separator.
var (
	escape   = strings.NewReplacer(`\`, `\\`, "\n", `\n`, "|", `\p`)
	unescape = strings.NewReplacer(`\\`, `\`, `\n`, "\n", `\p`, "|")
)

// WriteRecord writes a record: the statement after "> ", then each row after two
// spaces, or the SQLSTATE of the error after "! ".
func WriteRecord(w io.Writer, r *Record) error {
	var b strings.Builder
	b.WriteString("> " + escape.Replace(r.SQL) + "\n")
	if r.Result.Error != "" {
		b.WriteString("! " + r.Result.Error + "\n")
	}
	for _, row := range r.Result.Rows {
		fields := make([]string, len(row))
		for i, v := range row {
			fields[i] = escape.Replace(v)
		}
		b.WriteString("  " + strings.Join(fields, "|") + "\n")
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// ReadRecords parses the output of WriteRecord. Blank lines and # comments become records for which
// IsComment is true.
func ReadRecords(r io.Reader) ([]Record, error) {
	var out []Record
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, 16<<20)
	for lines.Scan() {
		s := lines.Text()
		switch {
		case strings.HasPrefix(s, "> "):
			out = append(out, Record{SQL: unescape.Replace(s[2:])})
		case strings.HasPrefix(s, "#") || s == "":
			out = append(out, Record{SQL: s})
		case len(out) == 0 || len(s) < 2:
			return nil, fmt.Errorf("line %q belongs to no statement", s)
		case strings.HasPrefix(s, "! "):
			out[len(out)-1].Result.Error = s[2:]
		default:
			row := strings.Split(s[2:], "|")
			for i := range row {
				row[i] = unescape.Replace(row[i])
			}
			res := &out[len(out)-1].Result
			res.Rows = append(res.Rows, row)
		}
	}
	return out, lines.Err()
}

// IsComment reports whether a record is a line between statements.
func (r *Record) IsComment() bool { return r.SQL == "" || r.SQL[0] == '#' }
