package exec

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/internal/testseg"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// policyTable has the columns shown and who. A value of who is in visible rows if it starts with "own", and
// otherwise in hidden rows.
type policyTable struct {
	segs []segment.Segment
	own  []string // the values of the visible rows
}

var (
	shownRef = &plan.ColRef{Index: 0, Typ: schema.Bool}
	whoRef   = &plan.ColRef{Index: 1, Typ: schema.Text}
)

func newPolicyTable(rng *rand.Rand) *policyTable {
	table := &policyTable{}
	for s := range 3 {
		rows, values, share := 1+rng.IntN(20_000), 1+rng.IntN(1<<rng.IntN(14)), rng.Float64()
		shown, who := column.New(schema.Bool, rows), column.New(schema.Text, rows)
		for range rows {
			visible, value := rng.Float64() < share, fmt.Sprint("secret ", rng.IntN(values))
			if visible {
				value = fmt.Sprint("own ", rng.IntN(values))
			}
			shown.Append(column.BoolValue(visible))
			if rng.IntN(20) == 0 {
				who.AppendNull()
				continue
			}
			if who.Append(column.BytesValue(schema.Text, []byte(value))); visible {
				table.own = append(table.own, value)
			}
		}
		table.segs = append(table.segs, testseg.New(fmt.Sprint("s", s), rows,
			testseg.Col{ID: 1, Vec: shown}, testseg.Col{ID: 2, Vec: who, Dict: rng.IntN(3) > 0}))
	}
	return table
}

// guardedLeaf returns the leaf that the planner makes for a user's predicate under the policy shown.
func guardedLeaf(cond plan.Expr) *plan.Leaf {
	return &plan.Leaf{
		Table: &schema.Table{Name: "t"}, HasPolicy: true, Limit: -1, Output: []plan.Expr{whoRef},
		Cols:   []plan.LeafCol{{ID: 1, Type: schema.Bool, Protected: true}, {ID: 2, Type: schema.Text, Protected: true}},
		Filter: &plan.And{Args: []plan.Expr{plan.Guarded([]plan.Expr{cond}), shownRef}},
	}
}

// No expression of the user receives a hidden value, even as a row that it is not asked to evaluate.
func TestGuardedExpressionsSeeOnlyVisibleValues(t *testing.T) {
	endsInOne := &plan.Call{Args: []plan.Expr{whoRef}, Typ: schema.Bool, Fn: &fn.Func{
		Name: "ends_in_one", Args: []schema.Type{schema.Text}, Ret: schema.Bool, NullCall: true,
		Eval: func(_ *fn.Context, args []*column.Vector, n int, _ column.Bitmap, out *column.Vector) error {
			out.Reset(schema.Bool)
			for i := range n {
				value := string(args[0].Value(i).B)
				if strings.HasPrefix(value, "secret") {
					t.Errorf("the expression received %q", value)
					return fmt.Errorf("hidden value")
				}
				out.Append(column.BoolValue(strings.HasSuffix(value, "1")))
			}
			return nil
		},
	}}
	for seed := range uint64(20) {
		table := newPolicyTable(rand.New(rand.NewPCG(seed, 0)))
		want := len(slices.DeleteFunc(table.own, func(v string) bool { return !strings.HasSuffix(v, "1") }))
		leaf := guardedLeaf(endsInOne)
		leaf.Output = append(leaf.Output, endsInOne)
		if _, st, err := runLeaf(t, joinEngines()[0], leaf, table.segs, Options{}); err != nil || st.DocsScanned != int64(want) {
			t.Fatalf("seed %d: %d rows, want %d: %v", seed, st.DocsScanned, want, err)
		}
	}
}

