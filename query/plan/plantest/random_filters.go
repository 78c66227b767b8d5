package plantest

import (
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// RandomFilters generates random predicates and rows over a few columns whose types compare
// differently.
type RandomFilters struct {
	Rand *rand.Rand
	Cols []plan.LeafCol
}

// NewRandomFilters returns a deterministic generator.
func NewRandomFilters(seed uint64) *RandomFilters {
	return &RandomFilters{
		Rand: rand.New(rand.NewPCG(seed, 1)),
		Cols: []plan.LeafCol{
			{ID: 1, Name: "i", Type: schema.Int64}, {ID: 2, Name: "q", Type: schema.Int32},
			{ID: 3, Name: "f", Type: schema.Float64}, {ID: 4, Name: "s", Type: schema.Text},
			{ID: 5, Name: "b", Type: schema.Bool}, {ID: 6, Name: "d", Type: schema.Date},
			{ID: 7, Name: "n", Type: schema.Type{ID: schema.TypeNumeric, Precision: 10, Scale: 2}},
		},
	}
}

func (g *RandomFilters) value(t schema.Type) column.Value {
	if g.Rand.IntN(6) == 0 {
		return column.NullValue(t)
	}
	n := int64(g.Rand.IntN(9) - 4)
	switch t.Kind() {
	case schema.KindBool:
		return column.BoolValue(n > 0)
	case schema.KindFloat64:
		return column.FloatValue(t, float64(n)/2)
	case schema.KindBytes:
		return column.BytesValue(t, []byte([]string{"", "a", "ab", "abc", "b", "ba", "c", "é", "zz"}[n+4]))
	case schema.KindDecimal:
		return column.DecimalValue(column.DecimalFromInt64(n*25, 2))
	}
	if t.ID == schema.TypeTimestamp {
		return column.IntValue(t, n*12*3600*1_000_000)
	}
	if t.ID == schema.TypeNumeric {
		n *= 50
	}
	return column.IntValue(t, n)
}

// Row returns a random row for Cols.
func (g *RandomFilters) Row() []column.Value {
	out := make([]column.Value, len(g.Cols))
	for i, c := range g.Cols {
		out[i] = g.value(c.Type)
	}
	return out
}

func (g *RandomFilters) column() *plan.ColRef {
	i := g.Rand.IntN(len(g.Cols))
	return &plan.ColRef{Index: i, Name: g.Cols[i].Name, Typ: g.Cols[i].Type}
}

// wider returns a wider type to which a column can be cast.
func wider(t schema.Type) schema.Type {
	switch t.ID {
	case schema.TypeInt32:
		return schema.Int64
	case schema.TypeInt64, schema.TypeNumeric:
		return schema.Numeric
	case schema.TypeDate:
		return schema.Timestamp
	}
	return t
}

// Condition returns a random predicate with at most depth levels of AND, OR and NOT.
func (g *RandomFilters) Condition(depth int) plan.Expr {
	if depth > 0 {
		switch g.Rand.IntN(5) {
		case 0:
			return &plan.And{Args: []plan.Expr{g.Condition(depth - 1), g.Condition(depth - 1), g.Condition(depth - 1)}}
		case 1, 2:
			return &plan.Or{Args: []plan.Expr{g.Condition(depth - 1), g.Condition(depth - 1)}}
		case 3:
			return &plan.Not{Arg: g.Condition(depth - 1)}
		}
	}
	return g.atom()
}

func (g *RandomFilters) atom() plan.Expr {
	c := g.column()
	switch g.Rand.IntN(6) {
	case 0:
		return &plan.IsNull{Arg: c, Negated: g.Rand.IntN(2) == 0}
	case 1:
		values := []column.Value{g.value(c.Typ), g.value(c.Typ), g.value(c.Typ)}
		return plan.NewIn(c, values, g.Rand.IntN(2) == 0)
	case 2:
		if c.Typ == schema.Bool {
			return c
		}
		if c.Typ == schema.Text {
			return g.call([]string{"~~", "!~~"}[g.Rand.IntN(2)], c, column.TextValue([]string{"a%", "ab%", "_b", "", "%", "b"}[g.Rand.IntN(6)]))
		}
	}
	arg, t := plan.Expr(c), c.Typ
	if t.ID == schema.TypeNumeric || g.Rand.IntN(2) == 0 {
		if t = wider(t); t != c.Typ {
			arg = &plan.Cast{Arg: c, Typ: t}
		}
	}
	return g.call([]string{"=", "<>", "<", "<=", ">", ">="}[g.Rand.IntN(6)], arg, g.value(t))
}

func (g *RandomFilters) call(op string, arg plan.Expr, v column.Value) plan.Expr {
	args := []plan.Expr{arg, &plan.Const{Value: v}}
	if op != "~~" && op != "!~~" && g.Rand.IntN(4) == 0 {
		args[0], args[1] = args[1], args[0]
	}
	f, err := plan.ResolveExact(op, plan.ExprTypes(args), fn.Postgres)
	if err != nil {
		panic(err)
	}
	return &plan.Call{Fn: f, Args: args, Typ: schema.Bool}
}

// Truth evaluates a predicate for one row and returns TRUE, FALSE or NULL.
func Truth(t *testing.T, e plan.Expr, row []column.Value) column.Value {
	t.Helper()
	v, err := norm.Evaluate(NewContext(), plan.Rewrite(e, func(x plan.Expr) plan.Expr {
		if c, ok := x.(*plan.ColRef); ok {
			return &plan.Const{Value: row[c.Index]}
		}
		return x
	}), true)
	if err != nil {
		t.Fatalf("%s: %v", plan.ExprString(e), err)
	}
	return v
}

// IsTrue reports whether v is TRUE.
func IsTrue(v column.Value) bool { return !v.Null && v.I != 0 }
