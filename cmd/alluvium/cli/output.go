package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
)

// outputFormat is the value of --output.
type outputFormat string

const (
	outputTable outputFormat = "table"
	outputJSON  outputFormat = "json"
)

func (f *outputFormat) String() string { return string(*f) }
func (f *outputFormat) Type() string   { return "format" }

func (f *outputFormat) Set(value string) error {
	if v := outputFormat(value); v != outputTable && v != outputJSON {
		return errors.New("must be table or json")
	}
	*f = outputFormat(value)
	return nil
}

// WithOutput adds the --output flag to a command and returns the command.
func WithOutput(cmd *cobra.Command) *cobra.Command {
	format := outputTable
	cmd.Flags().VarP(&format, "output", "o", "output format: table or json")
	return cmd
}

// WantsJSON reports whether the command was run with --output json.
func WantsJSON(cmd *cobra.Command) bool {
	f := cmd.Flags().Lookup("output")
	return f != nil && f.Value.String() == string(outputJSON)
}

// ErrJSONNeedsDryRun is returned for --output json without --dry-run, by commands that have tabular
// output only in a dry run.
var ErrJSONNeedsDryRun = errors.New("--output json requires --dry-run")

// NoteWriter returns the writer for text that accompanies a listing. With --output json it is
// standard error, so that standard output holds a single JSON document.
func NoteWriter(cmd *cobra.Command) io.Writer {
	if WantsJSON(cmd) {
		return cmd.ErrOrStderr()
	}
	return cmd.OutOrStdout()
}

// A Listing is tabular output. It prints as aligned columns under a header or, with --output json,
// as an array of objects keyed by column name.
type Listing struct {
	columns []string
	rows    [][]any
}

// NewListing returns an empty listing. Column names are in snake_case.
func NewListing(columns ...string) *Listing { return &Listing{columns: columns} }

// Add appends a row with one value per column.
func (l *Listing) Add(values ...any) { l.rows = append(l.rows, values) }

// Print writes the listing to the command's standard output, in the format that --output selects.
func (l *Listing) Print(cmd *cobra.Command) error {
	if WantsJSON(cmd) {
		return l.writeJSON(cmd.OutOrStdout())
	}
	w := tabwriter.NewWriter(cmd.OutOrStdout(), 0, 8, 2, ' ', 0)
	fmt.Fprintln(w, strings.ToUpper(strings.Join(l.columns, "\t")))
	for _, row := range l.rows {
		cells := make([]string, len(row))
		for i, v := range row {
			if cells[i] = cellEscaper.Replace(formatCell(v)); cells[i] == "" {
				cells[i] = "-"
			}
		}
		fmt.Fprintln(w, strings.Join(cells, "\t"))
	}
	return w.Flush()
}

func (l *Listing) writeJSON(w io.Writer) error {
	objects := make([]map[string]any, len(l.rows))
	for i, row := range l.rows {
		objects[i] = make(map[string]any, len(row))
		for c, v := range row {
			if list, ok := v.([]string); ok && list == nil {
				v = []string{}
			}
			objects[i][l.columns[c]] = v
		}
	}
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	e.SetEscapeHTML(false)
	return e.Encode(objects)
}

// cellEscaper replaces tabs and newlines in a value, which would break the table layout.
var cellEscaper = strings.NewReplacer("\t", " ", "\n", " ")

// RowCount is a cell that is a plain number in JSON and has thousands separators in a table.
type RowCount int64

// ByteCount is a cell that is a plain number in JSON and has a unit in a table.
type ByteCount int64

func formatCell(v any) string {
	switch v := v.(type) {
	case nil:
		return ""
	case RowCount:
		return FormatCount(int64(v))
	case ByteCount:
		return FormatBytes(int64(v))
	case time.Time:
		return v.Format(time.RFC3339)
	case []string:
		return strings.Join(v, ",")
	case json.RawMessage:
		return string(v)
	}
	return fmt.Sprint(v)
}
