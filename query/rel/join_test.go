package rel

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/plan"
)

// joinTypes are the columns of both sides in these tests: keys k and t, numbers v and w.
var joinTypes = []schema.Type{schema.Int32, schema.Text, schema.Int64, schema.Float64}

// joinSide generates low-cardinality rows with some NULLs.
func joinSide(r *rand.Rand, n int) *column.Batch {
	b := &column.Batch{N: n}
	for c, t := range joinTypes {
		v := column.New(t, n)
		distinct := []int{1 + n/3, 4, 12, 12}[c]
		for range n {
			x := int64(r.IntN(distinct))
			val := column.Value{Type: t, I: x, F: float64(x), B: fmt.Append(nil, "t", x)}
			val.Null = r.IntN(10) == 0
			v.Append(val)
		}
		b.Cols = append(b.Cols, v)
	}
	return b
}

func scanOf(name string, b *column.Batch) plan.Node {
	v := &plan.Virtual{Name: name, Scan: func(*fn.Context, []int) (*column.Batch, error) { return b, nil }}
	for i, c := range b.Cols {
		v.Cols = append(v.Cols, plan.OutCol{Name: fmt.Sprint(name, i), Type: c.Type})
	}
	return &plan.VirtualScan{Rel: v, Out: v.Cols}
}

// pairCond is a condition between column l of the left side and r of the right one.
type pairCond struct {
	l, r int
	op   string
}

func (c pairCond) expr(t *testing.T) plan.Expr {
	t.Helper()
	f, _, err := builtins.Resolve(c.op, []schema.Type{joinTypes[c.l], joinTypes[c.r]}, fn.Postgres)
	if err != nil {
		t.Fatal(err)
	}
	return &plan.Call{Fn: f, Typ: schema.Bool, Args: []plan.Expr{
		&plan.ColRef{Index: c.l, Typ: joinTypes[c.l]}, &plan.ColRef{Index: len(joinTypes) + c.r, Typ: joinTypes[c.r]}}}
}

// test evaluates the condition and reports whether the result is TRUE and whether it is NULL.
func (c pairCond) test(l, r *column.Batch, i, j int) (yes, unknown bool) {
	a, b := l.Cols[c.l].Value(i), r.Cols[c.r].Value(j)
	if a.Null || b.Null {
		return false, true
	}
	d := a.F + float64(a.I) - b.F - float64(b.I)
	if joinTypes[c.l] == schema.Text {
		d = float64(int(a.B[1]) - int(b.B[1]))
	}
	switch c.op {
	case "=":
		return d == 0, false
	case "<>":
		return d != 0, false
	case "<":
		return d < 0, false
	case "<=":
		return d <= 0, false
	case ">":
		return d > 0, false
	}
	return d >= 0, false
}

// naiveJoin computes the expected result with a nested loop, as sorted lines.
func naiveJoin(n *plan.Join, l, r *column.Batch, keys, rest []pairCond) []string {
	var out []string
	rightMatched := make([]bool, r.N)
	for i := range l.N {
		var partners []int
		for j := range r.N {
			ok := true
			for k, c := range append(slices.Clone(keys), rest...) {
				yes, unknown := c.test(l, r, i, j)
				ok = ok && (yes || unknown && n.NullAware && k < len(keys))
			}
			if ok {
				partners = append(partners, j)
				rightMatched[j] = true
			}
		}
		switch {
		case n.Mark:
			out = append(out, line(l, i)+fmt.Sprintf(" %d/0/", min(len(partners), 1)))
			continue
		case n.Kind == plan.JoinSemi || n.Kind == plan.JoinAnti:
			if (len(partners) > 0) == (n.Kind == plan.JoinSemi) {
				out = append(out, line(l, i))
			}
			continue
		case len(partners) == 0 && (n.Kind == plan.JoinLeft || n.Kind == plan.JoinFull):
			partners = []int{-1}
		}
		for _, j := range partners {
			out = append(out, line(l, i)+line(r, j))
		}
	}
	for j, m := range rightMatched {
		if !m && (n.Kind == plan.JoinRight || n.Kind == plan.JoinFull) {
			out = append(out, line(l, -1)+line(r, j))
		}
	}
	slices.Sort(out)
	return out
}

