package sqlbind

import (
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/sql"
)

// extendJoin applies the ASOF, SEQUENCED, SEMI or ANTI keyword, which the parser records outside
// the syntax tree.
func (b *binder) extendJoin(item *logical.JoinItem, j *pg.JoinExpr) error {
	e := b.source().joinExtension(j)
	word := e.Text
	if word == "" {
		return nil
	}
	name := strings.ToUpper(word) + " JOIN"
	item.Tolerance = e.Tolerance
	switch {
	case j.IsNatural:
		return sqlerr.Unsupported("NATURAL " + name)
	case item.Kind != plan.JoinInner && item.Kind != plan.JoinLeft:
		return sqlerr.Unsupported("RIGHT or FULL " + name)
	case word == "asof":
		item.Asof = true
	case word == "sequenced" && item.Kind != plan.JoinInner:
		return sqlerr.Unsupported("LEFT " + name)
	case word == "sequenced":
		item.Sequenced = true
	case word == "semi":
		item.Kind = plan.JoinSemi
	default:
		item.Kind = plan.JoinAnti
	}
	return nil
}

// joinExtension returns the parser extension of a join. JoinExpr has no position, so the extension
// is identified by being between the two inputs.
func (src source) joinExtension(j *pg.JoinExpr) sql.Extension {
	for at, e := range src.stmt.Extensions {
		if e.Kind != sql.ExtJoin {
			continue
		}
		_, end := sqltree.Extent(j.Larg)
		start, _ := sqltree.Extent(j.Rarg)
		if end < at && at < start {
			return e
		}
	}
	return sql.Extension{}
}

var joinKinds = map[pg.JoinType]plan.JoinKind{
	pg.JoinType_JOIN_INNER: plan.JoinInner, pg.JoinType_JOIN_LEFT: plan.JoinLeft,
	pg.JoinType_JOIN_RIGHT: plan.JoinRight, pg.JoinType_JOIN_FULL: plan.JoinFull,
}

func (b *binder) join(j *pg.JoinExpr, sc *scope) (logical.FromItem, []*nsItem, error) {
	kind, ok := joinKinds[j.Jointype]
	if !ok {
		return nil, nil, sqlerr.Unsupported("this kind of join")
	}
	left, leftNames, err := b.fromItem(j.Larg, sc)
	if err != nil {
		return nil, nil, err
	}
	inner := &scope{parent: sc.parent, ctes: sc.ctes, items: slices.Clone(sc.items), pending: sc.pending}
	if kind == plan.JoinInner || kind == plan.JoinLeft {
		if err := addItems(inner, leftNames); err != nil {
			if j.Alias != nil { // the alias hides the inner names, so the statement is valid
				err = sqlerr.Unsupported("reusing a table name inside a join that has an alias")
			}
			return nil, nil, err
		}
	}
	right, rightNames, err := b.fromItem(j.Rarg, inner)
	if err != nil {
		return nil, nil, err
	}
	demanded := b.horizonCheck
	b.horizonCheck = nil
	item := &logical.JoinItem{Kind: kind, Left: left, Right: right}
	if err := b.extendJoin(item, j); err != nil {
		return nil, nil, err
	}
	all := append(slices.Clone(leftNames), rightNames...)
	if err := addItems(&scope{}, all); err != nil {
		return nil, nil, err
	}
	using := sqltree.NameParts(j.UsingClause)
	if j.IsNatural {
		using = naturalColumns(leftNames, rightNames)
	}
	switch {
	case len(using) > 0 || j.IsNatural:
		if all, err = b.joinUsing(item, using, leftNames, rightNames, j); err != nil {
			return nil, nil, err
		}
	case j.Quals != nil:
		// The condition sees the two sides of the join only.
		x := exprBinder{binder: b, sc: &scope{parent: sc.parent, ctes: sc.ctes, items: all, pending: sc.items}, clause: "JOIN conditions"}
		cond, err := x.condition(j.Quals, "JOIN/ON")
		if err != nil {
			return nil, nil, err
		}
		item.On = plan.Conjuncts(cond)
	}
	if n := b.source().joinExtension(j).Match; n != nil {
		x := exprBinder{binder: b, sc: &scope{parent: sc.parent, ctes: sc.ctes, items: all, pending: sc.items}, clause: "JOIN conditions"}
		cond, err := x.condition(n.Node, "MATCH_CONDITION")
		if err != nil {
			return nil, nil, err
		}
		item.On = append(plan.Conjuncts(cond), item.On...) // the first inequality selects the nearest row
	}
	if item.Asof {
		if err := b.addAsofBounds(item); err != nil {
			return nil, nil, err
		}
	}
	item.On, b.timePredicates = append(item.On, b.timePredicates...), nil
	if item.Sequenced {
		if all, err = sequenced(b.Checker, item, all, leftNames, rightNames); err != nil {
			return nil, nil, err
		}
	}
	if item.Kind == plan.JoinSemi || item.Kind == plan.JoinAnti {
		all = leftNames // the right side is not visible after a semi or anti join
	}
	if j.Alias != nil {
		all, err = aliasJoin(j.Alias, all)
	}
	return demanded.apply(item), all, err
}

