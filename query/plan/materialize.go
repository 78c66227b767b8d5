package plan

// Materialize replaces the table scans of a subplan, which runs for each outer row. It reads Input once per
// statement and process, and indexes the rows. Input must not read an outer row. Only package distribute creates it.
//
// Each run returns at least the rows in which Keys equal Values and Order is between Low and High, inclusive.
// It may return others, so an operator above it must test these conditions again.
type Materialize struct {
	Input Node
	// Keys and Order read only the columns of Input, and cannot fail. Order may be nil. The rows with equal keys
	// are returned in its ascending order.
	Keys  []Expr
	Order Expr
	// Values, Low and High read only outer rows. A nil bound excludes no rows. Nor does an expression that fails.
	Values    []Expr
	Low, High Expr
}

// Columns implements Node.
func (n *Materialize) Columns() []OutCol { return n.Input.Columns() }

// Inputs implements Node.
func (n *Materialize) Inputs() []Node { return []Node{n.Input} }

// RunsOnce reports whether the result of q is independent of the row for which it is needed. The broker computes
// such a subquery, even for an operator in a stage. Any other subquery runs where its operator does.
func (q *Subquery) RunsOnce() bool { return !q.Correlated && !q.PerCall && !IsCorrelated(q.Plan) }

// Subplans returns the plans of those subqueries of the operator n that do not run once.
func Subplans(n Node) (out []Node) {
	EachExpr(n, func(e Expr) {
		Walk(e, func(x Expr) bool {
			if q, ok := x.(*Subquery); ok && !q.RunsOnce() {
				out = append(out, q.Plan)
			}
			return true
		})
	})
	return out
}

// ReplaceSubplans replaces each of the Subplans of n with the result of f. It modifies n, but copies the expressions.
func ReplaceSubplans(n Node, f func(Node) Node) {
	ReplaceExprs(n, func(e Expr) Expr {
		return RewriteUp(e, func(x Expr) Expr {
			if q, ok := x.(*Subquery); ok && !q.RunsOnce() {
				out := *q
				if out.Plan = f(q.Plan); out.Plan != q.Plan {
					return &out
				}
			}
			return x
		})
	})
}
