package subcolumn

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// times returns the timestamptz sub-column of p if it determines the result of casting the text of
// the values of the given types to type to. Otherwise it returns nil.
func (r *rewriter) times(p *path, types typeSet, to schema.Type) *segment.ColumnMeta {
	switch {
	case p == nil || types != stringType:
		return nil
	case to == schema.TimestampTZ && (r.UTC || p.zones&segment.ZoneMissing == 0):
		// A timestamp without an offset is in the session's time zone.
	case (to == schema.Timestamp || to == schema.Date) && p.zones&segment.ZoneShifted == 0:
		// These casts ignore the offset, which the sub-column has applied.
	default:
		return nil
	}
	return r.subColumn(p.times)
}

// timestamp returns an expression that reads the strings at p as type to without parsing them, or nil.
func (r *rewriter) timestamp(p *path, types typeSet, to schema.Type) plan.Expr {
	m := r.times(p, types, to)
	switch {
	case m == nil:
		return nil
	case to == schema.Timestamp:
		return apply(asTimestamp, r.input(p, m))
	case to == schema.Date:
		return apply(asDate, r.input(p, m))
	}
	return r.input(p, m)
}

// These functions convert a timestamptz as in UTC, whatever the session's time zone is.
var (
	asTimestamp = newFunc("as_timestamp", schema.Timestamp, func(c *fn.Call, i int) error { return c.PutInt64(c.Int64(0, i)) })
	asDate      = newFunc("as_date", schema.Date, func(c *fn.Call, i int) error { return c.PutInt32(pgtime.TimestampToDate(c.Int64(0, i))) })
)

// timeComparison rewrites path::timestamp op constant and path::date op constant to comparisons of the
// timestamptz sub-column, which can use pruning and indexes.
func (r *rewriter) timeComparison(e *plan.Call) plan.Expr {
	if !plan.IsComparison(e.Fn.Name) {
		return nil
	}
	cast, isCast := e.Args[0].(*plan.Cast)
	k, isConst := e.Args[1].(*plan.Const)
	if !isCast || !isConst || k.Value.Null || k.Value.Type != cast.Typ || cast.Typ != schema.Timestamp && cast.Typ != schema.Date {
		return nil
	}
	p, types := r.castOperand(cast)
	m := r.times(p, types, cast.Typ)
	if m == nil {
		return nil
	}
	compare := func(op string, micros int64) plan.Expr {
		return operator(op, r.input(p, m), column.IntValue(schema.TimestampTZ, micros))
	}
	if cast.Typ == schema.Timestamp {
		return compare(e.Fn.Name, k.Value.I)
	}
	first, err := pgtime.DateToTimestamp(int32(k.Value.I))
	if err != nil || first > pgtime.MaxTimestamp-pgtime.MicrosPerDay || !pgtime.Finite(first) {
		return nil
	}
	last := first + pgtime.MicrosPerDay - 1
	switch e.Fn.Name {
	case "<", ">=":
		return compare(e.Fn.Name, first)
	case "<=", ">":
		return compare(e.Fn.Name, last)
	case "=":
		return and(compare(">=", first), compare("<=", last))
	}
	return nil
}