// line formats a row. Row -1 stands for a row of NULLs.
func line(b *column.Batch, i int) string {
	out := ""
	for _, v := range b.Cols {
		if i < 0 || v.IsNull(i) {
			out += " -"
			continue
		}
		x := v.Value(i)
		out += fmt.Sprintf(" %d/%v/%s", x.I, x.F, x.B)
	}
	return out
}

// readAll runs a plan and returns its rows as sorted lines.
func readAll(ctx *fn.Context, n plan.Node, env Env) ([]string, error) {
	rows, err := Run(ctx, n, env)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var out []string
	for {
		b, err := rows.Next()
		if err != nil {
			return nil, err
		}
		if b == nil {
			slices.Sort(out)
			return out, nil
		}
		for i := range b.N {
			out = append(out, line(b, i))
		}
	}
}

var joinConds = []struct{ keys, rest []pairCond }{
	{keys: []pairCond{{0, 0, "="}}},
	{keys: []pairCond{{1, 1, "="}}},
	{keys: []pairCond{{0, 0, "="}, {2, 2, "="}}},
	{keys: []pairCond{{1, 1, "="}, {2, 2, "="}}},
	{keys: []pairCond{{0, 0, "="}}, rest: []pairCond{{2, 2, "<>"}}},
	{keys: []pairCond{{1, 1, "="}}, rest: []pairCond{{2, 2, "<"}, {3, 3, ">="}}},
	{keys: []pairCond{{0, 0, "="}, {1, 1, "="}, {2, 2, "="}, {3, 3, "="}}},
	{},
	{rest: []pairCond{{2, 2, "<>"}}},
	{rest: []pairCond{{2, 2, "<"}}},
	{rest: []pairCond{{3, 3, ">="}}},
	{rest: []pairCond{{1, 1, "<"}, {1, 1, ">="}}}, // never true
	{rest: []pairCond{{2, 2, ">="}, {3, 3, "<"}}}, // interval join: bounds on two different right columns
	{rest: []pairCond{{2, 2, "<="}, {3, 3, ">"}}}, // the same with the comparisons reversed
	{rest: []pairCond{{2, 2, ">="}, {3, 3, "<"}, {0, 0, ">"}}},
	{rest: []pairCond{{1, 1, ">"}, {2, 2, "<>"}}},
}

// TestJoinsMatchNestedLoop checks every join kind and predicate against naiveJoin.
func TestJoinsMatchNestedLoop(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	kinds := []plan.JoinKind{plan.JoinInner, plan.JoinLeft, plan.JoinRight, plan.JoinFull, plan.JoinSemi, plan.JoinAnti}
	for round := range testutil.Scale(4, 12) {
		sizes := []int{0, 1, 17, testutil.Scale(30, 90)}
		left, right := joinSide(r, sizes[r.IntN(4)]), joinSide(r, sizes[(round+r.IntN(2))%4])
		for c, conds := range joinConds {
			for _, kind := range append(kinds, plan.JoinAnti) {
				n := joinNode(t, kind, left, right, conds.keys, conds.rest)
				// Some anti joins use NOT IN semantics.
				n.NullAware = kind == plan.JoinAnti && r.IntN(2) == 0 && len(conds.keys) > 0 && len(conds.rest) == 0
				n.BuildLeft = !n.NullAware && r.IntN(2) == 0
				if kind == plan.JoinAnti && !n.BuildLeft && r.IntN(2) == 0 {
					n.AddMark()
				}
				got, err := readAll(testContext(), n, Env{})
				if err != nil {
					t.Fatal(err)
				}
				if want := naiveJoin(n, left, right, conds.keys, conds.rest); !slices.Equal(got, want) {
					t.Fatalf("condition %d, kind %d, null-aware %v, left in memory %v, %d and %d rows: %s",
						c, kind, n.NullAware, n.BuildLeft, left.N, right.N, difference(got, want))
				}
			}
		}
	}
}

