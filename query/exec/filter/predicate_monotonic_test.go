package filter

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

func TestMonotonicRangesAgreeWithEvaluation(t *testing.T) {
	r, converted := rand.New(rand.NewPCG(1, 2)), 0
	text := func(s string) plan.Expr { return &plan.Const{Value: column.TextValue(s)} }
	call := func(name string, a, b plan.Expr) plan.Expr {
		f, _, err := builtins.Resolve(name, []schema.Type{a.Type(), b.Type()}, fn.Postgres)
		if err != nil {
			t.Fatal(err)
		}
		return &plan.Call{Fn: f, Args: []plan.Expr{a, b}, Typ: f.Ret}
	}
	for range 1000 {
		ctx, typ := &fn.Context{Zone: []string{"", "America/St_Johns"}[r.IntN(2)]}, []schema.Type{schema.Timestamp, schema.TimestampTZ}[r.IntN(2)]
		// The timestamps span a random number of hours around 1970. The widest spans reach back to
		// years BC.
		values, hours := column.New(typ, 0), int64(4)<<r.IntN(25)
		for range 100 {
			values.Append(column.IntValue(typ, (r.Int64N(hours)-hours/2)*pgtime.MicrosPerHour+r.Int64N(3)-1))
		}
		evaluate := func(e plan.Expr) *column.Vector {
			p, _ := eval.Compile(e, nil)
			v, err := p.Eval(ctx, &column.Batch{N: values.N, Cols: []*column.Vector{values}}, nil)
			if err != nil {
				t.Fatal(err)
			}
			return v
		}
		f := plan.Expr(&plan.ColRef{Typ: typ})
		if r.IntN(2) == 0 {
			shift := column.Interval{Months: r.Int32N(4) / 3, Days: r.Int32N(3), Micros: r.Int64N(9) * pgtime.MicrosPerHour}
			f = call([]string{"+", "-"}[r.IntN(2)], f, &plan.Const{Value: column.Value{Type: schema.Interval, Iv: shift}})
		}
		unit := text([]string{"hour", "day", "week", "month", "year", "decade", "century", "millennium"}[r.IntN(8)])
		f = []plan.Expr{
			f, &plan.Cast{Arg: f, Typ: schema.Date}, call("date_trunc", unit, f), call("extract", unit, f),
			call("date_part", text("epoch"), f),
		}[r.IntN(5)]
		op, k, neg := []string{"=", "<>", "<", "<=", ">", ">="}[r.IntN(6)], &plan.Const{Value: evaluate(f).Value(0)}, r.IntN(2) == 0
		e := []plan.Expr{call(op, f, k), call(op, k, f)}[r.IntN(2)]
		// Omit the first value, from which the constant was computed, so that the constant can be
		// outside the column's range.
		stored := values.Int64s[1:][:1+r.IntN(values.N-1)]
		meta := &segment.ColumnMeta{HasRange: true, Min: column.IntValue(typ, slices.Min(stored)), Max: column.IntValue(typ, slices.Max(stored))}
		ranges, ok := monotonicRanges(ctx, &scan.Column{Type: typ, Meta: meta}, e, neg)
		if !ok {
			continue
		}
		converted++
		want := evaluate(negated(e, neg)).Bools[1:]
		for i, x := range stored {
			if got := slices.ContainsFunc(ranges, func(r segment.ValueRange) bool { return r.LoInt <= x && x <= r.HiInt }); got != want[i] {
				t.Fatalf("%s, negated %v, at %d: got %v", plan.ExprString(e), neg, x, got)
			}
		}
	}
	if converted < 400 {
		t.Errorf("only %d predicates became ranges", converted)
	}
}
