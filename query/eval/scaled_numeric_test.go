package eval

import (
	"math/big"
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/plan"
)

// exactNumber is an arbitrary-precision number of the reference implementation. nil means NULL.
type exactNumber struct {
	coef  *big.Int
	scale int
}

func (n *exactNumber) at(scale int) *big.Int {
	up := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(scale-n.scale)), nil)
	return up.Mul(up, n.coef)
}

// exactExpr pairs an expression with a row-at-a-time reference implementation.
type exactExpr struct {
	expr plan.Expr
	row  func(i int) *exactNumber
}

var numericTypes = []schema.Type{
	schema.Int16, schema.Int32, schema.Int64, schema.NumericOf(5, 2), schema.NumericOf(18, 0), schema.NumericOf(18, 6),
	schema.NumericOf(15, 2), schema.NumericOf(30, 10), schema.Numeric,
}

// numericColumns generates one column per type, with values of all magnitudes and some NULLs.
func numericColumns(r *rand.Rand, n int) *column.Batch {
	b := &column.Batch{N: n}
	for _, t := range numericTypes {
		v := column.New(t, n)
		digits := map[schema.Type]int{schema.Int16: 4, schema.Int32: 9, schema.Int64: 18, schema.Numeric: 38}[t]
		if digits == 0 {
			digits, _ = t.Digits()
		}
		if r.IntN(2) == 0 {
			digits = min(digits, 5) // keep most products from overflowing
		}
		nulls := r.IntN(2) == 0
		for range n {
			if nulls && r.IntN(5) == 0 {
				v.AppendNull()
				continue
			}
			x := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(r.IntN(digits+1))), nil)
			x.Sub(x, big.NewInt(1+int64(r.IntN(3))))
			if r.IntN(2) == 0 {
				x.Neg(x)
			}
			scale := int(t.Scale)
			if t == schema.Numeric {
				scale = r.IntN(4)
			}
			if t.Kind() == schema.KindDecimal {
				v.AppendNumeric(column.Numeric{Coef: x, Scale: scale})
			} else {
				v.Append(column.IntValue(t, x.Int64()))
			}
		}
		b.Cols = append(b.Cols, v)
	}
	return b
}

// randomExpr generates a numeric expression over the columns of b.
func randomExpr(t *testing.T, r *rand.Rand, b *column.Batch, depth int) exactExpr {
	if depth == 0 || r.IntN(5) == 0 {
		return randomOperand(r, b)
	}
	x := randomExpr(t, r, b, depth-1)
	switch r.IntN(7) {
	case 0:
		return exactExpr{operator(t, "-", x.expr), func(i int) *exactNumber {
			if v := x.row(i); v != nil {
				return &exactNumber{new(big.Int).Neg(v.coef), v.scale}
			}
			return nil
		}}
	case 1:
		return randomCase(t, r, b, x, depth)
	case 2:
		return randomRounding(t, r, x)
	}
	y, op := randomExpr(t, r, b, depth-1), string("+-*"[r.IntN(3)])
	return exactExpr{operator(t, op, x.expr, y.expr), func(i int) *exactNumber {
		a, b := x.row(i), y.row(i)
		if a == nil || b == nil {
			return nil
		}
		scale := max(a.scale, b.scale)
		switch op {
		case "+":
			return &exactNumber{new(big.Int).Add(a.at(scale), b.at(scale)), scale}
		case "-":
			return &exactNumber{new(big.Int).Sub(a.at(scale), b.at(scale)), scale}
		}
		return &exactNumber{new(big.Int).Mul(a.coef, b.coef), a.scale + b.scale}
	}}
}

