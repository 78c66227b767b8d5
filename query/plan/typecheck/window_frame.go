package typecheck

import (
	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/query/window"
)

// countOffset converts the offset of a ROWS or GROUPS frame.
func (tc *Checker) countOffset(e plan.Expr, clause string, loc int) (plan.Expr, error) {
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

// rangeOffset binds the offset of a RANGE frame.
func (tc *Checker) rangeOffset(f *plan.WindowFrame, b *plan.FrameBound, order plan.SortKey, offset plan.Expr, loc int) error {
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

// Bits of WindowDef.FrameOptions. The bit for a frame end is the bit for the same frame start,
// shifted left by one.
const (
	frameRows               = 0x00004
	frameGroups             = 0x00008
	frameUnboundedPreceding = 0x00020
	frameUnboundedFollowing = 0x00080
	framePreceding          = 0x00800
	frameFollowing          = 0x02000
	frameExcludeCurrentRow  = 0x08000
	frameExcludeGroup       = 0x10000
	frameExcludeTies        = 0x20000
)

// Frame binds an explicit frame clause. bindOffset binds the n of "n PRECEDING" or "n FOLLOWING".
func (tc *Checker) Frame(order []plan.SortKey, d *pg.WindowDef, bindOffset func(n *pg.Node, clause string) (plan.Expr, error)) (plan.WindowFrame, error) {
	f := plan.WindowFrame{Start: plan.FrameBound{Kind: frameBound(d.FrameOptions)}, End: plan.FrameBound{Kind: frameBound(d.FrameOptions >> 1)}}
	switch {
	case d.FrameOptions&frameExcludeCurrentRow != 0:
		f.Exclude = window.ExcludeCurrentRow
	case d.FrameOptions&frameExcludeGroup != 0:
		f.Exclude = window.ExcludeGroup
	case d.FrameOptions&frameExcludeTies != 0:
		f.Exclude = window.ExcludeTies
	}
	clause := "RANGE"
	switch {
	case d.FrameOptions&frameRows != 0:
		f.Mode, clause = window.RowsMode, "ROWS"
	case d.FrameOptions&frameGroups != 0:
		f.Mode, clause = window.Groups, "GROUPS"
		if len(order) == 0 {
			return f, sqlerr.New(sql.WindowingError, "GROUPS mode requires an ORDER BY clause").At(int(d.Location))
		}
	}
	if d.StartOffset == nil && d.EndOffset == nil {
		return f, nil
	}
	if f.Mode == window.Range && len(order) != 1 {
		return f, sqlerr.New(sql.WindowingError, "RANGE with offset PRECEDING/FOLLOWING requires exactly one ORDER BY column").At(int(d.Location))
	}
	for _, b := range []struct {
		bound *plan.FrameBound
		node  *pg.Node
	}{{&f.Start, d.StartOffset}, {&f.End, d.EndOffset}} {
		if b.node == nil {
			continue
		}
		e, err := bindOffset(b.node, clause)
		if err != nil {
			return f, err
		}
		if f.Mode != window.Range {
			b.bound.Offset, err = tc.countOffset(e, clause, sql.NodeLoc(b.node))
		} else {
			err = tc.rangeOffset(&f, b.bound, order[0], e, sql.NodeLoc(b.node))
		}
		if err != nil {
			return f, err
		}
	}
	return f, nil
}

func frameBound(options int32) window.Bound {
	switch {
	case options&frameUnboundedPreceding != 0:
		return window.UnboundedPreceding
	case options&frameUnboundedFollowing != 0:
		return window.UnboundedFollowing
	case options&framePreceding != 0:
		return window.Preceding
	case options&frameFollowing != 0:
		return window.Following
	}
	return window.CurrentRow
}