func TestRowNotInMatchesNestedLoop(t *testing.T) {
	r := rand.New(rand.NewPCG(11, 12))
	for range testutil.Scale(10, 100) {
		left, right := joinSide(r, 150), joinSide(r, 1+r.IntN(200))
		for _, v := range slices.Concat(left.Cols, right.Cols) {
			if r.IntN(2) == 0 && v.Type != schema.Text {
				v.Nulls = nil
			}
		}
		keys := []pairCond{{0, 0, "="}, {2, 2, "="}, {3, 3, "="}, {1, 1, "="}}[:2+r.IntN(3)]
		n := joinNode(t, plan.JoinAnti, left, right, keys, nil)
		n.NullAware = true
		got, err := readAll(testContext(), n, Env{})
		if want := naiveJoin(n, left, right, keys, nil); err != nil || !slices.Equal(got, want) {
			t.Errorf("%d keys: %v, %s", len(keys), err, difference(got, want))
		}
	}
}

// The join switches to ranges in the middle of a batch and of a left row's candidates.
func TestBandJoinMatchesNestedLoop(t *testing.T) {
	r := rand.New(rand.NewPCG(9, 10))
	left, right := joinSide(r, 300), joinSide(r, 400)
	keys := []pairCond{{1, 1, "="}}
	for _, rest := range [][]pairCond{{{0, 0, "<="}, {0, 0, ">="}}, {{0, 0, ">"}, {2, 2, "<"}, {3, 3, "="}}} {
		for _, kind := range []plan.JoinKind{plan.JoinInner, plan.JoinFull, plan.JoinSemi, plan.JoinAnti} {
			n := joinNode(t, kind, left, right, keys, rest)
			want := naiveJoin(n, left, right, keys, rest)
			for _, n.BuildLeft = range []bool{false, true} {
				if got, err := readAll(testContext(), n, Env{}); err != nil || !slices.Equal(got, want) {
					t.Errorf("%v, kind %d, left in memory %v: %v, %s", rest, kind, n.BuildLeft, err, difference(got, want))
				}
			}
		}
	}
}

// A join that tested all pairs of the frequent key would divide by zero in the first predicate.
func TestBandJoinSkipsDistantPairs(t *testing.T) {
	got, err := queryLines(testContext(), `select count(*) from generate_series(1, 5000) g join generate_series(1, 5000) h
		on g / 2500 = h / 2500 and 1 / (g * h - 4999 * 2503) < 2 and h + 0 between g - 1 and g + 0`, Env{})
	want, _ := queryLines(testContext(), "select 9997::int8", Env{})
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
}

// difference describes the first mismatch between two results.
func difference(got, want []string) string {
	i := 0
	for i < min(len(got), len(want)) && got[i] == want[i] {
		i++
	}
	return fmt.Sprintf("%d rows, want %d; from row %d on got %q, want %q", len(got), len(want), i, got[i:min(i+3, len(got))], want[i:min(i+3, len(want))])
}

func joinNode(t *testing.T, kind plan.JoinKind, left, right *column.Batch, keys, rest []pairCond) *plan.Join {
	n := &plan.Join{Kind: kind, Left: scanOf("l", left), Right: scanOf("r", right)}
	for _, k := range keys {
		n.LeftKeys = append(n.LeftKeys, &plan.ColRef{Index: k.l, Typ: joinTypes[k.l]})
		n.RightKeys = append(n.RightKeys, &plan.ColRef{Index: k.r, Typ: joinTypes[k.r]})
	}
	var conds []plan.Expr
	for _, c := range rest {
		conds = append(conds, c.expr(t))
	}
	if len(conds) == 1 {
		n.Residual = conds[0]
	} else if len(conds) > 1 {
		n.Residual = &plan.And{Args: conds}
	}
	n.Out = append(slices.Clone(n.Left.Columns()), n.Right.Columns()...)
	if kind == plan.JoinSemi || kind == plan.JoinAnti {
		n.Out = n.Left.Columns()
	}
	return n
}

