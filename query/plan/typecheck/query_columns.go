package typecheck

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/sql"
)

// MergedColumn returns the value of a USING column: that of the preserved side, or the COALESCE of
// both sides for a FULL join.
func (tc *Checker) MergedColumn(kind plan.JoinKind, l, r plan.Expr) (plan.Expr, error) {
	if kind == plan.JoinFull {
		list, t, err := tc.CommonType([]plan.Expr{l, r}, "JOIN/USING", func(int) int { return -1 })
		if err != nil {
			return nil, err
		}
		return logical.CoalesceOf(list, t), nil
	}
	preserved := l
	if kind == plan.JoinRight {
		preserved = r
	}
	if t, ok := pgtype.CommonType([]schema.Type{l.Type(), r.Type()}); ok && t != preserved.Type() {
		return &plan.Cast{Arg: preserved, Typ: t}, nil
	}
	return preserved, nil
}

// DropModifiers removes the lengths and scales from the column types of a query.
func (tc *Checker) DropModifiers(q *logical.Query, loc int) error {
	var types []schema.Type
	for _, c := range q.VisibleCols() {
		types = append(types, WithoutModifier(c.Typ))
	}
	return tc.CastColumns(q, types, loc)
}

// WithoutModifier returns t without its length or scale, to which a cast would truncate or round a value.
func WithoutModifier(t schema.Type) schema.Type {
	if t.Typmod() < 0 {
		return t
	}
	return PlainType(t)
}

// ResolveUnknownColumns converts the output columns that are still untyped to text.
func (tc *Checker) ResolveUnknownColumns(q *logical.Query, loc int) error {
	types := make([]schema.Type, len(q.Cols))
	unknown := false
	for i, c := range q.Cols {
		types[i] = c.Typ
		if c.Typ.ID == schema.TypeUnknown {
			types[i], unknown = schema.Text, true
		}
	}
	if !unknown {
		return nil
	}
	return tc.CastColumns(q, types, loc)
}

// CastColumns converts the output columns of a query. It converts the expressions in place where
// possible, so that untyped literals are parsed as the target type.
func (tc *Checker) CastColumns(q *logical.Query, types []schema.Type, loc int) error {
	if slices.EqualFunc(q.Cols[:len(types)], types, func(c logical.OutputColumn, t schema.Type) bool { return c.Typ == t }) {
		return nil
	}
	if comparesOutputs(q) && changesComparisons(q.Cols, types) || castsSetCall(q, types) {
		// Casting inside q could change its result, so wrap q in an outer query that applies the
		// casts. First give untyped literals their target types, which must happen inside q.
		literals := slices.Clone(types)
		for i := range literals {
			if t := q.Cols[i].Typ; t.ID != schema.TypeUnknown {
				literals[i] = t
			}
		}
		if err := tc.CastColumns(q, literals, loc); err != nil {
			return err
		}
		inner := *q
		*q = *logical.SelectFrom(logical.NewQueryRelation("", &inner), inner.Cols)
	}
	switch body := q.Body.(type) {
	case *logical.SelectBody:
		return tc.castTargets(q, body, types, loc)
	case *logical.ValuesBody:
		for _, row := range body.Rows {
			for i, t := range types {
				e, err := tc.coerceExactly(row[i], t, true, loc)
				if err != nil {
					return err
				}
				row[i] = e
			}
		}
	case *logical.SetBody:
		if err := tc.CastColumns(body.Left, types, loc); err != nil {
			return err
		}
		if err := tc.CastColumns(body.Right, types, loc); err != nil {
			return err
		}
	}
	for i, t := range types {
		q.Cols[i].Typ = t
	}
	return nil
}

// comparesOutputs reports whether the query deduplicates, matches or sorts rows by its output columns.
func comparesOutputs(q *logical.Query) bool {
	switch b := q.Body.(type) {
	case *logical.SelectBody:
		return b.Distinct
	case *logical.SetBody:
		return b.Kind != plan.SetUnion || !b.All || len(q.Order) > 0
	}
	return len(q.Order) > 0
}

// changesComparisons reports whether converting the columns to types might make distinct values equal, or
// change their order.
func changesComparisons(cols []logical.OutputColumn, types []schema.Type) bool {
	for i, to := range types {
		switch from := cols[i].Typ; {
		case from == to, from.ID == schema.TypeUnknown:
		case to == WithoutModifier(from) && to.ID != schema.TypeChar:
		case from.IsInteger() && (to.IsInteger() || to == schema.Numeric):
		case plan.IsText(from) && plan.IsText(to) && to.Length == 0:
		default:
			return true
		}
	}
	return false
}

// castsSetCall reports whether converting the columns would put a cast around a set-returning
// function. That would not work, because a projection expands such a function only if the call is
// the entire output expression.
func castsSetCall(q *logical.Query, types []schema.Type) bool {
	if b, ok := q.Body.(*logical.SelectBody); ok {
		for i, t := range types {
			if t != q.Cols[i].Typ && plan.IsSetCall(b.Targets[i].Expr) {
				return true
			}
		}
	}
	return false
}

// castTargets converts the targets of a SELECT.
func (tc *Checker) castTargets(q *logical.Query, body *logical.SelectBody, types []schema.Type, loc int) error {
	for i, t := range types {
		old := body.Targets[i].Expr
		if q.Cols[i].Record != nil || old.Type() == t {
			continue
		}
		e, err := tc.coerceExactly(old, t, true, loc)
		if err != nil {
			return err
		}
		body.Targets[i].Expr = e
		q.Cols[i].Typ = t
		if body.Distinct {
			for k := range body.Order {
				if plan.SameExpr(body.Order[k].Expr, old) {
					body.Order[k].Expr = e
				}
			}
		}
	}
	return nil
}

// MatchStep converts the recursive term of a CTE to the column types of the non-recursive term.
func (tc *Checker) MatchStep(def *logical.CTEDef, loc int) error {
	cols := def.Step.VisibleCols()
	if len(cols) != len(def.Cols) {
		return sqlerr.New(sqlerr.SyntaxError, "each UNION query must have the same number of columns").At(loc)
	}
	types := make([]schema.Type, len(cols))
	for i := range cols {
		types[i] = def.Cols[i].Typ
		if t, ok := pgtype.CommonType([]schema.Type{types[i], cols[i].Typ}); !ok || PlainType(t) != PlainType(types[i]) {
			return sqlerr.New(sqlerr.DatatypeMismatch,
				"recursive query %q column %d has type %s in non-recursive term but type %s overall", def.Name, i+1, types[i], t).At(loc).
				WithHint("Cast the output of the non-recursive term to the correct type.")
		}
	}
	return tc.CastColumns(def.Step, types, loc)
}

// ValuesColumn converts column i of VALUES to a common type. The column stays untyped if all its
// values are.
func (tc *Checker) ValuesColumn(body *logical.ValuesBody, s *pg.SelectStmt, i int) (schema.Type, error) {
	col := make([]plan.Expr, len(body.Rows))
	untyped := true
	for k, r := range body.Rows {
		col[k] = logical.AsValue(r[i])
		untyped = untyped && r[i].Type().ID == schema.TypeUnknown
	}
	if untyped {
		return schema.Unknown, nil
	}
	locs := func(k int) int { return sql.NodeLoc(s.ValuesLists[k].GetList().Items[i]) }
	col, t, err := tc.CommonType(col, "VALUES", locs)
	for k := range col {
		body.Rows[k][i] = col[k]
	}
	return t, err
}
