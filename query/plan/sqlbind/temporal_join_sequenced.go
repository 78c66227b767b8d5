package sqlbind

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
)

// sequencedJoin binds a SEQUENCED JOIN, which matches rows with overlapping valid-time periods. It
// returns the namespace entries in all, plus the columns valid_from and valid_to, which hold the
// intersection of the periods.
func sequencedJoin(tc *typecheck.Checker, item *logical.JoinItem, all, left, right []*scopeItem) ([]*scopeItem, error) {
	lf, lt, err := validTime(left)
	if err != nil {
		return nil, err
	}
	rf, rt, err := validTime(right)
	if err != nil {
		return nil, err
	}
	for _, pair := range [][]plan.Expr{{lf, rt}, {rf, lt}} {
		cond, err := tc.Call("<", pair, -1)
		if err != nil {
			return nil, err
		}
		item.On = append(item.On, cond)
	}
	from, err := tc.Call("greatest", []plan.Expr{lf, rf}, -1)
	if err != nil {
		return nil, err
	}
	to, err := tc.Call("least", []plan.Expr{lt, rt}, -1)
	if err != nil {
		return nil, err
	}
	if item.Kind == plan.JoinLeft {
		item.Periods, item.Pieces = []plan.Expr{lf, lt, rf, rt}, &logical.Relation{}
		item.Pieces.AddColumns([]logical.OutputColumn{{Name: "valid_from", Typ: from.Type()}, {Name: "valid_to", Typ: to.Type()}})
		from, to = item.Pieces.Ref(0, -1), item.Pieces.Ref(1, -1)
	}
	both := &scopeItem{ColsVisible: true, Cols: []scopeColumn{{Name: "valid_from", Expr: from}, {Name: "valid_to", Expr: to}}}
	return append(withoutSequence(all), both), nil
}

// isSequence reports whether a namespace entry holds the period columns of a SEQUENCED JOIN.
func isSequence(it *scopeItem) bool {
	return it.Rel == nil && it.Name == "" && len(it.Cols) == 2 && it.Cols[0].Name == "valid_from" && it.Cols[1].Name == "valid_to"
}

// withoutSequence removes the period columns of a nested SEQUENCED JOIN, which the outer join's
// columns supersede.
func withoutSequence(items []*scopeItem) (out []*scopeItem) {
	for _, it := range items {
		if !isSequence(it) {
			out = append(out, it)
		}
	}
	return out
}

// validTime returns the valid-time period of one input of a SEQUENCED JOIN.
func validTime(items []*scopeItem) (from, to plan.Expr, err error) {
	if i := slices.IndexFunc(items, isSequence); i >= 0 {
		return items[i].Cols[0].Expr, items[i].Cols[1].Expr, nil
	}
	var found *logical.Relation
	for _, it := range items {
		if it.Rel != nil && it.Rel.Temporal != nil {
			if found != nil {
				return nil, nil, sqlerr.Unsupported("a SEQUENCED JOIN with multiple temporal tables on one side")
			}
			found = it.Rel
		}
	}
	if found == nil {
		return nil, nil, sqlerr.New(sqlerr.WrongObjectType, "SEQUENCED JOIN requires temporal tables on both sides")
	}
	f, _ := found.PseudoColumn("_valid_from")
	t, _ := found.PseudoColumn("_valid_to")
	return found.Ref(f, -1), found.Ref(t, -1), nil
}