func TestAsofMatchesNestedLoop(t *testing.T) {
	r := rand.New(rand.NewPCG(7, 8))
	for range testutil.Scale(1, 10) {
		left, right := joinSide(r, 60), joinSide(r, 80)
		for _, keys := range [][]pairCond{nil, {{0, 0, "="}}, {{1, 1, "="}}} {
			for col := range 4 {
				for _, op := range []string{">=", ">", "<=", "<"} {
					for _, kind := range []plan.JoinKind{plan.JoinInner, plan.JoinLeft} {
						near, rest := pairCond{col, col, op}, [][]pairCond{nil, {{3, 3, "<>"}, {0, 0, "<="}}}[r.IntN(2)]
						n := joinNode(t, kind, left, right, keys, rest)
						n.Asof = &plan.Inequality{
							Left:  &plan.ColRef{Index: col, Typ: joinTypes[col]},
							Right: &plan.ColRef{Index: col, Typ: joinTypes[col]},
							Op:    op,
						}
						got, err := readAll(testContext(), n, Env{})
						if err != nil {
							t.Fatal(err)
						}
						if want := naiveAsof(kind, left, right, slices.Concat(keys, rest), near); !slices.Equal(got, want) {
							t.Fatalf("column %d %s, keys %v and %v: %s", col, op, keys, rest, difference(got, want))
						}
					}
				}
			}
		}
	}
}

func naiveAsof(kind plan.JoinKind, l, r *column.Batch, keys []pairCond, near pairCond) []string {
	var out []string
	for i := range l.N {
		best := -1
		for j := range r.N {
			ok := true
			for _, c := range append(slices.Clone(keys), near) {
				yes, _ := c.test(l, r, i, j)
				ok = ok && yes
			}
			// Keep the nearest row; the last one wins a tie.
			further := pairCond{near.r, near.r, map[byte]string{'>': "<", '<': ">"}[near.op[0]]}
			if ok && best >= 0 {
				worse, _ := further.test(r, r, j, best)
				ok = !worse
			}
			if ok {
				best = j
			}
		}
		if best >= 0 || kind == plan.JoinLeft {
			out = append(out, line(l, i)+line(r, best))
		}
	}
	slices.Sort(out)
	return out
}

// TestRangeSemiJoinKeepsGuards checks that an operand of an inequality fails only for rows that pass the other inequality.
func TestRangeSemiJoinKeepsGuards(t *testing.T) {
	for cond, want := range map[string]string{
		"b < a and b > 2 / a":  "1",
		"b > a and 6 / b <= a": "1",
		"b <= a and b > 2 / a": "22012",
	} {
		text := "select count(*) from generate_series(0, 3) a where exists (select from generate_series(0, 3) b where " + cond + ")"
		if got := result(testContext(), text, Env{}); got != want {
			t.Errorf("%s: %s, want %s", cond, got, want)
		}
	}
}

// TestRangeJoinComparesFewPairs checks that inequality joins do not compare all row pairs. Its
// inputs are too large for a nested loop to finish.
func TestRangeJoinComparesFewPairs(t *testing.T) {
	testutil.Slow(t)
	f := func(text, want string) {
		t.Helper()
		if got := result(testContext(), text, Env{}); got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
	const n = "300000"
	series := "generate_series(1, " + n + ") "
	f("select count(*) from "+series+"p join (select g as lo, g + 2 as hi from "+series+"g) i on p between i.lo and i.hi", "899997")
	f("select count(*) from "+series+"a join "+series+"b on a > b and a < b + 3", "599997")
	defer func(n int64) { maxPairs = n }(maxPairs)
	maxPairs = 1_000_000
	f("select count(*) from "+series+"a, "+series+"b where a <> b", "53400")
}
