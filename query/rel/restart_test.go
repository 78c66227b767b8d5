package rel

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/resource"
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
