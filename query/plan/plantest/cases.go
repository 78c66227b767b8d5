package plantest

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/compiler"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Cases checks one property of many plans against handwritten expectations.
type Cases struct {
	// Template is a statement in which %s stands for the input of a case. If it is empty, the input
	// is the whole statement.
	Template string
	Options  plan.Options
	// Property describes a query. root is its plan, which is finalized unless it has parameters.
	Property func(q *compiler.Query, root plan.Node) []string
}

// Run runs one case per line, in the form "input => outcome". The outcome is the comma-separated
// result of Property, or a SQLSTATE. Blank lines and "--" comments are skipped.
func (c Cases) Run(t *testing.T, lines string) {
	t.Helper()
	for line := range strings.Lines(lines) {
		if line = strings.TrimSpace(line); line == "" || strings.HasPrefix(line, "--") {
			continue
		}
		text, want, _ := strings.Cut(line, " =>")
		if want = strings.TrimSpace(want); c.Template != "" {
			text = strings.Replace(c.Template, "%s", text, 1)
		}
		q, root, err := c.plan(t, text)
		if err != nil {
			if sqlerr.Code(err) != want {
				t.Errorf("%s: got %s (%v), want %q", text, sqlerr.Code(err), err, want)
			}
		} else if got := strings.Join(c.Property(q, root), ", "); got != want {
			t.Errorf("%s: got %q, want %q\n%s", text, got, want, ExplainText(root))
		}
	}
}

func (c Cases) plan(t *testing.T, text string) (*compiler.Query, plan.Node, error) {
	t.Helper()
	q, err := PrepareSQL(t, text, c.Options)
	if err != nil {
		return nil, nil, err
	}
	if len(q.ParamTypes) > 0 {
		return q, q.Root, nil
	}
	ctx := NewContext()
	ctx.Dialect = c.Options.Dialect
	root, err := q.Bind(ctx, nil)
	return q, root, err
}

// ColumnTypes is a Property that lists the types of the result columns.
func ColumnTypes(q *compiler.Query, _ plan.Node) (types []string) {
	for _, c := range q.Columns {
		types = append(types, c.Type.String())
	}
	return types
}

// ExplainMatches returns a Property that lists the matches of a regular expression in the EXPLAIN
// output.
func ExplainMatches(pattern string) func(*compiler.Query, plan.Node) []string {
	re := regexp.MustCompile(pattern)
	return func(_ *compiler.Query, root plan.Node) []string { return re.FindAllString(ExplainText(root), -1) }
}

// TPCHOptions returns planner options with the catalog and statistics of TPCH.
func TPCHOptions() plan.Options {
	catalog, stats := TPCH()
	return plan.Options{Catalog: catalog, Statistics: stats}
}

// FilteredTables is a Property that lists the tables whose scan has a filter.
func FilteredTables(_ *compiler.Query, root plan.Node) (names []string) {
	EachNode(root, func(n plan.Node) {
		if l, ok := n.(*plan.Leaf); ok && l.Filter != nil {
			names = append(names, l.Table.Name)
		}
	})
	slices.Sort(names)
	return names
}
