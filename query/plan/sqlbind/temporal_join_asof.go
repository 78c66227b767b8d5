package sqlbind

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
	"github.com/alluviumdb/alluvium/query/sql"
)

// The implicit valid-time predicates of ASOF JOIN and SEQUENCED JOIN are derived after the binder
// has bound both inputs.

// addAsofBounds adds the validity and tolerance predicates to an ASOF JOIN with the given
// inequality. far is the TOLERANCE, or nil. perRow is true if the right side is read as of a column
// of the left side.
func addAsofBounds(tc *typecheck.Checker, item *logical.JoinItem, by plan.Inequality, far plan.Expr, perRow bool) error {
	left, at, op := by.Left, by.Right, by.Op
	right := stripCasts(at)
	add := func(op string, a, c plan.Expr) error {
		if err := logical.RejectVolatile("the inequality or the tolerance of this ASOF JOIN", -1, a, c); err != nil {
			return err
		}
		cond, err := tc.Call(op, []plan.Expr{a, c}, -1)
		item.On = append(item.On, cond)
		return err
	}
	begins, ok := right.(*logical.ColumnVar)
	if !ok || !isValidFrom(begins.Rel, begins.Col) || op == "<" || op == "<=" {
		switch {
		case far == nil:
			return nil
		case op == "<" || op == "<=":
			left, right = right, left
		}
		last, err := tc.Call("+", []plan.Expr{right, far}, -1)
		if err != nil {
			return err
		}
		return add("<=", left, last)
	}
	to, _ := begins.Rel.PseudoColumn("_valid_to")
	end := begins.Rel.Ref(to, -1)
	if far == nil {
		// As of one commit, a temporal table has at most one row per key that is valid at a given
		// time. If the join equates all key columns and reads the table as of one commit, a left
		// row has at most one match, so an ordinary join can replace the ASOF join.
		asked := begins.Rel.Temporal.Clauses.System
		known := asked == nil || asked.Kind == sql.TimeAsOf || perRow
		item.Asof = len(logical.RelsOf(item.Right)) > 1 || !known || !castsAreInjective(at) || !bindsWholeKey(begins.Rel, item.On)
		return add("<", left, end)
	}
	if begins.Rel.Table.Table.Temporal().Forward {
		// In a table with Forward set, a row stays valid until the key's next row, so TOLERANCE is
		// measured from the start of the row's period instead of its end.
		if err := add("<", left, end); err != nil {
			return err
		}
		end, op = right, "<="
	} else {
		op = "<"
	}
	last, err := tc.Call("+", []plan.Expr{end, far}, -1)
	if err != nil {
		return err
	}
	return add(op, left, last)
}

// isValidFrom reports whether a column is the start of a temporal table's valid time.
func isValidFrom(r *logical.Relation, col int) bool {
	return r.Temporal != nil &&
		(r.Cols[col].Pseudo == "_valid_from" ||
			r.Cols[col].Source >= 0 && r.Table.Table.Schema.Fields[r.Cols[col].Source].Name == r.Table.Table.Temporal().ValidFrom)
}

// bindsWholeKey reports whether the predicates equate every key column of a temporal table with an
// outside value.
func bindsWholeKey(r *logical.Relation, conds []plan.Expr) bool {
	for _, name := range r.Table.Table.Temporal().Key {
		if !slices.ContainsFunc(conds, func(c plan.Expr) bool {
			x, ok := c.(*plan.Call)
			return ok && x.Fn.Name == "=" &&
				(isKeyColumn(r, x.Args[0], name) && !referencedIn(r, x.Args[1]) ||
					isKeyColumn(r, x.Args[1], name) && !referencedIn(r, x.Args[0]))
		}) {
			return false
		}
	}
	return true
}

// isKeyColumn reports whether e is the named column of r, possibly under injective casts.
func isKeyColumn(r *logical.Relation, e plan.Expr, name string) bool {
	v, ok := stripCasts(e).(*logical.ColumnVar)
	return ok && castsAreInjective(e) && v.Rel == r && r.Cols[v.Col].Source >= 0 && r.Table.Table.Schema.Fields[r.Cols[v.Col].Source].Name == name
}

// referencedIn reports whether e references a column of r.
func referencedIn(r *logical.Relation, e plan.Expr) bool {
	return plan.Contains(e, func(x plan.Expr) bool { v, ok := x.(*logical.ColumnVar); return ok && v.Rel == r })
}

// asofInequality returns the inequality of an ASOF JOIN as left op right. left is nil if there is
// none.
func asofInequality(j *logical.JoinItem) (left, right plan.Expr, op string, err error) {
	l, r := logical.RelsOf(j.Left), logical.RelsOf(j.Right)
	all := l.Union(r)
	side := func(e plan.Expr, rels logical.RelSet) bool {
		used := all.Used(e)
		return len(used) > 0 && rels.ContainsAll(used)
	}
	for _, c := range j.On {
		x, ok := c.(*plan.Call)
		if !ok || len(x.Args) != 2 || !plan.IsInequality(x.Fn.Name) {
			continue
		}
		a, z, word := x.Args[0], x.Args[1], x.Fn.Name
		if side(a, r) {
			a, z, word = z, a, plan.CommutedOperators[word]
		}
		switch {
		case !side(a, l) || !side(z, r):
		case left != nil:
			return nil, nil, "", sqlerr.New(sqlerr.SyntaxError, "ASOF JOIN requires exactly one inequality between columns of both sides").
				WithHint("To match on the valid time of a temporal table, use a condition such as a.day WITHIN b.VALID_TIME.")
		default:
			left, right, op = a, z, word
		}
	}
	return left, right, op, nil
}

// stripCasts removes all casts around an expression.
func stripCasts(e plan.Expr) plan.Expr {
	if c, ok := e.(*plan.Cast); ok {
		return stripCasts(c.Arg)
	}
	return e
}

// castsAreInjective reports whether the casts around an expression keep distinct values distinct.
func castsAreInjective(e plan.Expr) bool {
	c, ok := e.(*plan.Cast)
	if !ok {
		return true
	}
	from := c.Arg.Type()
	return castsAreInjective(c.Arg) && (schema.Widens(from, c.Typ) || from.ID == schema.TypeDate && c.Typ.IsTime())
}
