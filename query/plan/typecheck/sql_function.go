package typecheck

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
)

// PickFunction chooses an overload and returns the arguments in parameter order. It prefers exact
// types, and then overloads that need no defaults.
func PickFunction(list []*plan.Function, args []plan.Expr, names []string) (*plan.Function, []plan.Expr) {
	for _, exact := range []bool{true, false} {
		for _, whole := range []bool{true, false} {
			for _, f := range list {
				if whole != (len(f.Args) == len(args)) {
					continue
				}
				if out := arrangeArgs(f, args, names); out != nil && takes(f, out, exact) {
					return f, out
				}
			}
		}
	}
	return nil, nil
}

// arrangeArgs puts positional and named arguments in parameter order, with nil for defaults. It
// returns nil if they do not fit f.
func arrangeArgs(f *plan.Function, args []plan.Expr, names []string) []plan.Expr {
	if len(args) > len(f.Args) {
		return nil
	}
	out := make([]plan.Expr, len(f.Args))
	for i, a := range args {
		at := i
		if names[i] != "" {
			at = slices.IndexFunc(f.Args, func(p plan.FunctionArg) bool { return p.Name == names[i] })
		}
		if at < 0 || out[at] != nil {
			return nil
		}
		out[at] = a
	}
	for i, a := range out {
		if a == nil && f.Args[i].Default == nil {
			return nil
		}
	}
	return out
}

func takes(f *plan.Function, args []plan.Expr, exact bool) bool {
	for i, a := range args {
		if a == nil {
			continue
		}
		from, to := a.Type(), f.Args[i].Type
		if from.OID() != to.OID() && from.ID != schema.TypeUnknown && (exact || !pgtype.CanCast(from, to, false)) {
			return false
		}
	}
	return true
}