// A query does the same work whether its constant matches hidden values, or lies between or beyond them.
func TestGuardedWorkIsIndependentOfHiddenValues(t *testing.T) {
	for seed := range uint64(10) {
		table := newPolicyTable(rand.New(rand.NewPCG(seed, 1)))
		for _, op := range []string{"=", "<>", "<", ">=", "~~", "starts_with"} {
			var work []string
			for _, guess := range []string{"p", "secret", "secret 0", "secret 1%", "t"} {
				args := []plan.Expr{whoRef, &plan.Const{Value: column.BytesValue(schema.Text, []byte(guess))}}
				f, err := plan.ResolveExact(op, plan.ExprTypes(args), fn.Postgres)
				if err != nil {
					t.Fatal(err)
				}
				_, st, err := runLeaf(t, joinEngines()[0], guardedLeaf(&plan.Call{Fn: f, Args: args, Typ: schema.Bool}), table.segs, Options{})
				work = append(work, fmt.Sprint(st.SegmentsPruned, st.EntriesScannedInFilter, st.DocsScanned, err))
			}
			if len(slices.Compact(slices.Clone(work))) > 1 {
				t.Errorf("seed %d, operator %s: the work differs between guesses: %q", seed, op, work)
			}
		}
	}
}

// The order of the groups does not depend on the position of a hidden value in the dictionary.
func TestGroupOrderIsIndependentOfHiddenValues(t *testing.T) {
	e := New(Config{Workers: 1})
	e.partitionThreshold = 100
	order := func(hidden string) (groups []string) {
		const rows = 50_000
		shown, who, id := column.New(schema.Bool, rows), column.New(schema.Text, rows), column.New(schema.Int64, rows)
		for i := range rows {
			value := fmt.Sprint("own ", i%1000)
			if i == 0 {
				value = hidden
			}
			shown.Append(column.BoolValue(i > 0))
			who.Append(column.BytesValue(schema.Text, []byte(value)))
			id.Append(column.IntValue(schema.Int64, int64(i)*7919%50_021<<32))
		}
		seg := testseg.New("s", rows, testseg.Col{ID: 1, Vec: shown}, testseg.Col{ID: 2, Vec: who, Dict: true, Sorted: true},
			testseg.Col{ID: 3, Vec: id})
		leaf := guardedLeaf(shownRef)
		leaf.Cols = append(leaf.Cols, plan.LeafCol{ID: 3, Type: schema.Int64, Protected: true})
		leaf.Filter, leaf.Output, leaf.Aggregate = shownRef, nil, true
		leaf.GroupBy, leaf.Aggs = []plan.Expr{whoRef, &plan.ColRef{Index: 2, Typ: schema.Int64}}, []plan.AggCall{aggOf(t, "count")}
		all := plan.AllGroups()
		batches, _, err := runLeaf(t, e, leaf, []segment.Segment{seg}, Options{Pushdown: &all})
		if err != nil {
			t.Fatal(err)
		}
		for _, b := range batches {
			for i := range b.N {
				groups = append(groups, string(b.Cols[0].Value(i).B))
			}
		}
		return groups
	}
	if first, last := order("a secret"), order("the secret"); len(first) == 0 || !slices.Equal(first, last) {
		t.Errorf("the order of %d groups depends on the hidden value", len(first))
	}
}

// The results of index lookups are charged, by an amount that does not depend on what they have found.
func TestGuardedLookupsAreCharged(t *testing.T) {
	const rows = 80_000
	shown, who := column.New(schema.Bool, rows), column.New(schema.Text, rows)
	for i := range rows {
		shown.Append(column.BoolValue(i%2 == 0))
		who.Append(column.BytesValue(schema.Text, fmt.Append(nil, i%10)))
	}
	seg := testseg.New("s", rows, testseg.Col{ID: 1, Vec: shown}, testseg.Col{ID: 2, Vec: who, Dict: true, Inverted: true})
	equals, err := plan.ResolveExact("=", []schema.Type{schema.Text, schema.Text}, fn.Postgres)
	if err != nil {
		t.Fatal(err)
	}
	for _, guess := range []string{"1", "absent"} {
		cond := &plan.Call{Fn: equals, Args: []plan.Expr{whoRef, &plan.Const{Value: column.BytesValue(schema.Text, []byte(guess))}}, Typ: schema.Bool}
		for lookups, fits := range map[int]bool{100: true, 2000: false} {
			leaf := guardedLeaf(&plan.And{Args: slices.Repeat([]plan.Expr{cond}, lookups)})
			if _, _, err := runLeaf(t, joinEngines()[0], leaf, []segment.Segment{seg}, Options{MemoryLimit: 8 << 20}); (err == nil) != fits {
				t.Errorf("%d lookups of %q: %v", lookups, guess, err)
			}
		}
	}
}
