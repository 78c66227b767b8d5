package sqlbind

import (
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
	"github.com/alluviumdb/alluvium/query/sql"
)

// aliasJoin returns the namespace of (a JOIN b) AS name, in which the alias hides the inner table
// names.
func aliasJoin(a *pg.Alias, items []*scopeItem) ([]*scopeItem, error) {
	j := &scopeItem{Name: a.Aliasname, RelVisible: true, ColsVisible: true}
	for _, it := range items {
		if it.ColsVisible {
			j.Cols = append(j.Cols, it.Columns(-1)...)
		}
	}
	cols := sqltree.NameParts(a.Colnames)
	if len(cols) > len(j.Cols) {
		return nil, sqlerr.New(sqlerr.InvalidColumnReference, "table %q has %d columns available but %d columns specified",
			a.Aliasname, len(j.Cols), len(cols))
	}
	if err := checkNoneDropped(j.Cols[:len(cols)], -1); err != nil {
		return nil, err
	}
	for i, n := range cols {
		j.Cols[i].Name = n
	}
	return []*scopeItem{j}, nil
}

// naturalColumns lists the column names that both sides of NATURAL JOIN have.
func naturalColumns(left, right []*scopeItem) []string {
	var out []string
	unmatched := map[string]bool{}
	for _, c := range visibleColumns(right) {
		unmatched[c.Name] = true
	}
	for _, c := range visibleColumns(left) {
		if unmatched[c.Name] {
			out, unmatched[c.Name] = append(out, c.Name), false
		}
	}
	return out
}

// visibleColumns returns the columns that * expands to.
func visibleColumns(items []*scopeItem) []scopeColumn {
	var out []scopeColumn
	for _, it := range items {
		if it.ColsVisible {
			out = append(out, it.Columns(-1)...)
		}
	}
	return out
}

// usingColumn finds a column of USING in one side of a join, and returns its declared name too.
func usingColumn(items []*scopeItem, id sql.Ident, side string) (plan.Expr, string, error) {
	e, m := (&scope{Items: items}).Column(id, -1)
	switch m {
	case logical.NoMatch:
		return nil, "", sqlerr.New(sqlerr.UndefinedColumn, "column %q specified in USING clause does not exist in %s table", id.Name, side)
	case logical.AmbiguousMatch:
		return nil, "", sqlerr.New(sqlerr.AmbiguousColumn, "common column name %q appears more than once in %s table", id.Name, side)
	}
	if e == nil {
		return nil, "", logical.DroppedColumnError(id.Name, -1)
	}
	cols := visibleColumns(items)
	if i, m := logical.FindName(len(cols), func(i int) (string, bool) { return cols[i].Name, true }, id); m != logical.NoMatch {
		return e, cols[i].Name, nil
	}
	return e, id.Name, nil // a hidden column, which * does not include
}

// joinUsing adds the equalities of USING and builds the join's output columns: the merged columns
// first, then the remaining columns of both sides.
func joinUsing(check *typecheck.Checker, item *logical.JoinItem, using []string, left, right []*scopeItem, j *pg.JoinExpr) ([]*scopeItem, error) {
	merged := &scopeItem{ColsVisible: true}
	var leftUsed, rightUsed []string
	for i, written := range using {
		plan.Charge(check.Ctx, plan.NodeBytes)
		// The syntax tree does not record whether the name was quoted. The parser lowercases
		// unquoted names, so a name with capitals must have been quoted.
		id := sql.Ident{Name: written, Quoted: !check.Pinot() && written != strings.ToLower(written)}
		if j.IsNatural {
			id.Quoted = true
		}
		l, name, err := usingColumn(left, id, "left")
		if err != nil {
			return nil, err
		}
		r, rightName, err := usingColumn(right, id, "right")
		if err != nil {
			return nil, err
		}
		leftUsed, rightUsed = append(leftUsed, name), append(rightUsed, rightName)
		op := "="
		if item.Asof && i == len(using)-1 {
			op = ">="
		}
		cond, err := check.Call(op, []plan.Expr{l, r}, -1)
		if err != nil {
			return nil, err
		}
		item.On = append(item.On, cond)
		e, err := check.MergedColumn(item.Kind, l, r)
		if err != nil {
			return nil, err
		}
		merged.Cols = append(merged.Cols, scopeColumn{Name: name, Expr: e})
	}
	all := append(slices.Clone(left), right...)
	if j.JoinUsingAlias != nil {
		// The alias in USING (...) AS name exposes only the merged columns.
		all = append(all, &scopeItem{Name: j.JoinUsingAlias.Aliasname, RelVisible: true, Cols: slices.Clone(merged.Cols)})
	}
	addRest := func(items []*scopeItem, used []string) {
		for _, c := range visibleColumns(items) {
			if !slices.Contains(used, c.Name) {
				merged.Cols = append(merged.Cols, c)
			}
		}
	}
	addRest(left, leftUsed)
	addRest(right, rightUsed)
	for i, it := range all {
		hidden := *it
		hidden.ColsVisible = false
		all[i] = &hidden
	}
	return append(all, merged), nil
}