// randomRounding rounds x with a function, or with a cast to a type in which it cannot overflow.
func randomRounding(t *testing.T, r *rand.Rand, x exactExpr) exactExpr {
	name, scale := []string{"round", "trunc", "floor", "ceil"}[r.IntN(4)], 0
	e := operator(t, name, x.expr)
	if (name == "round" || name == "trunc") && r.IntN(4) > 0 {
		scale = r.IntN(8)
		e = operator(t, name, x.expr, &plan.Const{Value: column.IntValue(schema.Int32, int64(scale))})
	}
	if name == "round" && r.IntN(3) == 0 {
		e = &plan.Cast{Arg: &plan.Cast{Arg: x.expr, Typ: schema.NumericOf(200, scale)}, Typ: schema.Numeric}
	}
	return exactExpr{e, func(i int) *exactNumber {
		v := x.row(i)
		if v == nil {
			return nil
		}
		common := max(v.scale, scale)
		unit := column.Pow10(common - scale)
		q, rest := new(big.Int).QuoRem(v.at(common), unit, new(big.Int))
		sign := int64(rest.Sign())
		if name == "floor" && sign < 0 || name == "ceil" && sign > 0 || name == "round" && rest.Lsh(rest, 1).CmpAbs(unit) >= 0 {
			q.Add(q, big.NewInt(sign))
		}
		return &exactNumber{q, scale}
	}}
}

// randomCase generates CASE WHEN y op z THEN x [ELSE w] END.
func randomCase(t *testing.T, r *rand.Rand, b *column.Batch, x exactExpr, depth int) exactExpr {
	y, z, w := randomExpr(t, r, b, depth-1), randomOperand(r, b), randomExpr(t, r, b, depth-1)
	op := []string{"=", "<>", "<", "<=", ">", ">="}[r.IntN(6)]
	holds := map[string]func(c int) bool{
		"=": func(c int) bool { return c == 0 }, "<>": func(c int) bool { return c != 0 },
		"<": func(c int) bool { return c < 0 }, "<=": func(c int) bool { return c <= 0 },
		">": func(c int) bool { return c > 0 }, ">=": func(c int) bool { return c >= 0 },
	}[op]
	e := &plan.Case{Typ: schema.Numeric, Whens: []plan.When{{Cond: operator(t, op, y.expr, z.expr), Then: x.expr}}}
	hasElse := r.IntN(3) > 0
	if hasElse {
		e.Else = w.expr
	}
	return exactExpr{e, func(i int) *exactNumber {
		a, b := y.row(i), z.row(i)
		if a != nil && b != nil {
			if scale := max(a.scale, b.scale); holds(a.at(scale).Cmp(b.at(scale))) {
				return x.row(i)
			}
		}
		if hasElse {
			return w.row(i)
		}
		return nil
	}}
}

// randomOperand returns a constant, or a column with the cast to numeric that the planner would
// add.
func randomOperand(r *rand.Rand, b *column.Batch) exactExpr {
	if r.IntN(4) == 0 {
		n := &exactNumber{big.NewInt(r.Int64N(2000) - 1000), r.IntN(4)}
		v := column.NumericValue(schema.Numeric, column.Numeric{Coef: n.coef, Scale: n.scale})
		return exactExpr{&plan.Const{Value: v}, func(int) *exactNumber { return n }}
	}
	k := r.IntN(len(b.Cols))
	v := b.Cols[k]
	e := ref(k, v.Type)
	if v.Type != schema.Numeric {
		e = &plan.Cast{Arg: e, Typ: schema.Numeric}
	}
	return exactExpr{e, func(i int) *exactNumber {
		if v.IsNull(i) {
			return nil
		}
		n := v.Numeric(i)
		return &exactNumber{n.Coef, n.Scale}
	}}
}

func operator(t *testing.T, name string, args ...plan.Expr) plan.Expr {
	t.Helper()
	f, _, err := builtins.Resolve(name, plan.ExprTypes(args), fn.Postgres)
	if err != nil {
		t.Fatal(err)
	}
	return apply(f, args...)
}

