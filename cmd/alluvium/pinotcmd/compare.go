package pinotcmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/cli"
	"github.com/alluviumdb/alluvium/internal/plural"
	"github.com/alluviumdb/alluvium/internal/settings"
)

// comparer runs the same queries on a Pinot broker and on an Alluvium broker.
type comparer struct {
	ours, pinot rest.Client
	runs        int
	tolerance   float64
}

// NewCompare returns the `compare` command.
func NewCompare() *cobra.Command {
	c := &comparer{}
	cmd := &cobra.Command{
		Use: "compare URL FILE", Short: "Compare query results and latency with an Apache Pinot cluster", Args: cobra.ExactArgs(2),
		Long: `Run queries against the Apache Pinot broker at URL and against this cluster, and compare the results
and latencies.

FILE contains queries in Pinot's dialect, separated by blank lines. Row order is ignored. Latencies
are medians measured at the client and include the effect of caches. Scan counts are shown as
reported by each system. The exit status is 1 if any result differs.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			text, err := os.ReadFile(args[1])
			if err != nil {
				return err
			}
			c.pinot.Address = args[0]
			return c.run(cmd, splitQueries(string(text)))
		},
	}
	addPinotFlags(cmd, &c.pinot)
	c.ours.HTTP.Timeout = rest.DefaultTimeout
	f := cmd.Flags()
	f.StringVar(&c.ours.Address, "broker", "http://127.0.0.1:8099", "address of an Alluvium broker, as a URL or host:port")
	f.StringVar(&c.ours.User, "user", "admin", "user name")
	settings.SecretVar(f, &c.ours.Password, "password", "password to log in with (default: read from ALLUVIUM_ADMIN_PASSWORD or ALLUVIUM_ADMIN_PASSWORD_FILE)")
	c.ours.SetCredentials(cli.AddCredentialFlags(f))
	f.IntVar(&c.runs, "runs", 5, "number of times to run each query")
	f.Float64Var(&c.tolerance, "tolerance", 1e-6, "maximum relative difference at which floating-point values count as equal")
	return cli.WithOutput(cmd)
}

var emptyLine = regexp.MustCompile(`\n\s*\n`)

// splitQueries splits at blank lines. It cannot split at semicolons, which also end the SET clauses
// within a Pinot query.
func splitQueries(text string) (out []string) {
	for _, q := range emptyLine.Split(text, -1) {
		if q = strings.TrimSuffix(strings.TrimSpace(q), ";"); q != "" {
			out = append(out, q)
		}
	}
	return out
}

// brokerResponse is the part of a POST /query/sql response that is compared.
type brokerResponse struct {
	ResultTable struct {
		DataSchema struct{ ColumnNames, ColumnDataTypes []string }
		Rows       [][]any
	}
	Exceptions                                             []struct{ Message string }
	PartialResult, NumGroupsLimitReached                   bool
	NumEntriesScannedInFilter, NumEntriesScannedPostFilter int64
}

// queryRuns holds the latencies of one query on one system, and its last response or first error.
type queryRuns struct {
	brokerResponse
	err   error
	times []time.Duration
}

func (r *queryRuns) run(ctx context.Context, c *rest.Client, sql string) {
	if r.err != nil {
		return
	}
	body, _ := json.Marshal(map[string]string{"sql": sql}) // a map of strings cannot fail
	var raw json.RawMessage
	start := time.Now()
	r.err = c.Do(ctx, http.MethodPost, "/query/sql", body, &raw)
	r.times, r.brokerResponse = append(r.times, time.Since(start)), brokerResponse{}
	if r.err == nil {
		r.err = decodeExactly(raw, &r.brokerResponse)
	}
	if r.err == nil && len(r.Exceptions) > 0 {
		first, _, _ := strings.Cut(r.Exceptions[0].Message, "\n")
		r.err = errors.New(first)
	}
}

// stats returns the median latency in milliseconds and the number of values scanned. Both are nil
// if the query failed.
func (r *queryRuns) stats() (millis, scanned any) {
	if r.err != nil {
		return nil, nil
	}
	slices.Sort(r.times)
	return math.Round(r.times[len(r.times)/2].Seconds()*1e4) / 10, r.NumEntriesScannedInFilter + r.NumEntriesScannedPostFilter
}

func (c *comparer) run(cmd *cobra.Command, queries []string) error {
	if c.runs < 1 {
		return errors.New("--runs must be at least 1")
	}
	if len(queries) == 0 {
		return errors.New("nothing to compare: the file contains no queries")
	}
	var details strings.Builder
	differing := 0
	l := cli.NewListing("query", "result", "pinot_ms", "pinot_scanned", "alluvium_ms", "alluvium_scanned")
	for i, sql := range queries {
		var theirs, ours queryRuns
		for range c.runs {
			theirs.run(cmd.Context(), &c.pinot, sql)
			ours.run(cmd.Context(), &c.ours, sql)
		}
		verdict := "same"
		if why := c.difference(&theirs, &ours); why != "" {
			verdict, differing = "DIFFER", differing+1
			fmt.Fprintf(&details, "\n%d: %s\n   %s\n", i+1, strings.Join(strings.Fields(sql), " "), why)
		}
		pinotMillis, pinotScanned := theirs.stats()
		millis, scanned := ours.stats()
		l.Add(i+1, verdict, pinotMillis, pinotScanned, millis, scanned)
	}
	if err := cmp.Or(cmd.Context().Err(), l.Print(cmd)); err != nil {
		return err
	}
	fmt.Fprintf(&details, "\n%d of %d results match\n", len(queries)-differing, len(queries))
	if _, err := io.WriteString(cli.NoteWriter(cmd), details.String()); err != nil || differing == 0 {
		return err
	}
	return &cli.ExitError{Code: 1}
}

// difference describes the first difference between two results, or returns "" if they match.
func (c *comparer) difference(theirs, ours *queryRuns) string {
	a, b := &theirs.ResultTable, &ours.ResultTable
	switch {
	case theirs.err != nil:
		return "Pinot returned an error: " + theirs.err.Error()
	case ours.err != nil:
		return "Alluvium returned an error: " + ours.err.Error()
	case !slices.Equal(a.DataSchema.ColumnNames, b.DataSchema.ColumnNames) || !slices.Equal(a.DataSchema.ColumnDataTypes, b.DataSchema.ColumnDataTypes):
		return fmt.Sprintf("columns differ: Pinot returned %v, Alluvium returned %v", a.DataSchema, b.DataSchema)
	}
	why := c.rowsDiffer(a.Rows, b.Rows, a.DataSchema.ColumnDataTypes)
	if why != "" && (theirs.PartialResult || theirs.NumGroupsLimitReached) {
		why += "; Pinot reported a partial result"
	}
	return why
}

func (c *comparer) rowsDiffer(theirs, ours [][]any, types []string) string {
	if len(theirs) != len(ours) {
		return fmt.Sprintf("Pinot returned %s, Alluvium returned %d", plural.Count(len(theirs), "row"), len(ours))
	}
	// Sort by the columns that are compared exactly before the floating-point columns, so that
	// rounding differences do not put the two results in different orders.
	var exact, rounded []int
	for i, t := range types {
		if strings.HasPrefix(t, "FLOAT") || strings.HasPrefix(t, "DOUBLE") {
			rounded = append(rounded, i)
		} else {
			exact = append(exact, i)
		}
	}
	order := func(tolerance float64) func(a, b []any) int {
		return func(a, b []any) int {
			for _, i := range exact {
				if n := strings.Compare(cellText(a[i]), cellText(b[i])); n != 0 {
					return n
				}
			}
			for _, i := range rounded {
				if n := compareFloats(a[i], b[i], tolerance); n != 0 {
					return n
				}
			}
			return 0
		}
	}
	for _, rows := range [][][]any{theirs, ours} {
		if slices.ContainsFunc(rows, func(r []any) bool { return len(r) != len(types) }) {
			return "a row does not match the result's column list"
		}
		slices.SortFunc(rows, order(0))
	}
	for i := range theirs {
		if order(c.tolerance)(theirs[i], ours[i]) != 0 {
			return fmt.Sprintf("Pinot returned row %s, Alluvium returned %s", cellText(theirs[i]), cellText(ours[i]))
		}
	}
	return ""
}

// cellText formats a decoded JSON value.
func cellText(v any) string {
	text, _ := json.Marshal(v) // cannot fail: v was decoded from JSON
	return string(text)
}

// compareFloats orders numbers, and arrays of numbers, with a relative tolerance. NaN and the
// infinities arrive as JSON strings and are compared as such.
func compareFloats(a, b any, tolerance float64) int {
	if as, ok := a.([]any); ok {
		if bs, ok := b.([]any); ok {
			return slices.CompareFunc(as, bs, func(a, b any) int { return compareFloats(a, b, tolerance) })
		}
	}
	an, _ := a.(json.Number)
	bn, _ := b.(json.Number)
	x, xerr := an.Float64()
	y, yerr := bn.Float64()
	if xerr != nil || yerr != nil {
		return strings.Compare(cellText(a), cellText(b))
	}
	if math.Abs(x-y) <= tolerance*max(math.Abs(x), math.Abs(y)) {
		return 0
	}
	return cmp.Compare(x, y)
}
