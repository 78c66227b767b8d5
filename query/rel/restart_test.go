package rel

import (
	"fmt"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// CTEs and subqueries keep their results when their operators are closed. The next plan needs that memory.
func TestRestartReleasesCachedResults(t *testing.T) {
	for _, text := range []string{
		"with c as materialized (select generate_series(1, 50000) i) select sum(i) from c",
		"select max(id) from a where id = 1 or id in (select generate_series(1, 50000))",
		"select max((select count(*) from b where b.id < a.id + a.grp)) from a",
	} {
		ctx := testContext()
		ctx.Memory = resource.NewAccount(1 << 30)
		first, err := bind(ctx, text)
		if err != nil {
			t.Fatal(err)
		}
		var next plan.Node = &plan.Values{}
		result, err := Run(ctx, first, Env{Replan: func(cause error) (n plan.Node, _ error) {
			n, next = next, nil
			return n, cause
		}})
		if err != nil {
			t.Fatal(err)
		}
		if b, err := result.Next(); b != nil || err != nil {
			t.Errorf("%s: got %v and %v, want the empty result of the second plan", text, b, err)
		}
		if held := result.(*rows).q.Mem.Used(); held != 0 {
			t.Errorf("%s: the first plan still holds %d bytes", text, held)
		}
		result.Close()
	}
}

// failingOperator runs out of memory, with an error in Open or with an abort in Next.
type failingOperator struct{ failsInOpen, isOpen bool }

var errNoMemory = sqlerr.New(sqlerr.OutOfMemory, "out of memory")

func (o *failingOperator) Open() error {
	if o.isOpen = true; o.failsInOpen {
		return errNoMemory
	}
	return nil
}

func (o *failingOperator) Close() { o.isOpen = false }

func (o *failingOperator) Next() (*column.Batch, error) {
	sqlerr.Abort(errNoMemory)
	return nil, nil
}

// A restart closes the operator tree, but these inputs are not part of it. They must not keep their memory and goroutines.
func TestFailedInputsAreClosed(t *testing.T) {
	q := &query{queryRuntime: newQueryRuntime(testContext(), nil)}
	for name, read := range map[string]func(operator) error{
		"scatter": func(in operator) error {
			return (&scatter{rt: q.queryRuntime, node: &plan.Scatter{Input: &plan.Values{}}, input: in}).run()
		},
		"CTE":     func(in operator) error { return (&cteState{q: q}).read(in, nil) },
		"subplan": func(in operator) error { return (&subplan{q: q, op: in}).run(nil, 0, nil) },
	} {
		for _, failsInOpen := range []bool{false, true} {
			in := &failingOperator{failsInOpen: failsInOpen}
			if err := resource.Abortable(func() error { return read(in) }); err == nil || in.isOpen {
				t.Errorf("%s: got error %v, and left its input as %+v", name, err, *in)
			}
		}
	}
}

// failingLeaves runs out of memory in its first requests.
type failingLeaves struct {
	testLeaves
	failures int
}

func (l *failingLeaves) RunLeaf(ctx *fn.Context, leaf *plan.Leaf, emit func(*column.Batch) error) error {
	if l.failures--; l.failures >= 0 {
		return errNoMemory
	}
	return l.testLeaves.RunLeaf(ctx, leaf, emit)
}

func (l *failingLeaves) RunGroups(ctx *fn.Context, leaf *plan.Leaf, _ *plan.GroupPushdown, emit func(*column.Batch, bool) error) error {
	return l.RunLeaf(ctx, leaf, func(b *column.Batch) error { return emit(b, false) })
}

// The second input of the UNION ALL and its fallback both fail. The fallback of the aggregation above them can only
// help if that aggregation holds the memory.
func TestOuterFallbackRunsIfItHoldsTheMemory(t *testing.T) {
	spill, err := resource.OpenSpill(vfs.NewMem(), "spill", 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	for rows, want := range map[int]string{10: sqlerr.OutOfMemory, 100_000: "400"} {
		ctx := testContext()
		ctx.Memory = resource.NewAccount(64 << 20)
		text := fmt.Sprintf(`select count(x) from (select k, string_agg(s, '') x from (
			select i %% 400 k, lpad(i::text, 340) s from generate_series(1, %d) i
			union all select k, count(distinct v)::text from events group by k) u group by k) g`, rows)
		if got := result(ctx, text, Env{Leaves: &failingLeaves{failures: 2}, Spill: spill}); !strings.HasPrefix(got, want) {
			t.Errorf("%d rows: got %s, want %s", rows, got, want)
		}
	}
}
