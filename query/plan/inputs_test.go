package plan

import (
	"errors"
	"reflect"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// sideFragments returns the fragments that receive and send a build side.
func sideFragments(t *testing.T) []*Fragment {
	t.Helper()
	c, s := TPCH()
	q, err := prepareSQL(t, "select sum(l_quantity) from orders join lineitem on l_orderkey = o_orderkey where o_totalprice > 5", Options{Catalog: c, Statistics: s})
	if err != nil {
		t.Fatal(err)
	}
	leaf := q.Root.(*MergeAgg).Input.(*Leaf)
	from := leaf.Joins[0].Build.(*Leaf)
	to := []Receiver{{Instance: "server", Stage: "q.0"}, {Instance: "other", Stage: "q.1"}}
	return []*Fragment{
		{Leaf: leaf, Segments: []string{"s"}, Inputs: &Inputs{ID: "q.0", Sides: []Input{{Senders: 2, Types: []schema.Type{from.Out[0].Type}}}}},
		{Leaf: from, Segments: []string{"s"}, Send: &Send{To: to, Filters: []*RangeFilter{nil, {In: []Interval{{Min: -5, Max: 7}, {Min: 9, Max: 1 << 40}}}}}},
	}
}

func TestInputsAreWritten(t *testing.T) {
	for _, f := range sideFragments(t) {
		raw, err := EncodeFragment(f)
		if err != nil {
			t.Fatal(err)
		}
		got, err := DecodeFragment(raw)
		if err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(got.Inputs, f.Inputs) || f.Send != nil && !reflect.DeepEqual(got.Send.Filters, f.Send.Filters) {
			t.Errorf("got %+v %+v, want %+v %+v", got.Inputs, got.Send, f.Inputs, f.Send)
		}
		f.Version = sidesFragment - 1
		if _, err := EncodeFragment(f); !errors.Is(err, ErrFragment) {
			t.Errorf("written for a release that knows nothing of it: %v", err)
		}
	}
}

func TestInputsAreChecked(t *testing.T) {
	f := func(what string, change func(gets, gives *Fragment)) {
		t.Helper()
		list := sideFragments(t)
		change(list[0], list[1])
		for _, f := range list {
			raw, err := EncodeFragment(f)
			if err != nil {
				t.Fatal(err)
			}
			if _, err = DecodeFragment(raw); err != nil {
				return
			}
		}
		t.Errorf("%s: it was read", what)
	}
	f("no such join", func(gets, _ *Fragment) { gets.Inputs.Sides[0].Join = 1 })
	f("the key is missing", func(gets, _ *Fragment) { gets.Inputs.Sides[0].Types = nil })
	f("too few receivers", func(_, gives *Fragment) { gives.Send.To = gives.Send.To[:1] })
	f("no such column", func(_, gives *Fragment) { gives.Send.Filters[1].Col = 1 })
	f("ranges in disorder", func(_, gives *Fragment) { gives.Send.Filters[1].In = []Interval{{Min: 5, Max: 9}, {Min: 9, Max: 10}} })
}

// TestSplitByRanges checks the filters of the two leaves.
func TestSplitByRanges(t *testing.T) {
	c, s := TPCH()
	q, err := prepareSQL(t, "select l_orderkey, sum(l_quantity) from lineitem where l_tax > 0 group by l_orderkey", Options{Catalog: c, Statistics: s})
	if err != nil {
		t.Fatal(err)
	}
	leaf := q.Root.(*MergeAgg).Input.(*Leaf)
	own, common, err := leaf.SplitByRanges(leaf.GroupColumn(0), []Interval{{Min: 5, Max: 5}, {Min: 10, Max: 20}})
	if err != nil {
		t.Fatal(err)
	}
	const tax = "((l_tax)::numeric > 0) AND "
	if got, want := ExprString(own.Filter), "("+tax+"(l_orderkey <> 5) AND ((l_orderkey < 10) OR (l_orderkey > 20)))"; got != want {
		t.Errorf("the first reads where %s, want %s", got, want)
	}
	if got, want := ExprString(common.Filter), "("+tax+"((l_orderkey = 5) OR ((l_orderkey >= 10) AND (l_orderkey <= 20))))"; got != want {
		t.Errorf("the other reads where %s, want %s", got, want)
	}
}

// TestGroupColumn traces a group key to a table column, including through an equi-join.
func TestGroupColumn(t *testing.T) {
	c, s := TPCH()
	f := func(text, want string) {
		t.Helper()
		q, err := prepareSQL(t, text, Options{Catalog: c, Statistics: s})
		if err != nil {
			t.Fatal(err)
		}
		leaf := q.Root.(*MergeAgg).Input.(*Leaf)
		got := ""
		if i := leaf.GroupColumn(0); i >= 0 {
			got = leaf.Cols[i].Name
		}
		if got != want {
			t.Errorf("%s: groups go by %q, want %q", text, got, want)
		}
	}
	f("select l_orderkey, count(*) from lineitem group by 1", "l_orderkey")
	f("select l_orderkey + 1, count(*) from lineitem group by 1", "")
	f("select o_orderkey, count(*) from lineitem join orders on l_orderkey = o_orderkey group by 1", "l_orderkey")
	f("select o_custkey, count(*) from lineitem join orders on l_orderkey = o_orderkey group by 1", "")
	f("select o_orderkey, count(*) from lineitem left join orders on l_orderkey = o_orderkey group by 1", "")
}
