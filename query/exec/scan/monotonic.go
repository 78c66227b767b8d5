package scan

import (
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Monotonic is a strict, non-decreasing function of a timestamp column, such as ts::date. If it
// succeeds for two values, it succeeds for all values between them. It is not safe for concurrent
// use.
type Monotonic struct {
	ctx  *fn.Context
	prog *eval.Program
	arg  *column.Vector
	in   column.Batch
}

// NewMonotonic returns nil unless e is known to be monotonic.
func NewMonotonic(ctx *fn.Context, e plan.Expr) *Monotonic {
	if ctx == nil || !isMonotonic(ctx, e) {
		return nil
	}
	prog, err := eval.Compile(e, nil)
	if err != nil {
		return nil
	}
	m := &Monotonic{ctx: ctx, prog: prog}
	walk(e, func(x plan.Expr) {
		if ref, ok := x.(*plan.ColRef); ok {
			m.arg = column.NewConst(column.IntValue(ref.Typ, 0), 1)
			m.in = column.Batch{N: 1, Cols: make([]*column.Vector, ref.Index+1)}
			m.in.Cols[ref.Index] = m.arg
		}
	})
	return m
}

// At returns the result for a timestamp as one row, which is valid until the next call. It returns
// false if ts is infinite, or if the function fails or returns NULL.
func (m *Monotonic) At(ts int64) (*column.Vector, bool) {
	m.arg.Int64s[0] = ts
	v, err := m.prog.Eval(m.ctx, &m.in, nil)
	return v, err == nil && !v.IsNull(0) && pgtime.Finite(ts)
}

func isMonotonic(ctx *fn.Context, e plan.Expr) bool {
	isTimestamp := func(e plan.Expr) bool {
		// A timestamptz qualifies only in a UTC session, because local time can go backward in
		// other time zones.
		t, utc := e.Type(), ctx.Zone == "" || strings.EqualFold(ctx.Zone, "UTC")
		return !t.List && (t.ID == schema.TypeTimestamp || t.ID == schema.TypeTimestampTZ && utc)
	}
	switch e := e.(type) {
	case *plan.ColRef:
		return isTimestamp(e)
	case *plan.Cast:
		return (e.Typ == schema.Date || isTimestamp(e)) && (e.Arg.Type() == schema.Date || isTimestamp(e.Arg)) && isMonotonic(ctx, e.Arg)
	case *plan.Call:
		if len(e.Args) != 2 {
			return false
		}
		switch unit := strings.ToLower(plan.ConstText(e.Args[0])); e.Fn.Name {
		case "date_trunc":
			return unit != "" && isTimestamp(e) && isMonotonic(ctx, e.Args[1])
		case "extract", "date_part":
			return (unit == "year" || unit == "epoch") && isMonotonic(ctx, e.Args[1])
		case "+", "-":
			// Adding months can reorder timestamps at the end of a month.
			k, ok := e.Args[1].(*plan.Const)
			return ok && k.Value.Type.Kind() == schema.KindInterval && k.Value.Iv.Months == 0 && isTimestamp(e) && isMonotonic(ctx, e.Args[0])
		}
	}
	return false
}
