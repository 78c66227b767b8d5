package plantest

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/distribute"
	"github.com/alluviumdb/alluvium/query/plan/planprint"
)

// Distributed plans a statement on the TPC-H catalog and adds exchanges between servers, regardless
// of cost if always is set. It fails the test if that modifies the original plan or changes the
// output columns.
func Distributed(t *testing.T, text string, always bool) plan.Node {
	t.Helper()
	c, s := TPCH()
	q, err := PrepareSQL(t, text, plan.Options{Catalog: c, Statistics: s})
	if err != nil {
		t.Fatal(err)
	}
	before := strings.Join(planprint.Explain(q.Root, planprint.ExplainOptions{}), "\n")
	out := distribute.AddExchanges(q.Root, distribute.Options{Statistics: s, Servers: 4, Always: always})
	if after := strings.Join(planprint.Explain(q.Root, planprint.ExplainOptions{}), "\n"); after != before {
		t.Errorf("%s: the plan was\n%s\nand is\n%s", text, before, after)
	}
	if ColumnsText(out.Columns()) != ColumnsText(q.Root.Columns()) {
		t.Errorf("%s: columns %v, want %v", text, ColumnsText(out.Columns()), ColumnsText(q.Root.Columns()))
	}
	return out
}

// ExplainText returns the EXPLAIN output of a plan, without estimates.
func ExplainText(n plan.Node) string {
	return strings.Join(planprint.Explain(n, planprint.ExplainOptions{}), "\n")
}

// ColumnsText formats the names and types of columns.
func ColumnsText(cols []plan.OutCol) string {
	var out []string
	for _, c := range cols {
		out = append(out, c.Name+" "+c.Type.String())
	}
	return strings.Join(out, ", ")
}

// EachNode visits a plan with the plans of its subqueries and CTEs.
func EachNode(n plan.Node, f func(plan.Node)) {
	seen := map[plan.Node]bool{}
	var visit func(plan.Node)
	visit = func(n plan.Node) {
		if seen[n] {
			return
		}
		seen[n] = true
		f(n)
		for _, e := range plan.NodeExprs(n) {
			plan.Walk(e, func(x plan.Expr) bool {
				if s, ok := x.(*plan.Subquery); ok {
					visit(s.Plan)
				}
				return true
			})
		}
		for _, i := range n.Inputs() {
			visit(i)
		}
		if s, ok := n.(*plan.CTEScan); ok {
			visit(s.CTE)
		}
	}
	visit(n)
}

// Describe plans and binds a statement with the given parameters, and returns its EXPLAIN output or its error.
func Describe(t testing.TB, text string, opt plan.Options, params ...column.Value) string {
	t.Helper()
	q, err := PrepareSQL(t, text, opt)
	var root plan.Node
	if err == nil {
		ctx := NewContext()
		ctx.Dialect = opt.Dialect
		root, err = q.Bind(ctx, params)
	}
	if err != nil {
		return "error: " + err.Error()
	}
	return ExplainText(root)
}
