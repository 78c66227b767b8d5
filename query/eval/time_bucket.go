package eval

import (
	"math"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/plan"
)

// timeBucketed evaluates an expression that depends only on the day, hour or minute of one timestamp column,
// such as extract(year FROM ts) * 100 + extract(month FROM ts). A batch usually spans few such buckets, so
// the expression is evaluated once for each bucket that has a selected row. It therefore raises the same
// errors as it would per row.
type timeBucketed struct {
	expr  node
	col   *plan.ColRef
	width int64 // of a bucket, in microseconds

	starts  column.Vector // the first instant of each bucket, followed by NULL
	in      column.Batch
	fr      frame    // selects the rows of starts that are needed
	buckets []uint32 // the row of starts for each input row
	out     column.Vector
}

const (
	// maxBucketedNodes bounds the search of matchTimeBucketed, which runs for every subexpression.
	maxBucketedNodes = 64
	// minRowsPerBucket is the number of selected rows per bucket below which bucketing does not pay.
	minRowsPerBucket = 8
)

// matchTimeBucketed returns a timeBucketed without its expr, or nil if e does not qualify.
func matchTimeBucketed(e plan.Expr) *timeBucketed {
	if _, isAnd := e.(*plan.And); isAnd || e.Type().List {
		return nil // trueRows must see a conjunction, so its operands are bucketed instead
	}
	if ref, _ := bucketedColumn(e); ref != nil && !e.Type().IsNumeric() {
		return nil // a lone truncation is as fast as finding the bucket
	}
	var col *plan.ColRef
	width, nodes, ok := int64(math.MaxInt64), 0, true
	plan.Walk(e, func(x plan.Expr) bool {
		if nodes++; !ok || nodes > maxBucketedNodes {
			ok = false
			return false
		}
		if ref, w := bucketedColumn(x); ref != nil {
			ok = col == nil || col.Index == ref.Index
			col, width = ref, min(width, w)
			return false
		}
		switch x.(type) {
		case *plan.Const, *plan.Call, *plan.Cast, *plan.And, *plan.Or, *plan.Not, *plan.IsNull, *plan.In, *plan.Case:
			ok = !plan.IsVolatileCall(x)
		default:
			ok = false
		}
		return ok
	})
	if !ok || col == nil {
		return nil
	}
	return &timeBucketed{col: col, width: width}
}

// bucketedColumn matches a truncation or a field of a timestamp column. In UTC, the result of e is the same
// from one multiple of width microseconds to the next.
func bucketedColumn(e plan.Expr) (_ *plan.ColRef, width int64) {
	var arg plan.Expr
	unit := "day"
	switch e := e.(type) {
	case *plan.Cast:
		if e.Typ == schema.Date {
			arg = e.Arg
		}
	case *plan.Call:
		if name := e.Fn.Name; len(e.Args) == 2 && (name == "extract" || name == "date_part" || name == "date_trunc") {
			unit, arg = plan.ConstText(e.Args[0]), e.Args[1]
		}
	}
	ref, ok := arg.(*plan.ColRef)
	if !ok || ref.Typ.List || ref.Typ.ID != schema.TypeTimestamp && ref.Typ.ID != schema.TypeTimestampTZ {
		return nil, 0
	}
	switch strings.ToLower(unit) {
	case "minute":
		return ref, pgtime.MicrosPerMinute
	case "hour":
		return ref, pgtime.MicrosPerHour
	case "day", "dow", "isodow", "doy", "week", "month", "quarter", "year", "isoyear":
		return ref, pgtime.MicrosPerDay
	}
	return nil, 0
}

func (x *timeBucketed) eval(fr *frame) (*column.Vector, error) { return x.compute(fr, node.eval) }

func (x *timeBucketed) scaled(fr *frame) (*column.Vector, error) { return x.compute(fr, scaled) }

func (x *timeBucketed) compute(fr *frame, evaluate func(node, *frame) (*column.Vector, error)) (*column.Vector, error) {
	if !x.assignBuckets(fr) {
		return evaluate(x.expr, fr)
	}
	v, err := evaluate(x.expr, &x.fr)
	if err != nil {
		return nil, err
	}
	if len(v.Data)*fr.n > fn.WideBytes { // the functions know how to split a batch of long values
		return evaluate(x.expr, fr)
	}
	x.out.ChargeTo(fr.ctx.Account())
	kernel.Gather(v, x.buckets, &x.out)
	return &x.out, nil
}

// truth implements predicateNode. The result is not gathered if all rows share one bucket.
func (x *timeBucketed) truth(fr *frame, t, null column.Bitmap) error {
	if !x.assignBuckets(fr) {
		return truth(x.expr, fr, t, null)
	}
	v, err := x.expr.eval(&x.fr)
	if err != nil {
		return err
	}
	if x.fr.sel.Count() == 1 {
		kernel.Gather(v, []uint32{uint32(kernel.FirstSet(x.fr.sel, 0))}, &x.out)
		x.out.Const = true
	} else {
		kernel.Gather(v, x.buckets, &x.out)
	}
	vectorTruth(&x.out, fr, t, null)
	return nil
}

// assignBuckets sets x.fr and x.buckets. It returns false if the batch must be evaluated per row.
func (x *timeBucketed) assignBuckets(fr *frame) bool {
	rows := fr.n
	if fr.sel != nil {
		rows = fr.sel.Count()
	}
	if rows < minRowsPerBucket || x.col.Index >= len(fr.in.Cols) || fr.in.Cols[x.col.Index].Const {
		return false
	}
	if x.col.Typ.ID == schema.TypeTimestampTZ && fr.ctx != nil && fr.ctx.Zone != "" && !strings.EqualFold(fr.ctx.Zone, "UTC") {
		return false
	}
	v := fr.in.Cols[x.col.Index]
	times := v.Int64s[:fr.n]
	lo, hi := kernel.MinMaxInt64(times)
	first := pgtime.FloorDiv(lo, x.width)
	count := pgtime.FloorDiv(hi, x.width) - first + 1
	if !pgtime.Finite(lo) || !pgtime.Finite(hi) || count > int64(rows/minRowsPerBucket) {
		return false
	}
	x.openBuckets(fr.ctx, first, int(count))
	x.buckets = slices.Grow(x.buckets[:0], fr.n)[:fr.n]
	if count == 1 && !v.HasNulls() {
		clear(x.buckets)
		x.fr.sel.Set(0)
		return true
	}
	for i, ts := range times {
		bucket := uint32(count) // also for unselected rows, whose results are undefined
		if fr.sel == nil || fr.sel.Get(i) {
			if !v.Nulls.Get(i) {
				bucket = uint32(uint64(ts-first*x.width) / uint64(x.width))
			}
			if !x.fr.sel.Get(int(bucket)) {
				x.fr.sel.Set(int(bucket))
			}
		}
		x.buckets[i] = bucket
	}
	return true
}

// openBuckets sets x.fr to count consecutive buckets and NULL, none of which is selected.
func (x *timeBucketed) openBuckets(ctx *fn.Context, first int64, count int) {
	starts := fn.ResetValues[int64](&x.starts, x.col.Typ, count)
	for i := range starts {
		starts[i] = (first + int64(i)) * x.width
	}
	x.starts.AppendNull()
	if x.in.Cols == nil {
		x.in.Cols = make([]*column.Vector, x.col.Index+1)
	}
	x.in.N, x.in.Cols[x.col.Index] = x.starts.N, &x.starts
	x.fr = frame{ctx: ctx, in: &x.in, n: x.in.N, sel: resizeBitmap(x.fr.sel, x.in.N)}
	clear(x.fr.sel)
}
