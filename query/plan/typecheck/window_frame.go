package typecheck

import (
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/window"
)

// CountOffset converts the offset of a ROWS or GROUPS frame.
func (tc *Checker) CountOffset(e plan.Expr, clause string, loc int) (plan.Expr, error) {
	if t := e.Type(); t.ID != schema.TypeUnknown && !t.IsInteger() {
		return nil, sqlerr.New(sqlerr.DatatypeMismatch, "argument of %s must be type bigint, not type %s", clause, PlainType(t)).At(loc)
	}
	return tc.Coerce(e, schema.Int64, false, loc)
}

// rangeTypes maps the type of a RANGE frame's sort key to the types to which the key and the offset
// are converted before they are added.
var rangeTypes = map[schema.TypeID]struct{ key, offset schema.Type }{
	schema.TypeInt16:       {schema.Int64, schema.Int64},
	schema.TypeInt32:       {schema.Int64, schema.Int64},
	schema.TypeInt64:       {schema.Int64, schema.Int64},
	schema.TypeFloat32:     {schema.Float64, schema.Float64},
	schema.TypeFloat64:     {schema.Float64, schema.Float64},
	schema.TypeNumeric:     {schema.Numeric, schema.Numeric},
	schema.TypeDate:        {schema.Timestamp, schema.Interval},
	schema.TypeTimestamp:   {schema.Timestamp, schema.Interval},
	schema.TypeTimestampTZ: {schema.TimestampTZ, schema.Interval},
	schema.TypeTime:        {schema.Interval, schema.Interval},
	schema.TypeInterval:    {schema.Interval, schema.Interval},
}

// RangeOffset binds the offset of a RANGE frame.
func (tc *Checker) RangeOffset(f *plan.WindowFrame, b *plan.FrameBound, order plan.SortKey, offset plan.Expr, loc int) error {
	const unsupported = "RANGE with offset PRECEDING/FOLLOWING is not supported for column type %s"
	key := order.Expr.Type()
	types, ok := rangeTypes[key.ID]
	if !ok || key.List {
		return sqlerr.New(sqlerr.FeatureNotSupported, unsupported, PlainType(key)).At(loc)
	}
	if t := offset.Type(); t.ID != schema.TypeUnknown && !pgtype.CanCast(t, types.offset, false) {
		return sqlerr.New(sqlerr.FeatureNotSupported, unsupported+" and offset type %s", PlainType(key), PlainType(t)).At(loc).
			WithHint("Cast the offset value to an appropriate type.")
	}
	var err error
	if b.Offset, err = tc.Coerce(offset, types.offset, false, loc); err != nil {
		return err
	}
	if f.Key, err = tc.Coerce(order.Expr, types.key, true, loc); err != nil {
		return err
	}
	if types.key == schema.Int64 || types.key == schema.Float64 {
		return nil
	}
	op := "+"
	if (b.Kind == window.Preceding) != order.Desc {
		op = "-"
	}
	b.At, err = tc.Call(op, []plan.Expr{f.Key, b.Offset}, loc)
	return err
}
