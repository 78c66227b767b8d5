package eval

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/plan"
)

// randomTimeExpr generates an expression on parts of the timestamp ts. Some divide by zero in one bucket.
func randomTimeExpr(t *testing.T, r *rand.Rand, ts plan.Expr) plan.Expr {
	units := []string{"second", "minute", "hour", "day", "week", "month", "quarter", "year", "dow", "isodow", "doy", "isoyear", "julian", "epoch"}
	unit := func(n int) plan.Expr { return &plan.Const{Value: column.TextValue(units[r.IntN(n)])} }
	x, y := operator(t, "extract", unit(len(units)), ts), operator(t, "extract", unit(len(units)), ts)
	choices := []plan.Expr{
		x, operator(t, "+", x, y), operator(t, "/", x, y), operator(t, "<", x, y), &plan.IsNull{Arg: x},
		operator(t, "date_part", unit(len(units)), operator(t, "date_trunc", unit(8), ts)),
		&plan.Cast{Arg: &plan.Cast{Arg: ts, Typ: schema.Date}, Typ: schema.Text},
	}
	return choices[r.IntN(len(choices))]
}

// randomTimes returns timestamps around 1970 or 2023, and a selection that may be nil.
func randomTimes(r *rand.Rand, typ schema.Type) (*column.Batch, column.Bitmap) {
	const rows = 100
	v, sel := column.New(typ, rows), column.NewBitmap(rows)
	center, minutes, nulls := r.Int64N(2)*19500*pgtime.MicrosPerDay, int64(1)<<r.IntN(15), r.IntN(3) == 0
	for i := range rows {
		v.Append(column.IntValue(typ, center+(r.Int64N(minutes)-minutes/2)*pgtime.MicrosPerMinute-r.Int64N(2)))
		if r.IntN(2000) == 0 {
			v.Int64s[i] = math.MaxInt64 // infinity
		}
		if nulls && r.IntN(5) == 0 {
			v.SetNull(i)
		}
		if v.Int64s[i] < center {
			sel.Set(i)
		}
	}
	return &column.Batch{N: rows, Cols: []*column.Vector{v}}, []column.Bitmap{nil, sel}[r.IntN(2)]
}

func TestTimeBucketsAgreeWithRows(t *testing.T) {
	r, bucketed := rand.New(rand.NewPCG(1, 2)), 0
	for range 1500 {
		ctx, typ := &fn.Context{Zone: []string{"", "America/St_Johns"}[r.IntN(2)]}, []schema.Type{schema.Timestamp, schema.TimestampTZ}[r.IntN(2)]
		e := randomTimeExpr(t, r, ref(0, typ))
		p, err := Compile(e, nil)
		if err != nil {
			t.Fatal(err)
		}
		perRow, _ := compile(e, scope{program: &Program{}, bucketed: true})
		for range 2 { // the second pass reuses the buffers
			in, sel := randomTimes(r, typ)
			fr, passed := &frame{ctx: ctx, in: in, n: in.N, sel: sel}, column.NewBitmap(in.N)
			if x, ok := p.root.(*timeBucketed); ok && x.assignBuckets(fr) {
				bucketed++
			}
			isFilter := e.Type() == schema.Bool && p.Filter(ctx, in, sel, passed) == nil
			got, err := p.Eval(ctx, in, sel)
			want, wantErr := perRow.eval(fr)
			if (err == nil) != (wantErr == nil) {
				t.Fatalf("%s: got error %v, want %v", plan.ExprString(e), err, wantErr)
			}
			for i := range in.N {
				if err != nil || sel != nil && !sel.Get(i) {
					continue
				}
				null := want.IsNull(i)
				if got.IsNull(i) != null || !null && kernel.CompareRows(got, i, want, i) != 0 || isFilter && passed.Get(i) != (!null && want.Bools[i]) {
					t.Fatalf("%s at %d: got %v, want %v", plan.ExprString(e), in.Cols[0].Int64s[i], got.Value(i), want.Value(i))
				}
			}
		}
	}
	if bucketed < 500 {
		t.Errorf("only %d batches were bucketed", bucketed)
	}
}
