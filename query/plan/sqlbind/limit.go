package sqlbind

import (
	"fmt"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/sql"
)

// limits binds LIMIT and OFFSET.
func (b *binder) limits(q *logical.Query, s *pg.SelectStmt, sc *scope) error {
	x := exprBinder{binder: b, sc: &scope{Parent: sc}, clause: "LIMIT"}
	var err error
	if s.LimitCount != nil && !s.LimitCount.GetAConst().GetIsnull() {
		if q.Limit, err = x.rowCount(s.LimitCount); err != nil {
			return err
		}
		if text, loc, ok := b.stmt.LimitOffsetOf(s); ok {
			if q.Offset, err = x.limitOffset(text, loc); err != nil {
				return err
			}
		}
	}
	if s.LimitOffset != nil && !s.LimitOffset.GetAConst().GetIsnull() {
		x.clause = "OFFSET"
		q.Offset, err = x.rowCount(s.LimitOffset)
	}
	if err == nil && s.LimitOption == pg.LimitOption_LIMIT_OPTION_WITH_TIES {
		err = b.WithTies(q)
	}
	return err
}

func (x *exprBinder) rowCount(n *pg.Node) (plan.Expr, error) {
	e, err := x.expr(n)
	if err != nil {
		return nil, err
	}
	if plan.Contains(e, func(e plan.Expr) bool { _, ok := e.(*logical.ColumnVar); return ok }) {
		return nil, sqlerr.Unsupported("a reference to a column of an outer query in " + x.clause).At(sql.NodeLoc(n))
	}
	if e.Type() == schema.Int64 {
		return e, nil
	}
	return x.Coerce(e, schema.Int64, true, sql.NodeLoc(n))
}

// limitOffset binds the offset in the MySQL-style clause LIMIT offset, count. text is an integer or
// a parameter such as $1.
func (x *exprBinder) limitOffset(text string, loc int) (plan.Expr, error) {
	var n int64
	if _, err := fmt.Sscanf(text, "%d", &n); err == nil {
		return &plan.Const{Value: column.IntValue(schema.Int64, n)}, nil
	}
	if _, err := fmt.Sscanf(text, "$%d", &n); err != nil {
		return nil, sqlerr.New(sqlerr.SyntaxError, "argument of LIMIT must be an integer").At(loc)
	}
	p, err := x.param(int(n), loc)
	if err != nil {
		return nil, err
	}
	return x.Coerce(p, schema.Int64, true, loc)
}