// TestScaledExpressions checks Eval and EvalScaled against big-integer arithmetic.
func TestScaledExpressions(t *testing.T) {
	r := rand.New(rand.NewPCG(71, 72))
	scaledResults := 0
	for range 400 {
		b := numericColumns(r, 1+r.IntN(80<<r.IntN(4)))
		x := randomExpr(t, r, b, 3)
		p, err := Compile(x.expr, nil)
		if err != nil {
			t.Fatal(err)
		}
		for range 2 { // the second pass reuses the buffers
			plain, err := p.Eval(&fn.Context{}, b, nil)
			if err != nil {
				t.Fatal(err)
			}
			if plain.Kind() != schema.KindDecimal {
				t.Fatalf("Eval gave %s", plain.Type)
			}
			compareExact(t, x, plain, b.N)
			either, err := p.EvalScaled(&fn.Context{}, b, nil)
			if err != nil {
				t.Fatal(err)
			}
			compareExact(t, x, either, b.N)
			if either.Type.IsScaled() {
				scaledResults++
			}
		}
	}
	if scaledResults < 100 {
		t.Errorf("only %d results were scaled integers", scaledResults)
	}
}

func compareExact(t *testing.T, x exactExpr, v *column.Vector, n int) {
	t.Helper()
	for i := range n {
		want, got := "NULL", "NULL"
		if w := x.row(i); w != nil {
			want = column.Numeric{Coef: w.coef, Scale: w.scale}.String()
		}
		if !v.IsNull(i) {
			got = string(textio.FormatText(nil, &fn.Context{}, v, i))
		}
		if got != want {
			t.Fatalf("%s\nrow %d is %s, want %s", plan.ExprString(x.expr), i, got, want)
		}
	}
}

// TestScaledDoesNotAllocate checks that numeric arithmetic on scaled integers does not allocate
// after warm-up.
func TestScaledDoesNotAllocate(t *testing.T) {
	p, b := revenue(t)
	ctx := &fn.Context{}
	if n := testing.AllocsPerRun(20, func() {
		if v, err := p.EvalScaled(ctx, b, nil); err != nil || !v.Type.IsScaled() {
			t.Error(v.Type, err)
		}
	}); n > 0 && !testutil.RaceEnabled {
		t.Errorf("%v allocations per batch", n)
	}
}

// revenue returns the compiled expression price * (1 - discount) * (1 + tax) and an input batch of
// 4096 rows.
func revenue(t testing.TB) (*Program, *column.Batch) {
	money := schema.NumericOf(15, 2)
	b := &column.Batch{N: 4096}
	for _, most := range []int64{10_494_950, 10, 8} {
		v := column.New(money, b.N)
		v.Resize(b.N)
		for i := range v.Int64s {
			v.Int64s[i] = int64(i*7919) % (most + 1)
		}
		b.Cols = append(b.Cols, v)
	}
	call := func(op string, x, y plan.Expr) plan.Expr {
		f, _, err := builtins.Resolve(op, []schema.Type{schema.Numeric, schema.Numeric}, fn.Postgres)
		if err != nil {
			t.Fatal(err)
		}
		return apply(f, x, y)
	}
	col := func(i int) plan.Expr { return &plan.Cast{Arg: ref(i, money), Typ: schema.Numeric} }
	one := &plan.Const{Value: column.DecimalValue(column.DecimalFromInt64(1, 0))}
	p, err := Compile(call("*", call("*", col(0), call("-", one, col(1))), call("+", one, col(2))), nil)
	if err != nil {
		t.Fatal(err)
	}
	return p, b
}

func BenchmarkRevenue(b *testing.B) {
	p, in := revenue(b)
	ctx := &fn.Context{}
	for name, eval := range map[string]func(*fn.Context, *column.Batch, column.Bitmap) (*column.Vector, error){"scaled": p.EvalScaled, "decimals": p.Eval} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if _, err := eval(ctx, in, nil); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/float64(in.N), "ns/row")
		})
	}
}