// aliasJoin hides what is inside (a JOIN b) AS name.
func aliasJoin(a *pg.Alias, items []*nsItem) ([]*nsItem, error) {
	j := &nsItem{name: a.Aliasname, relVisible: true, colsVisible: true}
	for _, it := range items {
		if it.colsVisible {
			j.cols = append(j.cols, it.columns(-1)...)
		}
	}
	cols := sqltree.NameParts(a.Colnames)
	if len(cols) > len(j.cols) {
		return nil, sqlerr.New(sqlerr.InvalidColumnReference, "table %q has %d columns available but %d columns specified",
			a.Aliasname, len(j.cols), len(cols))
	}
	for i, n := range cols {
		j.cols[i].name = n
	}
	return []*nsItem{j}, nil
}

// naturalColumns lists the column names that both sides of NATURAL JOIN have.
func naturalColumns(left, right []*nsItem) []string {
	var out []string
	for _, c := range visibleColumns(left) {
		for _, d := range visibleColumns(right) {
			if c.name == d.name && !slices.Contains(out, c.name) {
				out = append(out, c.name)
			}
		}
	}
	return out
}

func visibleColumns(items []*nsItem) []nsCol {
	var out []nsCol
	for _, it := range items {
		if it.colsVisible {
			out = append(out, it.columns(-1)...)
		}
	}
	return out
}

// joinUsing adds the equalities of USING and makes the join's own columns: the
// merged ones first, then the rest of both sides.
func (b *binder) joinUsing(item *logical.JoinItem, using []string, left, right []*nsItem, j *pg.JoinExpr) ([]*nsItem, error) {
	merged := &nsItem{colsVisible: true}
	var leftUsed, rightUsed []string
	for i, written := range using {
		// The tree does not say whether the name was quoted, but only a quoted one has capitals.
		id := sql.Ident{Name: written, Quoted: !b.Pinot() && written != strings.ToLower(written)}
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
		cond, err := b.Call(op, []plan.Expr{l, r}, -1)
		if err != nil {
			return nil, err
		}
		item.On = append(item.On, cond)
		e, err := b.MergedColumn(item.Kind, l, r)
		if err != nil {
			return nil, err
		}
		merged.cols = append(merged.cols, nsCol{name: name, expr: e})
	}
	all := append(slices.Clone(left), right...)
	if j.JoinUsingAlias != nil { // it names only the merged columns
		all = append(all, &nsItem{name: j.JoinUsingAlias.Aliasname, relVisible: true, cols: slices.Clone(merged.cols)})
	}
	addRest := func(items []*nsItem, used []string) {
		for _, c := range visibleColumns(items) {
			if !slices.Contains(used, c.name) {
				merged.cols = append(merged.cols, c)
			}
		}
	}
	addRest(left, leftUsed)
	addRest(right, rightUsed)
	for i, it := range all {
		hidden := *it
		hidden.colsVisible = false
		all[i] = &hidden
	}
	return append(all, merged), nil
}

// usingColumn finds a column of USING in one side of a join, and returns its declared name too.
func usingColumn(items []*nsItem, id sql.Ident, side string) (plan.Expr, string, error) {
	e, m := (&scope{items: items}).column(id, -1)
	switch m {
	case logical.NoMatch:
		return nil, "", sqlerr.New(sqlerr.UndefinedColumn, "column %q specified in USING clause does not exist in %s table", id.Name, side)
	case logical.AmbiguousMatch:
		return nil, "", sqlerr.New(sqlerr.AmbiguousColumn, "common column name %q appears more than once in %s table", id.Name, side)
	}
	cols := visibleColumns(items)
	if i, m := logical.FindName(len(cols), func(i int) (string, bool) { return cols[i].name, true }, id); m != logical.NoMatch {
		return e, cols[i].name, nil
	}
	return e, id.Name, nil // a hidden column
}
