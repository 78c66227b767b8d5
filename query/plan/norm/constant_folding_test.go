package norm_test

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

var foldTypes = []schema.Type{schema.Bool, schema.Int32, schema.Int64, schema.Float64, schema.Numeric, schema.Text}

// foldLiterals holds boundary values for each of foldTypes.
var foldLiterals = [][]string{
	{"t", "f"},
	{"0", "1", "-1", "7", "2147483647", "-2147483648"},
	{"0", "1", "-1", "3000000000", "9223372036854775807"},
	{"0", "-0", "1.5", "-2", "1e308", "NaN", "Infinity"},
	{"0", "1", "1.00", "-2.5", "0.001", "999999999999999999"},
	{"", "1", "-2.5", "a", "É"},
}

// exprGenerator builds well-typed expressions over a row with one column for each of foldTypes.
type exprGenerator struct {
	*rand.Rand
	t   *testing.T
	ctx *fn.Context
}

func (g exprGenerator) literal(typ schema.Type) column.Value {
	v, err := textio.ParseText(g.ctx, []byte(g.pick(foldLiterals[slices.Index(foldTypes, typ)]...)), typ)
	if err != nil {
		g.t.Fatal(err)
	}
	return v
}

func (g exprGenerator) value(typ schema.Type) column.Value {
	if g.IntN(8) == 0 {
		return column.NullValue(typ)
	}
	return g.literal(typ)
}

func (g exprGenerator) pick(list ...string) string { return list[g.IntN(len(list))] }

func (g exprGenerator) call(name string, args ...plan.Expr) plan.Expr {
	f, err := plan.ResolveExact(name, plan.ExprTypes(args), fn.Postgres)
	if err != nil {
		g.t.Fatal(err)
	}
	return &plan.Call{Fn: f, Args: args, Typ: f.Ret}
}

func (g exprGenerator) expr(typ schema.Type, depth int) plan.Expr {
	sub := func(typ schema.Type) plan.Expr { return g.expr(typ, g.IntN(depth)) }
	other := foldTypes[1+g.IntN(len(foldTypes)-1)]
	switch kind := g.IntN(7); {
	case depth == 0 && kind < 3:
		return &plan.Const{Value: g.value(typ)}
	case depth == 0:
		return &plan.ColRef{Index: slices.Index(foldTypes, typ), Name: "c", Typ: typ}
	case kind == 0:
		e := &plan.Case{Typ: typ}
		for range 1 + g.IntN(2) {
			e.Whens = append(e.Whens, plan.When{Cond: sub(schema.Bool), Then: sub(typ)})
		}
		if g.IntN(3) > 0 {
			e.Else = sub(typ)
		}
		return e
	case typ == schema.Bool:
		return g.predicate(other, sub)
	case kind < 3 && other != typ:
		return &plan.Cast{Arg: sub(other), Typ: typ}
	case typ == schema.Text:
		return g.call(g.pick("||", "concat", "ltrim"), sub(typ), sub(typ))
	}
	return g.call(g.pick("+", "-", "*", "/"), sub(typ), sub(typ))
}

func (g exprGenerator) predicate(operand schema.Type, sub func(schema.Type) plan.Expr) plan.Expr {
	switch g.IntN(6) {
	case 0:
		return &plan.And{Args: []plan.Expr{sub(schema.Bool), sub(schema.Bool)}}
	case 1:
		return &plan.Or{Args: []plan.Expr{sub(schema.Bool), sub(schema.Bool)}}
	case 2:
		return &plan.Not{Arg: sub(schema.Bool)}
	case 3:
		return &plan.IsNull{Arg: sub(operand), Negated: g.IntN(2) == 0}
	case 4:
		values := []column.Value{g.literal(operand), g.literal(operand)}
		slices.SortFunc(values, pgtype.CompareValues)
		list := column.New(operand, 2)
		for _, v := range slices.CompactFunc(values, func(a, b column.Value) bool { return pgtype.CompareValues(a, b) == 0 }) {
			list.Append(v)
		}
		return &plan.In{Arg: sub(operand), List: list, HasNull: g.IntN(3) == 0, Negated: g.IntN(2) == 0}
	}
	return g.call(g.pick("=", "<>", "<", ">="), sub(operand), sub(operand))
}

// errorDependsOnOrder reports whether the constant expression e has an operator whose error depends
// on the order of evaluation, which SQL does not define. Examples are 1/0 = 1 AND false, and
// NULL + 1/0.
func errorDependsOnOrder(ctx *fn.Context, e plan.Expr) bool {
	return plan.Contains(e, func(x plan.Expr) bool {
		var fails, null bool
		plan.EachChild(x, func(arg plan.Expr) {
			v, err := evalConstant(ctx, arg)
			fails, null = fails || err != nil, null || err == nil && v.Null
		})
		switch x := x.(type) {
		case *plan.And, *plan.Or:
			return fails
		case *plan.Call:
			return fails && null && !x.Fn.NullCall
		}
		return false
	})
}

