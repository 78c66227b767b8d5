package exchange

import (
	"errors"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// TestBuildSideBroadcast broadcasts the build side of a hash join to two receivers. One of them
// must get only the rows whose keys are in its ranges.
func TestBuildSideBroadcast(t *testing.T) {
	var h Hub
	ctx := &fn.Context{Context: t.Context(), Memory: resource.NewAccount(0)}
	types := []schema.Type{schema.Int64}
	ready, done := make(chan struct{}, 2), make(chan error, 2)
	joins := [2][]plan.LeafJoin{{{BuildKeys: []int{0}}}, {{BuildKeys: []int{0}}}}
	ids := []string{"x", "y"}
	for i, id := range ids {
		go func() {
			f := &plan.Fragment{Inputs: &plan.Inputs{ID: id, BuildSides: []plan.Input{{Senders: 2, Types: types}}}}
			done <- h.ReceiveBuildSides(ctx, f, joins[i], nil, func(b *column.Batch) error {
				if b.N > 0 || len(b.Cols) > 0 {
					t.Error("it is ready with rows")
				}
				ready <- struct{}{}
				return nil
			})
		}()
	}
	<-ready
	<-ready
	for from := range int64(2) {
		send := &plan.Send{Filters: []*plan.RangeFilter{nil, {In: []plan.Interval{{Min: -5, Max: 2}, {Min: 900, Max: 1100}}}}}
		var to []Outlet
		for _, id := range ids {
			o, err := h.DialLocal(ctx, id, 0, "sender")
			if err != nil {
				t.Fatal(err)
			}
			to = append(to, o)
		}
		p, err := NewPartitioner(ctx, send, to)
		if err != nil {
			t.Fatal(err)
		}
		for k := range 10 {
			if err := p.Add(numbers(int(from)*1000+k*100, int(from)*1000+k*100+100)); err != nil {
				t.Fatal(err)
			}
		}
		if err := p.End(nil); err != nil {
			t.Fatal(err)
		}
	}
	for range ids {
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}
	if n := joins[0][0].Table.Distinct(); n != 2000 {
		t.Errorf("who wants all has %d rows", n)
	}
	some := slices.Clone(joins[1][0].Table.Rows().Cols[0].Int64s)
	slices.Sort(some)
	if len(some) != 204 || some[2] != 2 || some[3] != 900 || some[203] != 1100 {
		t.Errorf("who wants some has %d rows: %v", len(some), some)
	}
	if h.Running() > 0 {
		t.Errorf("%d receivers are left", h.Running())
	}
}

func TestInterruptedBuildSideFails(t *testing.T) {
	var h Hub
	ctx := &fn.Context{Context: t.Context(), Memory: resource.NewAccount(0)}
	f := &plan.Fragment{Inputs: &plan.Inputs{ID: "x", BuildSides: []plan.Input{{Senders: 1, Types: []schema.Type{schema.Int64}}}}}
	broken := errors.New("gone")
	err := h.ReceiveBuildSides(ctx, f, []plan.LeafJoin{{BuildKeys: []int{0}}}, nil, func(*column.Batch) error {
		to, err := h.DialLocal(ctx, "x", 0, "sender")
		if err == nil {
			err = to.Put(Rows{Batch: numbers(0, 10)})
		}
		to.End(broken)
		return err
	})
	if !errors.Is(err, broken) {
		t.Errorf("got %v", err)
	}
}
