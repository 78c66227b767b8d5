package norm

import (
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn/castfn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
)

// unwrapCast rewrites column::wider op constant to column op constant, so that indexes and
// statistics apply. It returns nil if the result could differ. An unrepresentable constant is
// rounded down: int_column >= 2.5 becomes int_column > 2.
func (z *Normalizer) unwrapCast(e *plan.Call, c *plan.Cast, k column.Value) plan.Expr {
	if !z.Rules.Enabled(optrule.UnwrapCast) {
		return nil
	}
	op, from := e.Fn.Name, c.Arg.Type()
	if c.Typ == schema.TimestampTZ && k.Type.ID == schema.TypeTimestampTZ && (from.ID == schema.TypeTimestamp || from == schema.Date) {
		return z.unwrapZoneCast(e, c, k)
	}
	lo, exact, ok := narrow(k, from)
	if !ok || !PreservesValues(from, c.Typ) {
		return nil
	}
	if c.Arg.Type().IsScaled() {
		// Comparison operators do not accept fixed-point (scaled) numerics. An IN list needs no
		// operator, so = and <> can still be rewritten.
		if !exact || op != "=" && op != "<>" {
			return nil
		}
		return plan.NewIn(c.Arg, []column.Value{lo}, op == "<>")
	}
	if !exact {
		// The column's type cannot represent the constant. lo is the largest representable value
		// below it.
		switch op {
		case "<", "<=":
			op = "<="
		case ">", ">=":
			op = ">"
		default:
			return nil
		}
	}
	return z.operator(op, []plan.Expr{c.Arg, &plan.Const{Value: lo}})
}

// PreservesValues reports whether a cast maps every value to an equal one: it neither rounds nor
// fails.
func PreservesValues(from, to schema.Type) bool {
	switch to {
	case schema.Int32:
		return from == schema.Int16
	case schema.Int64, schema.Float64:
		return from == schema.Int16 || from == schema.Int32
	case schema.Numeric:
		return from.IsInteger() || from.IsScaled()
	case schema.Timestamp:
		return from == schema.Date
	}
	return false
}

// unwrapZoneCast rewrites (timestamp or date)::timestamptz op constant, so that indexes and
// statistics apply. If the session's time zone is UTC, it compares the column directly with the
// constant's local time. In other zones, daylight saving time makes that inexact, so it keeps the
// original comparison and adds a looser one on the column, with a margin of one day.
func (z *Normalizer) unwrapZoneCast(e *plan.Call, c *plan.Cast, k column.Value) plan.Expr {
	local, err := castfn.CastValue(z.Ctx, k, schema.Timestamp)
	if err != nil || !z.Stable || local.I == math.MinInt64 || local.I == math.MaxInt64 {
		return nil
	}
	local.Type = schema.Timestamp
	compare := func(op string, v column.Value) plan.Expr {
		wide := c.Arg
		if c.Arg.Type().ID != schema.TypeTimestamp {
			wide = &plan.Cast{Arg: c.Arg, Typ: schema.Timestamp}
		}
		call, ok := z.operator(op, []plan.Expr{wide, &plan.Const{Value: v}}).(*plan.Call)
		if !ok {
			return nil
		}
		if wide == c.Arg {
			return call
		}
		return z.unwrapCast(call, wide.(*plan.Cast), v)
	}
	if isUTC(z.Ctx.Zone) {
		return compare(e.Fn.Name, local)
	}
	if plan.Contains(c.Arg, mustNotBeCopied) {
		return nil
	}
	const margin = 24 * 3600 * 1_000_000
	below, above := local, local
	below.I, above.I = local.I-margin, local.I+margin
	out := []plan.Expr{e}
	if e.Fn.Name == ">" || e.Fn.Name == ">=" || e.Fn.Name == "=" {
		out = append(out, compare(">=", below))
	}
	if e.Fn.Name == "<" || e.Fn.Name == "<=" || e.Fn.Name == "=" {
		out = append(out, compare("<=", above))
	}
	if len(out) == 1 || slices.Contains(out, nil) {
		return nil
	}
	return &plan.And{Args: out}
}

// mustNotBeCopied reports whether unwrapZoneCast must not repeat an operand that contains e. A volatile call would be
// evaluated more than once. A condition or a subquery may hold such copies itself, so each level would triple the size.
func mustNotBeCopied(e plan.Expr) bool {
	_, isSubquery := e.(*plan.Subquery)
	return isSubquery || e.Type() == schema.Bool || plan.IsVolatileCall(e)
}

