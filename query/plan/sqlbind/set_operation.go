package sqlbind

import (
	"slices"
	"strconv"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
	"github.com/alluviumdb/alluvium/query/sql"
)

var setKinds = map[pg.SetOperation]plan.SetOpKind{
	pg.SetOperation_SETOP_UNION: plan.SetUnion, pg.SetOperation_SETOP_INTERSECT: plan.SetIntersect, pg.SetOperation_SETOP_EXCEPT: plan.SetExcept,
}

var setNames = [...]string{"UNION", "INTERSECT", "EXCEPT"}

// setOperation binds UNION, INTERSECT or EXCEPT.
func (b *binder) setOperation(s *pg.SelectStmt, sc *scope) (*logical.Query, error) {
	body := &logical.SetBody{Kind: setKinds[s.Op], All: s.All}
	var err error
	if body.Left, err = b.query(s.Larg, sc); err != nil {
		return nil, err
	}
	if body.Right, err = b.query(s.Rarg, sc); err != nil {
		return nil, err
	}
	body.Left.ValueColumns()
	body.Right.ValueColumns()
	name := setNames[body.Kind]
	l, r := body.Left.VisibleCols(), body.Right.VisibleCols()
	if len(l) != len(r) {
		return nil, sqlerr.New(sqlerr.SyntaxError, "each %s query must have the same number of columns", name).At(sqltree.SelectLoc(s.Rarg))
	}
	types := make([]schema.Type, len(l))
	cols := make([]logical.OutputColumn, len(l))
	for i := range l {
		t, ok := pgtype.CommonType([]schema.Type{l[i].Typ, r[i].Typ})
		if typecheck.DifferInDimensions([]schema.Type{l[i].Typ, r[i].Typ}) {
			return nil, typecheck.ErrorAt(pgtype.ErrMixedDimensions(), sqltree.TargetLoc(s.Rarg, i))
		}
		if !ok {
			return nil, sqlerr.New(sqlerr.DatatypeMismatch, "%s types %s and %s cannot be matched",
				name, typecheck.PlainType(l[i].Typ), typecheck.PlainType(r[i].Typ)).
				At(sqltree.TargetLoc(s.Rarg, i))
		}
		types[i] = t
		cols[i] = logical.OutputColumn{Name: l[i].Name, Typ: t, Undeclared: l[i].Undeclared || r[i].Undeclared}
	}
	if err := b.CastColumns(body.Left, types, -1); err != nil {
		return nil, err
	}
	if err := b.CastColumns(body.Right, types, -1); err != nil {
		return nil, err
	}
	q := &logical.Query{Body: body, Cols: cols}
	return q, b.setOrder(q, s)
}

// setOrder binds the ORDER BY of a set operation or VALUES, which can refer to output columns only
// by name or position.
func (b *binder) setOrder(q *logical.Query, s *pg.SelectStmt) error {
	for _, n := range s.SortClause {
		k := n.GetSortBy()
		col, err := b.setColumn(q, k.Node)
		if err != nil {
			return err
		}
		if k.SortbyDir == pg.SortByDir_SORTBY_USING {
			return sqlerr.Unsupported("ORDER BY USING").At(int(k.Location))
		}
		q.Order = append(q.Order, logical.SetKey{Col: col, Desc: sqltree.IsDesc(k), NullsFirst: sqltree.NullsFirst(k)})
	}
	return nil
}

func (b *binder) setColumn(q *logical.Query, n *pg.Node) (int, error) {
	if c := n.GetAConst().GetIval(); c != nil || n.GetAConst() != nil && n.GetAConst().Val != nil {
		i := int(c.GetIval())
		if i < 1 || i > len(q.Cols) {
			return 0, sqlerr.New(sqlerr.InvalidColumnReference, "ORDER BY position %d is not in select list", i).At(sql.NodeLoc(n))
		}
		return i - 1, nil
	}
	c := n.GetColumnRef()
	if c == nil || len(c.Fields) != 1 || c.Fields[0].GetAStar() != nil {
		return 0, sqlerr.Unsupported("an expression in ORDER BY of a set operation or VALUES").At(sql.NodeLoc(n)).
			WithHint("Use the name or position of an output column, or move the query into a FROM clause.")
	}
	id := b.source().Idents(c)[0]
	i, m := logical.FindName(len(q.Cols), func(i int) (string, bool) { return q.Cols[i].Name, true }, id)
	switch m {
	case logical.NoMatch:
		return 0, sqlerr.New(sqlerr.UndefinedColumn, "column %q does not exist", id.Name).At(sql.NodeLoc(n))
	case logical.AmbiguousMatch:
		return 0, sqlerr.New(sqlerr.AmbiguousColumn, "ORDER BY %q is ambiguous", id.Name).At(sql.NodeLoc(n))
	}
	return i, nil
}

// values binds VALUES.
func (b *binder) values(s *pg.SelectStmt, sc *scope) (*logical.Query, error) {
	x := exprBinder{binder: b, sc: &scope{Parent: sc}, clause: "VALUES"}
	body := &logical.ValuesBody{}
	for _, n := range s.ValuesLists {
		nodes := n.GetList().GetItems()
		if len(body.Rows) > 0 && len(nodes) != len(body.Rows[0]) {
			return nil, sqlerr.New(sqlerr.SyntaxError, "VALUES lists must all be the same length").At(sql.NodeLoc(nodes[0]))
		}
		row, err := x.exprs(nodes)
		if err != nil {
			return nil, err
		}
		body.Rows = append(body.Rows, row)
	}
	q := &logical.Query{Body: body}
	for i := range body.Rows[0] {
		t, err := x.ValuesColumn(body, s, i)
		if err != nil {
			return nil, err
		}
		undeclared := slices.ContainsFunc(body.Rows, func(row []plan.Expr) bool { return logical.HasUndeclaredModifier(row[i]) })
		q.Cols = append(q.Cols, logical.OutputColumn{Name: "column" + strconv.Itoa(i+1), Typ: t, Undeclared: undeclared})
	}
	return q, b.setOrder(q, s)
}
