package plan

import (
	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// validAtSample binds a call of sql.SampleFunc, the condition that GROUP BY VALID_TIME EVERY puts on
// one relation of FROM. It is true for a relation that has no valid time.
func (x *exprBinder) validAtSample(f *pg.FuncCall) (Expr, error) {
	validFrom, cond, nullable := f.Args[0], f.Args[1], f.Args[2].GetAConst().GetBoolval().GetBoolval()
	e, err := x.expr(validFrom)
	switch code := sqlerr.Code(err); {
	case err == nil:
	case code == sqlerr.UndefinedColumn && !x.hidesValidTime(validFrom):
		return &Const{Value: column.BoolValue(true)}, nil
	case code == sqlerr.UndefinedColumn:
		return nil, sqlerr.Unsupported("VALID_TIME EVERY over a view or subquery that omits the valid-time columns of a temporal table").
			WithHint("Include _valid_from and _valid_to in its select list, or read the table with FOR VALID_TIME AS OF.")
	case code == sqlerr.UndefinedTable:
		return nil, sqlerr.Unsupported("VALID_TIME EVERY over a table whose name is hidden by a join alias")
	default:
		return nil, err
	}
	if nullable {
		return nil, sqlerr.Unsupported("VALID_TIME EVERY with a temporal table on the nullable side of an outer join")
	}
	if v, ok := e.(*columnVar); ok && v.rel.temporal != nil && v.rel.temporal.Clauses.Valid == nil {
		v.rel.temporal.Clauses.Valid = &TimeClause{Kind: sql.TimeAll} // overrides SET VALID_TIME
	}
	return x.expr(cond)
}

// hidesValidTime reports whether a qualified column belongs to a view, subquery or CTE that reads
// a temporal table.
func (x *exprBinder) hidesValidTime(col *pg.Node) bool {
	fields := col.GetColumnRef().GetFields()
	if len(fields) == 0 {
		return false
	}
	it, _ := x.sc.item("", sql.Ident{Name: fields[0].GetString_().GetSval(), Quoted: true})
	return it != nil && it.rel != nil && it.rel.readsTemporal
}

// notePeriodScans binds a relation of FROM and sets its readsTemporal.
func (b *binder) notePeriodScans(bind func() (fromItem, []*nsItem, error)) (fromItem, []*nsItem, error) {
	before := b.periodScans
	item, names, err := bind()
	if err == nil && b.periodScans > before {
		names[0].rel.readsTemporal = true
	}
	return item, names, err
}