func isUTC(zone string) bool {
	switch zone {
	case "", "UTC", "Etc/UTC", "GMT", "Etc/GMT", "Zulu", "UCT":
		return true
	}
	return false
}

// unwrapCastIn rewrites column::wider IN (constants) to an IN list of the column's own type, or
// returns nil. It drops the constants that the column's type cannot represent.
func (z *Normalizer) unwrapCastIn(e *plan.In, c *plan.Cast) plan.Expr {
	t := c.Arg.Type()
	if !z.Rules.Enabled(optrule.UnwrapCast) || !PreservesValues(t, c.Typ) {
		return nil
	}
	values := column.New(t, e.List.N)
	for i := range e.List.N {
		v, exact, ok := narrow(e.List.Value(i), t)
		if !ok {
			return nil
		}
		if exact {
			values.Append(v)
		}
	}
	if values.N == 0 {
		return nil
	}
	if e.HasNull {
		values.AppendNull()
	}
	return z.in(z.collectIn(c.Arg, e.Negated, values))
}

// narrow returns the largest value of type t that is at most k, and whether it
// equals k; ok is false where t has no such value or the conversion from t to
// k's type is not order-preserving.
func narrow(k column.Value, t schema.Type) (v column.Value, exact, ok bool) {
	switch {
	case k.D.IsWide():
		return v, false, false
	case t.IsInteger():
		return narrowInt(k, t)
	case t.ID == schema.TypeDate && k.Type.ID == schema.TypeTimestamp:
		return narrowDate(k)
	case t.IsScaled() && k.Type.ID == schema.TypeNumeric && k.Type.Kind() == schema.KindDecimal:
		return narrowScaled(k.D, t)
	}
	return v, false, false
}

func narrowInt(k column.Value, t schema.Type) (v column.Value, exact, ok bool) {
	var i int64
	switch {
	case k.Type.IsInteger():
		i, exact = k.I, true
	case k.Type.ID == schema.TypeFloat64:
		// Beyond 2^53, several integers map to the same float.
		if math.IsNaN(k.F) || math.Abs(k.F) >= 1<<53 {
			return v, false, false
		}
		f := math.Floor(k.F)
		i, exact = int64(f), f == k.F
	case k.Type.ID == schema.TypeNumeric && k.Type.Kind() == schema.KindDecimal:
		if i, exact, ok = floorDecimal(k.D); !ok {
			return v, false, false
		}
	default:
		return v, false, false
	}
	lo, hi := int64(math.MinInt64), int64(math.MaxInt64)
	switch t.ID {
	case schema.TypeInt16:
		lo, hi = math.MinInt16, math.MaxInt16
	case schema.TypeInt32:
		lo, hi = math.MinInt32, math.MaxInt32
	}
	if i < lo || i > hi {
		return v, false, false
	}
	return column.IntValue(t, i), exact, true
}

// floorDecimal returns the largest integer that is at most d.
func floorDecimal(d column.Decimal) (i int64, exact, ok bool) {
	if d.IsSpecial() {
		return 0, false, false
	}
	whole, err := d.Rescale(0)
	if err != nil || !whole.Coef.IsInt64() {
		return 0, false, false
	}
	i = int64(whole.Coef.Lo)
	switch c := whole.Cmp(d); {
	case c == 0:
		return i, true, true
	case c > 0 && i == math.MinInt64:
		return 0, false, false
	case c > 0:
		i--
	}
	return i, false, true
}

// narrowScaled converts a numeric to a scaled type.
func narrowScaled(d column.Decimal, t schema.Type) (v column.Value, exact, ok bool) {
	if d.IsSpecial() {
		return v, false, false
	}
	r, err := d.Rescale(t.Scale)
	if err != nil || !r.Coef.IsInt64() {
		return v, false, false
	}
	return column.IntValue(t, int64(r.Coef.Lo)), r.Cmp(d) == 0, true
}

// narrowDate returns the day at or before a timestamp.
func narrowDate(k column.Value) (v column.Value, exact, ok bool) {
	const day = 86_400_000_000
	d := k.I / day
	rest := k.I % day
	if rest < 0 {
		d, rest = d-1, rest+day
	}
	if k.I == math.MinInt64 || k.I == math.MaxInt64 || d < math.MinInt32+1 || d > math.MaxInt32-1 {
		return v, false, false
	}
	return column.IntValue(schema.Date, d), rest == 0, true
}