// TestFoldingAgreesWithEval runs random expressions on a row with package eval, and compares the
// result with folding after the row's values have been substituted as constants.
func TestFoldingAgreesWithEval(t *testing.T) {
	ctx := plantest.NewContext()
	g := exprGenerator{rand.New(rand.NewPCG(29, 1)), t, ctx}
	outcome := func(v column.Value, err error) string {
		switch {
		case err != nil:
			return "error " + sqlerr.Code(err) + " " + err.Error()
		case v.Null:
			return "null"
		}
		return "value " + textio.FormatValue(ctx, v)
	}
	run := func(e plan.Expr, row *column.Batch) string {
		p, err := eval.Compile(e, nil)
		if err != nil {
			t.Fatal(err)
		}
		v, err := p.Eval(ctx, row, nil)
		if err != nil {
			return outcome(column.Value{}, err)
		}
		return outcome(v.Value(0), nil)
	}
	seen := map[string]int{}
	for range testutil.Scale(4000, 40_000) {
		row := &column.Batch{N: 1}
		for i, typ := range foldTypes {
			row.Cols = append(row.Cols, column.New(typ, 1))
			row.Cols[i].Append(g.value(typ))
		}
		e := g.expr(foldTypes[g.IntN(len(foldTypes))], 4)
		constant := plan.Rewrite(e, func(x plan.Expr) plan.Expr {
			if c, ok := x.(*plan.ColRef); ok {
				return &plan.Const{Value: row.Cols[c.Index].Value(0)}
			}
			return x
		})
		want := run(e, row)
		kind, _, _ := strings.Cut(want, " ")
		seen[kind]++
		for how, got := range map[string]string{
			"Evaluate":          outcome(norm.Evaluate(ctx, constant, true)),
			"Fold":              run(norm.Fold(ctx, constant, true), row),
			"Fold with columns": run(norm.Fold(ctx, e, true), row),
		} {
			// Evaluate computes every operand, so it may fail on an operand that package eval
			// skips. Fold ignores such failures.
			mayDiffer := kind == "error" || how == "Evaluate" && strings.HasPrefix(got, "error")
			if got != want && (!mayDiffer || !errorDependsOnOrder(ctx, constant)) {
				t.Errorf("%s: %s gives %s, eval gives %s", plan.ExprString(constant), how, got, want)
			}
		}
	}
	if min(seen["value"], seen["null"], seen["error"]) < 200 {
		t.Errorf("the generator rarely produces one of the outcomes: %v", seen)
	}
}

// evalConstant computes an expression without input columns.
func evalConstant(ctx *fn.Context, e plan.Expr) (column.Value, error) {
	p, err := eval.Compile(e, nil)
	if err != nil {
		return column.Value{}, err
	}
	v, err := p.Eval(ctx, &column.Batch{N: 1}, nil)
	if err != nil {
		return column.Value{}, err
	}
	return v.Value(0), nil
}

func TestFoldingAnArrayIsCharged(t *testing.T) {
	element := &plan.Const{Value: column.Value{Type: schema.Text, B: make([]byte, 10_000)}}
	for n, fits := range map[int]bool{10: true, 1000: false} {
		ctx := &fn.Context{Context: t.Context(), Memory: resource.NewAccount(1 << 20)}
		_, err := norm.Evaluate(ctx, &plan.Array{Typ: schema.Text.AsList(), Elems: slices.Repeat([]plan.Expr{element}, n)}, false)
		if (err == nil) != fits || ctx.Memory.Used() != 0 {
			t.Errorf("%d elements: got %v, and %d bytes are still reserved", n, err, ctx.Memory.Used())
		}
	}
}

func TestCanceledStatementFoldsNothing(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	e := &plan.Not{Arg: &plan.Const{Value: column.NullValue(schema.Bool)}}
	if norm.FoldOne(&fn.Context{Context: ctx}, e, false) == e {
		t.Error("a running statement has not folded the expression")
	}
	if cancel(); norm.FoldOne(&fn.Context{Context: ctx}, e, false) != e {
		t.Error("a canceled statement has folded the expression")
	}
}

// filterMv evaluates a whole predicate at once, and each call in it copies the element.
func TestCanceledEvaluationCopiesNoArguments(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	equal, err := plan.ResolveExact("=", []schema.Type{schema.Text, schema.Text}, fn.Postgres)
	if err != nil {
		t.Fatal(err)
	}
	const elementBytes = 1 << 20
	args := []plan.Expr{&plan.Const{Value: column.TextValue(strings.Repeat("x", elementBytes))}, &plan.Const{Value: column.TextValue("y")}}
	e := &plan.Or{Args: slices.Repeat([]plan.Expr{&plan.Call{Fn: equal, Args: args, Typ: schema.Bool}}, 100)}
	before := testutil.AllocatedBytes()
	_, err = norm.Evaluate(&fn.Context{Context: ctx}, e, true)
	if allocated := testutil.AllocatedBytes() - before; sqlerr.Code(err) != sqlerr.QueryCanceled || allocated > 10*elementBytes {
		t.Errorf("got %v after allocating %d bytes", err, allocated)
	}
}
