package timefn

import (
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// batchExtractor extracts a constant field from a vector of dates or timestamps. It leaves
// infinities and all errors to the row function.
type batchExtractor struct {
	field pgtime.Field
	scale uint8
	times *column.Vector
	zone  *time.Location
}

func newBatchExtractor(args []*column.Vector) (batchExtractor, bool) {
	if !args[0].Const || args[0].IsNull(0) || args[1].Const {
		return batchExtractor{}, false
	}
	f, err := fieldOf(string(args[0].Bytes(0)), args[1].Type)
	// The batch path needs one fixed number of fraction digits. That number varies by value for the
	// Julian day, and the epoch of a date has fewer digits than TimestampField returns.
	if err != nil || f == pgtime.FieldJulian || f == pgtime.FieldEpoch && args[1].Type.ID == schema.TypeDate {
		return batchExtractor{}, false
	}
	_, scale := pgtime.TimestampField(f, 0, 0)
	return batchExtractor{field: f, scale: scale, times: args[1], zone: time.UTC}, true
}

// extract computes the field for len(dst) rows, starting at row from, as integers scaled by
// 10^e.scale. It returns false if an input is infinite or out of range.
func (e *batchExtractor) extract(dst []int64, from int) bool {
	if !e.readTimestamps(dst, from) {
		return false
	}
	switch f := e.field; {
	case f == pgtime.FieldEpoch:
	case e.zone != time.UTC:
		for i, ts := range dst {
			offset := pgtime.OffsetAt(e.zone, ts)
			dst[i], _ = pgtime.TimestampField(f, ts+offset*pgtime.MicrosPerSecond, offset)
		}
	case f == pgtime.FieldMinute:
		for i, ts := range dst {
			dst[i] = pgtime.FloorMod(ts, pgtime.MicrosPerHour) / pgtime.MicrosPerMinute
		}
	case f == pgtime.FieldHour:
		for i, ts := range dst {
			dst[i] = pgtime.FloorMod(ts, pgtime.MicrosPerDay) / pgtime.MicrosPerHour
		}
	case f < pgtime.FieldMinute:
		for i, ts := range dst {
			dst[i] = pgtime.FloorMod(ts, pgtime.MicrosPerMinute)
		}
	default: // The field depends only on the day, which adjacent rows usually share.
		var lastDay, value int64
		for i, ts := range dst {
			if day := pgtime.FloorDiv(ts, pgtime.MicrosPerDay); i == 0 || day != lastDay {
				lastDay = day
				value, _ = pgtime.TimestampField(f, ts, 0)
			}
			dst[i] = value
		}
	}
	return true
}

// readTimestamps fills dst with the rows starting at from and reports whether all are finite.
func (e *batchExtractor) readTimestamps(dst []int64, from int) bool {
	if e.times.Type.ID == schema.TypeDate {
		for i, date := range e.times.Int32s[from:][:len(dst)] {
			var err error
			if dst[i], err = pgtime.DateToTimestamp(date); err != nil || !pgtime.Finite(dst[i]) {
				return false
			}
		}
		return true
	}
	for i, ts := range e.times.Int64s[from:][:len(dst)] {
		if dst[i] = ts; !pgtime.Finite(ts) {
			return false
		}
	}
	return true
}

// fill computes the field for all rows of out, a float8 or numeric vector. It returns false if an
// input is infinite or out of range.
func (e *batchExtractor) fill(out *column.Vector) bool {
	var buf [256]int64
	for from := 0; from < out.N; from += len(buf) {
		fields := buf[:min(len(buf), out.N-from)]
		if !e.extract(fields, from) {
			return false
		}
		if out.Kind() == schema.KindDecimal {
			for i, x := range fields {
				out.Decimals[from+i] = column.DecimalFromInt64(x, e.scale)
			}
			continue
		}
		for i, x := range fields {
			out.Float64s[from+i] = float64(x) / pgtype.PowersOfTen[e.scale]
		}
	}
	return true
}

// scaledField is the scaled-integer fast path (fn.Func.Scaled) of EXTRACT for dates and timestamps
// without time zone.
func scaledField(args []*column.Vector, n int, out *column.Vector) bool {
	e, ok := newBatchExtractor(args)
	id := args[1].Type.ID
	return ok && (id == schema.TypeTimestamp || id == schema.TypeDate) &&
		e.extract(fn.ResetValues[int64](out, schema.ScaledNumeric(e.scale), n), 0)
}

// vectorizeField makes f, an overload of EXTRACT or date_part, try batchExtractor first.
func vectorizeField(f *fn.Func) {
	rowwise := f.Eval
	f.Eval = func(ctx *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
		// batchExtractor also computes unselected rows, which is slower if only a few are selected.
		if sel != nil && sel.Count() < n/4 {
			return rowwise(ctx, args, n, sel, out)
		}
		e, ok := newBatchExtractor(args)
		if ok && f.Args[1].ID == schema.TypeTimestampTZ {
			zone, err := fn.SessionZone(ctx)
			e.zone, ok = zone, err == nil
		}
		if ok && args[1].Type.ID == f.Args[1].ID {
			out.Reset(f.Ret)
			out.Resize(n)
			if e.fill(out) {
				return nil
			}
		}
		return rowwise(ctx, args, n, sel, out)
	}
}
