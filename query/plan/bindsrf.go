package plan

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
)

// setRelation makes a function of the select list a relation of FROM; equal
// calls share one.
func (sb *selectBinder) setRelation(c *Call) *relation {
	for _, r := range sb.setRels {
		if equal(r.call, c) {
			return r
		}
	}
	rel := newFunctionRelation(c.Fn.Name, c, false)
	sb.setRels = append(sb.setRels, rel)
	return rel
}

// settleSets decides how the set-returning functions of the select list run. Several that are
// whole output columns run in lockstep in the projection. In all other cases the functions are
// joined laterally, which lets them stand anywhere in an expression.
func (sb *selectBinder) settleSets() error {
	if !sb.hasSets && len(sb.setRels) == 0 {
		return nil
	}
	if err := sb.groupedSets(); err != nil {
		return err
	}
	grouped := sb.hasAggs || sb.body.grouped || sb.hasWindows
	calls := sb.innermostSets()
	if n := len(calls) + len(sb.setRels); n > 1 && len(sb.setRels) > 0 || grouped && len(sb.setRels) > 0 {
		return sqlerr.Unsupported("combining this set-returning function with aggregates or other set-returning functions in a select list")
	}
	if len(sb.body.on) > 0 && len(calls)+len(sb.setRels) > 0 && !sb.sortsBySet() {
		// PostgreSQL would expand the functions after DISTINCT ON.
		return sqlerr.Unsupported("a set-returning function in the select list of DISTINCT ON")
	}
	if !grouped && (len(calls) == 1 || sb.checkSets() != nil) {
		for ; len(calls) > 0; calls = sb.innermostSets() {
			sb.joinSets(calls)
		}
	}
	for _, r := range sb.setRels {
		sb.body.from.items = append(sb.body.from.items, &relItem{r})
	}
	return sb.checkSets()
}

// hasInnerSet reports whether a set-returning function occurs below the root of e.
func hasInnerSet(e Expr) bool {
	found := false
	eachChild(e, func(child Expr) { found = found || contains(child, isSetCall) })
	return found
}

// sortKeyExprs returns the expressions of DISTINCT ON and ORDER BY.
func (sb *selectBinder) sortKeyExprs() []Expr {
	out := slices.Clone(sb.body.on)
	for _, k := range sb.body.order {
		out = append(out, k.Expr)
	}
	return out
}

// sortsBySet reports whether DISTINCT ON or ORDER BY needs the rows of a set-returning function.
func (sb *selectBinder) sortsBySet() bool {
	return slices.ContainsFunc(sb.sortKeyExprs(), func(key Expr) bool {
		return contains(key, func(e Expr) bool {
			v, ok := e.(*colVar)
			return isSetCall(e) || ok && slices.Contains(sb.setRels, v.rel)
		})
	})
}

// innermostSets returns the distinct set-returning calls whose arguments contain no other.
func (sb *selectBinder) innermostSets() []*Call {
	var calls []*Call
	collect := func(e Expr) bool {
		if isSetCall(e) && !hasInnerSet(e) && !slices.ContainsFunc(calls, func(c *Call) bool { return equal(c, e) }) {
			calls = append(calls, e.(*Call))
		}
		return true
	}
	for _, t := range sb.body.targets {
		walk(t.expr, collect)
	}
	for _, e := range sb.sortKeyExprs() {
		walk(e, collect)
	}
	return calls
}

// joinSets replaces calls with the columns of one relation that runs them in lockstep, as ROWS
// FROM does.
func (sb *selectBinder) joinSets(calls []*Call) {
	call := calls[0]
	if len(calls) > 1 {
		call = lockstep(calls)
	}
	rel := sb.setRelation(call)
	for i, c := range calls {
		sb.replace(c, rel.ref(i, -1))
	}
}

// groupedSets joins a set-returning function that is grouped by: its rows are made
// before they are grouped.
func (sb *selectBinder) groupedSets() error {
	var calls []*Call
	for _, g := range sb.body.groupBy {
		walk(g, func(e Expr) bool {
			c, ok := e.(*Call)
			if ok && c.Fn.Set && !slices.ContainsFunc(calls, func(o *Call) bool { return equal(o, c) }) {
				calls = append(calls, c)
			}
			return true
		})
	}
	switch len(calls) {
	case 0:
		return nil
	case 1:
	default:
		return sqlerr.Unsupported("GROUP BY with multiple set-returning functions")
	}
	rel := newFunctionRelation(calls[0].Fn.Name, calls[0], false)
	sb.body.from.items = append(sb.body.from.items, &relItem{rel})
	now := rel.ref(0, -1)
	sb.replace(calls[0], now)
	f := func(e Expr) Expr {
		if equal(e, calls[0]) {
			return now
		}
		return e
	}
	sb.body.groupBy, _ = rewriteList(sb.body.groupBy, func(e Expr) Expr { return rewrite(e, f) })
	return nil
}

// replace puts another expression in the place of one in the select list and
// ORDER BY.
func (sb *selectBinder) replace(old, now Expr) {
	f := func(e Expr) Expr {
		if equal(e, old) {
			return now
		}
		return e
	}
	for i := range sb.body.targets {
		sb.body.targets[i].expr = rewrite(sb.body.targets[i].expr, f)
	}
	sb.body.order, _ = rewriteKeys(sb.body.order, func(e Expr) Expr { return rewrite(e, f) })
	sb.body.on, _ = rewriteList(sb.body.on, func(e Expr) Expr { return rewrite(e, f) })
}

// checkSets refuses set-returning functions that are only part of an output
// expression.
func (sb *selectBinder) checkSets() error {
	for _, t := range sb.body.targets {
		if hasInnerSet(t.expr) {
			return sqlerr.Unsupported("a set-returning function nested in an expression alongside other set-returning functions")
		}
	}
	return nil
}

// ReturnsSet reports whether an expression calls a built-in set-returning function outside of its
// subqueries.
func ReturnsSet(n *pg.Node) bool {
	for n.GetTypeCast() != nil {
		n = n.GetTypeCast().Arg
	}
	if n.GetAConst() != nil || n.GetParamRef() != nil { // most values of an INSERT
		return false
	}
	return callsSet(n.ProtoReflect())
}

func callsSet(m protoreflect.Message) (found bool) {
	switch n := m.Interface().(type) {
	case *pg.SelectStmt, *pg.A_Const, *pg.TypeName:
		return false
	case *pg.FuncCall:
		parts := names(n.Funcname)
		if builtins.ReturnsSet(parts[len(parts)-1]) {
			return true
		}
	}
	m.Range(func(fd protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case fd.Message() == nil:
		case fd.IsList():
			for i := 0; i < v.List().Len() && !found; i++ {
				found = callsSet(v.List().Get(i).Message())
			}
		default:
			found = callsSet(v.Message())
		}
		return !found
	})
	return found
}
