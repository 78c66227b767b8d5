package exec

import (
	"fmt"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// joinFixture is a random leaf with joins and its expected rows from a nested-loop join.
type joinFixture struct {
	g    *gen
	leaf *plan.Leaf
	segs []segment.Segment
	rows [][]column.Value // join output, before the post-join filter Leaf.After
}

// joinableCols are the columns that can be join keys.
var joinableCols = []int{colInt, colText, colDate, colMoney, colBool, colTime, colFloat, colDecimal}

// sideRef refers to column c of the table itself (side 0) or of a build side.
func sideRef(side, c int) *plan.ColRef {
	r := *ref(c)
	r.Index += side * len(tableTypes)
	return &r
}

func newJoinFixture(t *testing.T, seed uint64) *joinFixture {
	t.Helper()
	g := newGen(seed)
	table := g.table(g.r.IntN(400))
	jf := &joinFixture{g: g, segs: g.segments(table, 1+g.r.IntN(3))}
	jf.leaf = &plan.Leaf{Cols: leafCols(), Limit: -1, Filter: g.filter()}
	var err error
	if jf.rows, err = naiveRows(jf.leaf, table); err != nil {
		t.Fatal(err)
	}
	for range 1 + g.r.IntN(3) {
		jf.addJoin(t)
	}
	if g.chance(0.3) {
		jf.leaf.After = jf.condition()
	}
	return jf
}

// randomVisibleInput returns a random join input whose columns are visible to expressions: 0 for the table, or
// the number of a build side.
func (jf *joinFixture) randomVisibleInput() int {
	for {
		side := jf.g.r.IntN(len(jf.leaf.Joins) + 1)
		if side == 0 || jf.leaf.Joins[side-1].HasColumns() {
			return side
		}
	}
}

// shift rewrites an expression on the table's columns to read the same columns of a randomly chosen
// join input.
func (jf *joinFixture) shift(e plan.Expr) plan.Expr {
	side := jf.randomVisibleInput()
	return plan.Rewrite(e, func(e plan.Expr) plan.Expr {
		if c, ok := e.(*plan.ColRef); ok {
			return sideRef(side, c.Index)
		}
		return e
	})
}

// condition returns a random comparison between two join inputs.
func (jf *joinFixture) condition() plan.Expr {
	c := joinableCols[jf.g.r.IntN(len(joinableCols))]
	return call(compareFunc(opNames[jf.g.r.IntN(6)], tableTypes[c]), sideRef(jf.randomVisibleInput(), c), sideRef(jf.randomVisibleInput(), c))
}

// addJoin joins with a random build side, often one with few values per key.
func (jf *joinFixture) addJoin(t *testing.T) {
	g := jf.g
	j := plan.LeafJoin{Kind: []plan.JoinKind{plan.JoinInner, plan.JoinLeft, plan.JoinSemi, plan.JoinAnti}[g.r.IntN(4)]}
	build := g.table([]int{0, 1, 5, 40}[g.r.IntN(4)])
	side := len(jf.leaf.Joins) + 1
	for range 1 + g.r.IntN(2) {
		c := joinableCols[g.r.IntN(len(joinableCols))]
		j.Keys = append(j.Keys, sideRef(jf.randomVisibleInput(), c))
		j.BuildKeys = append(j.BuildKeys, c)
	}
	if g.chance(0.4) { // sometimes test a build side without duplicate keys
		build = distinctBy(build, j.BuildKeys)
	}
	if j.Kind == plan.JoinAnti && len(j.Keys) == 1 && g.chance(0.5) {
		j.NullAware = true
	} else if g.chance(0.3) {
		c := joinableCols[g.r.IntN(len(joinableCols))]
		j.Residual = call(compareFunc(opNames[g.r.IntN(6)], tableTypes[c]), sideRef(jf.randomVisibleInput(), c), sideRef(side, c))
	}
	jf.join(t, j, build)
}

// join adds j, with the given build rows, to the leaf and to the expected rows.
func (jf *joinFixture) join(t *testing.T, j plan.LeafJoin, build [][]column.Value) {
	side := len(jf.leaf.Joins) + 1
	batch := &column.Batch{N: len(build)}
	for c, typ := range tableTypes {
		v := column.New(typ, len(build))
		for _, row := range build {
			v.Append(row[c])
		}
		batch.Cols = append(batch.Cols, v)
		jf.leaf.Cols = append(jf.leaf.Cols, plan.LeafCol{Name: fmt.Sprintf("s%d.c%d", side, c), Type: typ, Join: uint32(side), BuildCol: uint32(c)})
	}
	j.Table = join.Build(batch, j.BuildKeys)
	jf.leaf.Joins = append(jf.leaf.Joins, j)
	jf.rows = naiveJoin(t, jf.rows, &j, build)
}

func distinctBy(rows [][]column.Value, cols []int) [][]column.Value {
	seen := map[string]bool{}
	return slices.DeleteFunc(rows, func(row []column.Value) bool {
		key := ""
		for _, c := range cols {
			key += show(row[c]) + "|"
		}
		defer func() { seen[key] = true }()
		return seen[key]
	})
}

// naiveJoin is the reference nested-loop join. Semi and anti joins output no build columns, so
// their rows are padded with NULLs.
func naiveJoin(t *testing.T, rows [][]column.Value, j *plan.LeafJoin, build [][]column.Value) [][]column.Value {
	t.Helper()
	var out [][]column.Value
	for _, row := range rows {
		var none []column.Value
		for _, typ := range tableTypes {
			none = append(none, column.NullValue(typ))
		}
		matched, unknown := false, false
		for _, b := range build {
			pair := append(slices.Clone(row), b...)
			is, null := naivePair(t, j, pair, b)
			unknown = unknown || null
			if is && j.HasColumns() {
				out = append(out, pair)
			}
			matched = matched || is
		}
		switch {
		case j.Kind == plan.JoinLeft && !matched, j.Kind == plan.JoinSemi && matched,
			j.Kind == plan.JoinAnti && !matched && !(j.NullAware && unknown):
			out = append(out, append(slices.Clone(row), none...))
		}
	}
	return out
}

// naivePair reports whether a pair matches, and whether a NULL key made the result unknown.
func naivePair(t *testing.T, j *plan.LeafJoin, pair, build []column.Value) (is, null bool) {
	t.Helper()
	for i, k := range j.Keys {
		v, err := naiveEval(k, pair)
		if err != nil {
			t.Fatal(err)
		}
		w := build[j.BuildKeys[i]]
		if v.Null || w.Null {
			return false, true
		}
		if naiveCompare(v, w) != 0 {
			return false, false
		}
	}
	if j.Residual == nil {
		return true, false
	}
	v, err := naiveEval(j.Residual, pair)
	if err != nil {
		t.Fatal(err)
	}
	return !v.Null && v.I != 0, false
}

// leafWithoutJoins returns a copy of the leaf without its joins, for the reference evaluator to run on the
// already joined rows in jf.rows.
func (jf *joinFixture) leafWithoutJoins() *plan.Leaf {
	l := *jf.leaf
	l.Filter, l.Joins, l.After = l.After, nil, nil
	return &l
}

func (jf *joinFixture) text() string {
	s := leafText(jf.leaf)
	for i := range jf.leaf.Joins {
		j := &jf.leaf.Joins[i]
		s += fmt.Sprintf(" join %d of %d rows on", j.Kind, j.Table.Rows().N)
		for k, e := range j.Keys {
			s += fmt.Sprintf(" %s#%d=%d", plan.ExprString(e), e.(*plan.ColRef).Index, j.BuildKeys[k])
		}
		if j.Residual != nil {
			s += " if " + plan.ExprString(j.Residual)
		}
	}
	return s
}

// groupByBuildRow randomly groups by a build key and columns that depend on it.
func (jf *joinFixture) groupByBuildRow() {
	i := jf.g.r.IntN(len(jf.leaf.Joins))
	j := &jf.leaf.Joins[i]
	if !j.HasColumns() || jf.g.chance(0.4) {
		return
	}
	for k, c := range j.BuildKeys {
		if jf.g.chance(0.5) {
			jf.leaf.GroupBy = append(jf.leaf.GroupBy, j.Keys[k])
		} else {
			jf.leaf.GroupBy = append(jf.leaf.GroupBy, sideRef(i+1, c))
		}
	}
	for range jf.g.r.IntN(3) {
		jf.leaf.GroupBy = append(jf.leaf.GroupBy, sideRef(i+1, jf.g.scalarCol()))
	}
}

func joinEngines() []*Engine { return []*Engine{New(Config{Workers: -1}), parallelEngine()} }

func TestJoinedGroupsMetamorphic(t *testing.T) {
	for seed := range testutil.ScaleFlag("seeds", 10, 40**seeds) {
		jf := newJoinFixture(t, uint64(seed)+5000)
		jf.leaf.Aggregate = true
		for range jf.g.r.IntN(4) {
			jf.leaf.GroupBy = append(jf.leaf.GroupBy, jf.shift(jf.g.key()))
		}
		jf.groupByBuildRow()
		for range jf.g.r.IntN(4) {
			a := jf.g.aggregation()
			for i := range a.Args {
				a.Args[i] = jf.shift(a.Args[i])
			}
			if a.Filter != nil {
				a.Filter = jf.shift(a.Filter)
			}
			jf.leaf.Aggs = append(jf.leaf.Aggs, a)
		}
		want, err := naiveAggregate(jf.leafWithoutJoins(), jf.rows)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range joinEngines() {
			compareTexts(t, fmt.Sprintf("seed %d %s", seed, jf.text()), merged(t, e, jf.leaf, jf.segs), want)
		}
	}
}

func TestJoinedRowsMetamorphic(t *testing.T) {
	for seed := range testutil.ScaleFlag("seeds", 10, 30**seeds) {
		jf := newJoinFixture(t, uint64(seed)+6000)
		for range 1 + jf.g.r.IntN(5) {
			jf.leaf.Output = append(jf.leaf.Output, jf.shift(jf.g.key()))
		}
		rows, err := naiveRows(jf.leafWithoutJoins(), jf.rows)
		if err != nil {
			t.Fatal(err)
		}
		want := texts(naiveOutput(t, jf.leaf.Output, rows))
		slices.Sort(want)
		for _, e := range joinEngines() {
			batches, _, err := runLeaf(t, e, jf.leaf, jf.segs, Options{})
			if err != nil {
				t.Fatal(err)
			}
			got := texts(batchRowsOf(batches))
			slices.Sort(got)
			compareTexts(t, fmt.Sprintf("seed %d %s", seed, jf.text()), got, want)
		}
		checkLimit(t, jf.leaf, jf.segs, want)
	}
}

func TestJoinedTopNMetamorphic(t *testing.T) {
	for seed := range testutil.ScaleFlag("seeds", 10, 30**seeds) {
		jf := newJoinFixture(t, uint64(seed)+7000)
		jf.leaf.Limit = int64(jf.g.r.IntN(50))
		for range 1 + jf.g.r.IntN(3) {
			k := plan.SortKey{Expr: jf.shift(jf.g.key()), Desc: jf.g.chance(0.5), NullsFirst: jf.g.chance(0.5)}
			jf.leaf.OrderBy = append(jf.leaf.OrderBy, k)
			jf.leaf.Output = append(jf.leaf.Output, k.Expr)
		}
		rows, err := naiveRows(jf.leafWithoutJoins(), jf.rows)
		if err != nil {
			t.Fatal(err)
		}
		out := naiveOutput(t, jf.leaf.Output, rows)
		slices.SortStableFunc(out, func(a, b []column.Value) int { return naiveOrder(jf.leaf.OrderBy, a, b) })
		want := texts(out[:min(len(out), int(jf.leaf.Limit))])
		for _, e := range joinEngines() {
			batches, _, err := runLeaf(t, e, jf.leaf, jf.segs, Options{})
			if err != nil {
				t.Fatal(err)
			}
			compareTexts(t, fmt.Sprintf("seed %d %s", seed, jf.text()), texts(batchRowsOf(batches)), want)
		}
	}
}

// One probe row may have more matches than fit in a chunk.
func TestJoinWithManyMatches(t *testing.T) {
	const partners = 10_000
	side := &column.Batch{N: partners, Cols: []*column.Vector{column.New(schema.Int32, partners), column.New(schema.Int64, partners)}}
	for i := range partners {
		side.Cols[0].Append(column.IntValue(schema.Int32, 3))
		side.Cols[1].Append(column.IntValue(schema.Int64, int64(i)))
	}
	x := &plan.ColRef{Index: 2, Name: "x", Typ: schema.Int64}
	leaf := &plan.Leaf{Cols: append(slices.Clone(twoCols), plan.LeafCol{Name: "x", Type: schema.Int64, Join: 1, BuildCol: 1}), Aggregate: true, Limit: -1,
		Joins: []plan.LeafJoin{{Keys: []plan.Expr{refA}, BuildKeys: []int{0}, Table: join.Build(side, []int{0})}},
		Aggs:  []plan.AggCall{aggOf(t, "count"), aggOf(t, "max", x), aggOf(t, "sum", x)}}
	segs := []segment.Segment{twoColSegment(true)}
	compareTexts(t, "all", merged(t, New(Config{}), leaf, segs), []string{"20000 | 9999 | 99990000"})
	leaf.Joins[0].Residual = call(compareFunc(">=", schema.Int64), x, konst(column.IntValue(schema.Int64, 9_990)))
	compareTexts(t, "some", merged(t, New(Config{}), leaf, segs), []string{"20 | 9999 | 199890"})
}
