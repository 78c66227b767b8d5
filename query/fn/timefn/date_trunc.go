package timefn

import (
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtime"
)

// dateTrunc returns the implementation of date_trunc for type t. If the unit and the time zone are
// constant, it resolves them once per vector instead of once per row.
func dateTrunc(t schema.Type) fn.EvalFunc {
	return func(ctx *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
		out.Reset(t)
		if args[0].Const && (len(args) < 3 || args[2].Const) && !args[0].IsNull(0) {
			f, loc, err := truncSpec(ctx, args, t, 0)
			if err != nil {
				// Raise the error only if some row is selected and non-NULL.
				out.Resize(n)
				return fn.ErrorIfLive(args, sel, n, err, func(int) bool { return true })
			}
			truncVector(f, loc, args[1], n, out)
			return nil
		}
		for i := range n {
			if !fn.IsLive(args, sel, i) {
				out.AppendNull()
				continue
			}
			f, loc, err := truncSpec(ctx, args, t, i)
			if err != nil {
				return err
			}
			out.Int64s = append(out.Int64s, pgtime.TruncZoned(f, args[1].Int64s[fn.RowIndex(args[1], i)], loc))
			out.N++
		}
		return nil
	}
}

// truncSpec returns the unit and the time zone of date_trunc for row i.
func truncSpec(ctx *fn.Context, args []*column.Vector, t schema.Type, i int) (pgtime.Field, *time.Location, error) {
	name := string(args[0].Bytes(i))
	f := pgtime.FieldsByName[strings.ToLower(name)]
	if f == 0 || f > pgtime.FieldMillennium {
		return 0, nil, badUnit(name, t)
	}
	loc, err := fn.ZoneIf(ctx, t.ID == schema.TypeTimestampTZ)
	if len(args) > 2 {
		if args[2].IsNull(i) {
			return f, time.UTC, nil
		}
		loc, err = pgtime.LoadZone(string(args[2].Bytes(i)))
	}
	return f, loc, err
}

// truncVector is the hot loop of date_trunc. Fixed-length units in UTC need only a modulo.
func truncVector(f pgtime.Field, loc *time.Location, v *column.Vector, n int, out *column.Vector) {
	out.Resize(n)
	dst, s := out.Int64s, fn.Stride(v)
	size, fixed := pgtime.TruncSizes[f]
	if loc == time.UTC && fixed {
		origin := pgtime.TruncOrigin(f)
		for i := range dst {
			ts := v.Int64s[i*s]
			if !pgtime.Finite(ts) {
				dst[i] = ts
				continue
			}
			dst[i] = pgtime.TruncFixed(ts, size, origin)
		}
		return
	}
	t := pgtime.TruncCursor{Unit: f, Zone: pgtime.ZoneCursor{Loc: loc}}
	for i := range dst {
		dst[i] = t.Trunc(v.Int64s[i*s])
	}
}

func truncIntervalRow(c *fn.Call, i int) error {
	name := c.Str(0, i)
	f := pgtime.FieldsByName[strings.ToLower(name)]
	if f == 0 || f > pgtime.FieldMillennium || f == pgtime.FieldWeek {
		return badUnit(name, schema.Interval)
	}
	iv := c.Interval(1, i)
	months := map[pgtime.Field]int32{
		pgtime.FieldQuarter:    3,
		pgtime.FieldYear:       12,
		pgtime.FieldDecade:     120,
		pgtime.FieldCentury:    1200,
		pgtime.FieldMillennium: 12000,
	}
	switch {
	case f < pgtime.FieldDay:
		iv.Micros -= iv.Micros % pgtime.TruncSizes[f]
	case f == pgtime.FieldDay:
		iv.Micros = 0
	case f == pgtime.FieldMonth:
		iv.Days, iv.Micros = 0, 0
	default:
		iv.Days, iv.Micros = 0, 0
		iv.Months -= iv.Months % months[f]
	}
	return c.PutInterval(iv)
}
