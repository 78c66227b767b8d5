package subcolumn

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
)

// Under a row policy, the paths and types of a segment include those of hidden rows. A rewrite that depends on them can
// change which operands are evaluated. For example, doc ->> 'a' = f(x) never calls f if no row has the path, so an
// error of f would reveal that a hidden row has it.
//
// INVARIANT: a user's expression is rewritten to the same form in every segment, unless it has no operand to skip.

// userExpr applies rewrite to an expression that the querying user has written.
func (r *rewriter) userExpr(e plan.Expr, rewrite func(plan.Expr) plan.Expr) plan.Expr {
	value := e
	if test, ok := e.(*plan.IsNull); ok {
		value = test.Arg
	}
	r.ignoreContents = r.Leaf.HasPolicy && !readsOnePath(value)
	defer func() { r.ignoreContents = false }()
	return rewrite(e)
}

// readsOnePath reports whether e only extracts one value, converts it and compares it with constants. Such an
// expression is NULL in a row without the path, and fails only because of the row's own value.
func readsOnePath(e plan.Expr) bool {
	switch e := e.(type) {
	case *plan.ColRef:
		return true
	case *plan.Cast:
		return readsOnePath(e.Arg)
	case *plan.In:
		return readsOnePath(e.Arg)
	case *plan.Call:
		name := e.Fn.Name
		varies := func(arg plan.Expr) bool { _, isConst := arg.(*plan.Const); return !isConst }
		return (name == "->" || name == "->>" || slices.Contains(pathFunctions, name) || plan.IsComparison(name)) &&
			readsOnePath(e.Args[0]) && !slices.ContainsFunc(e.Args[1:], varies)
	}
	return false
}
