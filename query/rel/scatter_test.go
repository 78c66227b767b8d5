package rel

import (
	"testing"

	"github.com/alluviumdb/alluvium/query/plan"
)

// Two subqueries can read one scatter. The second must not take its failure for an empty result.
func TestScatterKeepsItsError(t *testing.T) {
	ctx := testContext()
	input, err := bind(ctx, "select 1 / (i - 1) from generate_series(1, 2) i")
	if err != nil {
		t.Fatal(err)
	}
	b := &builder{q: &query{queryRuntime: newQueryRuntime(ctx, nil)}}
	sc := &scatter{rt: b.Runtime(), node: &plan.Scatter{Input: input}}
	if sc.input, err = b.Build(input); err != nil {
		t.Fatal(err)
	}
	s, port := senders{scatters: []*scatter{sc}}, &plan.Redistribute{Input: sc.node}
	for reader := range 2 {
		resolved, err := s.resolveScatter(port)
		if _, raises := resolved.(*plan.Values); err != nil || !raises || sc.run() == nil {
			t.Errorf("reader %d: got %T and %v, want a row that raises the error", reader, resolved, err)
		}
	}
}
