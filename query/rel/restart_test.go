package rel

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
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
