package norm_test

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

func TestNormalFormsMeanTheSame(t *testing.T) {
	g := plantest.NewRandomFilters(9)
	z := norm.Normalizer{Ctx: plantest.NewContext(), Dialect: fn.Postgres, Stable: true}
	for range testutil.Scale(2000, 20_000) {
		e := g.Condition(3)
		n := z.Expr(e)
		only := z.OnlyTrue(n)
		again := z.Expr(n)
		for range 4 {
			row := g.Row()
			want, got := plantest.Truth(t, e, row), plantest.Truth(t, n, row)
			if want.Null != got.Null || !want.Null && want.I != got.I {
				t.Fatalf("%s\nbecame %s\nrow %v: %v, was %v", plan.ExprString(e), plan.ExprString(n), row, got, want)
			}
			if plantest.IsTrue(plantest.Truth(t, only, row)) != plantest.IsTrue(want) ||
				plantest.IsTrue(plantest.Truth(t, again, row)) != plantest.IsTrue(want) {
				t.Fatalf("%s\nas a condition became %s, again %s", plan.ExprString(e), plan.ExprString(only), plan.ExprString(again))
			}
		}
	}
}

func TestUnwrapZoneCastIsSound(t *testing.T) {
	r := rand.New(rand.NewPCG(11, 1))
	col := &plan.ColRef{Index: 0, Name: "ts", Typ: schema.Timestamp}
	cast := &plan.Cast{Arg: col, Typ: schema.TimestampTZ}
	for _, zone := range []string{"UTC", "Europe/Berlin", "America/New_York", "Asia/Kathmandu"} {
		ctx := plantest.NewContext()
		ctx.Zone = zone
		z := norm.Normalizer{Ctx: ctx, Dialect: fn.Postgres, Stable: true}
		for range 2_000 {
			op := []string{"=", "<", "<=", ">", ">=", "<>"}[r.IntN(6)]
			const year = 365 * 24 * 3600 * 1_000_000
			k := column.IntValue(schema.TimestampTZ, 1_700_000_000_000_000+r.Int64N(year)/1_800_000_000*1_800_000_000)
			args := []plan.Expr{cast, &plan.Const{Value: k}}
			f, err := plan.ResolveExact(op, plan.ExprTypes(args), fn.Postgres)
			if err != nil {
				t.Fatal(err)
			}
			e := &plan.Call{Fn: f, Args: args, Typ: schema.Bool}
			n := z.Expr(e)
			v := column.IntValue(schema.Timestamp, k.I+r.Int64N(8*3600_000_000)-4*3600_000_000)
			at := func(e plan.Expr) bool {
				x, err := norm.Evaluate(ctx, plan.Rewrite(e, func(x plan.Expr) plan.Expr {
					if x == plan.Expr(col) {
						return &plan.Const{Value: v}
					}
					return x
				}), true)
				if err != nil {
					t.Fatal(err)
				}
				return plantest.IsTrue(x)
			}
			if at(e) != at(n) {
				t.Fatalf("%s: %s became %s, differs at %v", zone, plan.ExprString(e), plan.ExprString(n), v.I)
			}
		}
	}
}

func TestNormalizeFilterIsInterrupted(t *testing.T) {
	// The operands have the same hash, so that merging compares all pairs.
	or := &plan.Or{}
	for i := range 20_000 {
		var e plan.Expr = &plan.ColRef{Index: i, Typ: schema.Bool}
		for range 5 {
			e = &plan.IsNull{Arg: e}
		}
		or.Args = append(or.Args, plan.NewIn(e, []column.Value{column.BoolValue(true), column.BoolValue(false)}, false))
	}
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	err := func() (err error) {
		defer sqlerr.RecoverAbort(&err)
		norm.NormalizeFilter(&fn.Context{Context: ctx}, &plan.Leaf{Filter: or})
		return nil
	}()
	if sqlerr.Code(err) != sqlerr.QueryCanceled {
		t.Errorf("got %v, want SQLSTATE 57014", err)
	}
}
