package sqlbind

import (
	"math"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/sql"
)

// SQLSTATEs of TABLESAMPLE's arguments.
const (
	invalidSample     = "2202H"
	invalidRepeatable = "2202G"
)

// tableSample binds a table with TABLESAMPLE.
func (b *binder) tableSample(r *pg.RangeTableSample, sc *scope) (logical.FromItem, []*scopeItem, error) {
	item, names, err := b.fromItem(r.Relation, sc)
	if err != nil {
		return nil, nil, err
	}
	rel, ok := item.(*logical.RelItem)
	if !ok || rel.Rel.Table == nil || rel.Rel.Table.Table == nil {
		return nil, nil, sqlerr.New(sqlerr.WrongObjectType, "TABLESAMPLE clause can only be applied to tables").At(int(r.Location))
	}
	if b.opt.Portable {
		return nil, nil, notPortable("TABLESAMPLE").At(int(r.Location))
	}
	s := &plan.Sample{}
	method := r.Method[len(r.Method)-1].GetString_().GetSval()
	switch method {
	case "bernoulli":
	case "system":
		s.Blocks = true
	default:
		return nil, nil, sqlerr.New(sqlerr.UndefinedObject, "tablesample method %s does not exist", method).At(int(r.Location))
	}
	if len(r.Args) != 1 {
		return nil, nil, sqlerr.New(invalidSample, "tablesample method %s requires 1 argument, not %d", method, len(r.Args)).At(int(r.Location))
	}
	percent, err := b.sampleNumber(r.Args[0], sc, invalidSample, "TABLESAMPLE parameter cannot be null")
	if err != nil {
		return nil, nil, err
	}
	if !(percent >= 0 && percent <= 100) {
		return nil, nil, sqlerr.New(invalidSample, "sample percentage must be between 0 and 100").At(sql.NodeLoc(r.Args[0]))
	}
	s.Share = percent / 100
	if r.Repeatable != nil {
		seed, err := b.sampleNumber(r.Repeatable, sc, invalidRepeatable, "TABLESAMPLE REPEATABLE parameter cannot be null")
		if err != nil {
			return nil, nil, err
		}
		s.Seed = max(math.Float64bits(seed), 1)
	}
	rel.Rel.Sample = s
	return item, names, nil
}

// sampleNumber evaluates a numeric argument of TABLESAMPLE, which must be constant at planning
// time. code and null are the SQLSTATE and the message of the error for a NULL argument.
func (b *binder) sampleNumber(n *pg.Node, sc *scope, code, null string) (float64, error) {
	x := exprBinder{binder: b, sc: &scope{Parent: sc.Parent, CTEs: sc.CTEs}, clause: "TABLESAMPLE"}
	e, err := x.expr(n)
	if err == nil {
		e, err = x.Coerce(e, schema.Float64, true, sql.NodeLoc(n))
	}
	if err != nil {
		return 0, err
	}
	c, ok := norm.Fold(b.Ctx, e, false).(*plan.Const)
	switch {
	case !ok:
		return 0, sqlerr.Unsupported("a non-constant TABLESAMPLE argument").At(sql.NodeLoc(n))
	case c.Value.Null:
		return 0, sqlerr.New(code, "%s", null).At(sql.NodeLoc(n))
	}
	return c.Value.F, nil
}
