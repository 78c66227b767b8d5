package rewrite

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
)

// pathOperators are strict and have a result for every document. Evaluating one in the scan
// therefore raises no new error, and commutes with the NULL extension of an outer join.
var pathOperators = []string{"->", "->>", "#>", "#>>", "?", "json_extract_path", "json_extract_path_text", "jsonb_extract_path", "jsonb_extract_path_text"}

// PushJSONPaths turns the constant paths on JSON columns of stored tables into columns that the
// scans compute. Joins, windows and set-returning functions then receive the values that they use
// instead of whole documents, which servers would have to assemble from all sub-columns.
//
// It must be the last rewrite, because the others assume that the columns of a table are stored.
func PushJSONPaths(q *logical.Query, d fn.Dialect, rules optrule.Config) {
	found := false
	logical.EachQueryExpr(q, func(e plan.Expr) { found = found || isDocumentColumn(e) })
	if !found {
		return
	}
	if rules.Enabled(optrule.PushJSONPath) {
		pushPaths(q)
	}
	if rules.Enabled(optrule.CountBeforeUnnest) {
		u := unnester{dialect: d, rules: rules}
		for _, nested := range allQueries(q) {
			u.countBeforeUnnest(nested)
		}
	}
	if rules.Enabled(optrule.SkipNullArrays) {
		for _, nested := range allQueries(q) {
			skipNullArrays(nested, rules)
		}
	}
}

func pushPaths(q *logical.Query) {
	var groupKeys []plan.Expr
	for _, nested := range allQueries(q) {
		if b, ok := nested.Body.(*logical.SelectBody); ok {
			groupKeys = append(groupKeys, b.GroupBy...)
		}
	}
	logical.Substitute(q, func(e plan.Expr) plan.Expr {
		doc := pathRoot(e, groupKeys)
		if doc == nil {
			return e
		}
		return doc.Rel.Ref(doc.Rel.ComputedColumn(doc.Col, e), -1)
	})
}

// pathRoot returns the column to which e applies one or more path operators, or nil. It also
// returns nil if e extends a group key, because only the key is available after the aggregation.
func pathRoot(e plan.Expr, groupKeys []plan.Expr) *logical.ColumnVar {
	call, ok := e.(*plan.Call)
	if !ok || !slices.Contains(pathOperators, call.Fn.Name) {
		return nil
	}
	for _, arg := range call.Args[1:] {
		if plan.Contains(arg, mayVaryOrFail) {
			return nil
		}
	}
	switch input := call.Args[0]; {
	case slices.ContainsFunc(groupKeys, func(key plan.Expr) bool { return plan.SameExpr(key, input) }):
		return nil
	case isDocumentColumn(input):
		return input.(*logical.ColumnVar)
	default:
		return pathRoot(input, groupKeys)
	}
}

// mayVaryOrFail reports whether the node e might depend on the row or raise an error. It
// conservatively returns true for everything except the nodes that make up a constant JSON key or
// path.
func mayVaryOrFail(e plan.Expr) bool {
	switch e := e.(type) {
	case *plan.Const, *plan.Param:
		return false
	case *plan.Array:
		return e.Typ != schema.Text.AsList()
	case *plan.Cast:
		return e.Typ != schema.Text
	}
	return true
}

// isDocumentColumn reports whether e is a stored json or jsonb column.
func isDocumentColumn(e plan.Expr) bool {
	v, ok := e.(*logical.ColumnVar)
	return ok && (v.Typ == schema.JSON || v.Typ == schema.JSONB) && v.Rel.Table != nil && v.Rel.Table.Table != nil && v.Rel.Temporal == nil &&
		v.Rel.Cols[v.Col].Pseudo == "" && v.Rel.Cols[v.Col].Computed == nil
}

// allQueries returns q and the queries inside it, each once.
func allQueries(q *logical.Query) []*logical.Query {
	var out []*logical.Query
	seen := map[*logical.Query]bool{}
	var visit func(*logical.Query)
	visit = func(q *logical.Query) {
		if !seen[q] {
			seen[q], out = true, append(out, q)
			q.EachNested(visit)
		}
	}
	visit(q)
	logical.EachQueryExpr(q, func(e plan.Expr) {
		if s, ok := e.(*logical.SubqueryExpr); ok {
			visit(s.Query)
		}
	})
	return out
}
