package fragcodec

import (
	"bytes"
	"errors"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/planprint"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
)

// stagesOf returns the fragments of the stages of a plan, as a broker would send them.
func stagesOf(root plan.Node) (out []*plan.Fragment) {
	id := 0
	var add func(n plan.Node, by *plan.Redistribute)
	add = func(n plan.Node, by *plan.Redistribute) {
		id++
		f := &plan.Fragment{Stage: &plan.Stage{ID: "stage " + strconv.Itoa(id), Root: n}}
		if by != nil {
			send := &plan.Send{
				Port:       by.Port,
				Keys:       by.Keys,
				SampleKeys: by.SampleKeys,
				Compared:   []int{0},
				Servers:    2,
				To:         []plan.Receiver{{Instance: "server", Stage: "stage 1"}, {Instance: "other", Stage: "stage 2"}},
			}
			if by.IsBroadcast() {
				send.Filters = make([]*plan.RangeFilter, 2)
			} else if len(by.Keys) > 0 {
				send.Split = &plan.Split{Bounds: []int64{-5, 1 << 40}, Owners: []int{1, 0, 1}}
			}
			f.Sends = []*plan.Send{send}
		}
		out = append(out, f)
		for _, p := range plan.Ports(n) {
			f.Stage.Senders = append(f.Stage.Senders, 2)
			switch in := p.Input.(type) {
			case *plan.Scatter:
				add(&plan.EncodedRows{Data: []byte("rows"), Out: p.Out}, p)
			case *plan.Leaf:
				out = append(out, &plan.Fragment{
					Leaf:     in,
					Segments: []string{"s"},
					Sends:    []*plan.Send{{Port: p.Port, Keys: p.Keys, To: []plan.Receiver{{Instance: "server", Stage: "stage 1"}}}},
				})
			default:
				add(p.Source(), p)
			}
		}
	}
	plantest.EachNode(root, func(n plan.Node) {
		if g, ok := n.(*plan.Gather); ok {
			add(g.Input, nil)
		}
	})
	return out
}

var exchangedSQL = []string{
	"select (select (select l_tax from lineitem where l_orderkey = o_orderkey and l_suppkey between c_nationkey and o_custkey) from orders where o_custkey = c_custkey) from customer",
	"select o_orderkey, sum(l_quantity) from orders join lineitem on l_orderkey = o_orderkey group by o_orderkey having sum(l_quantity) > 300 order by 2 desc limit 10",
	"select l_partkey, l_suppkey, count(*), avg(l_discount) from lineitem group by 1, 2",
	"select o_orderpriority, count(distinct l_suppkey) from orders left join lineitem on l_orderkey = o_orderkey and l_shipdate > o_orderdate where o_totalprice > 5 group by 1",
	"select distinct c_name, p_name from customer join orders on c_custkey = o_custkey join lineitem on o_orderkey = l_orderkey join part on p_partkey = l_partkey",
	"select a.k, b.n from (select l_suppkey k, count(*) n from lineitem group by 1) a full join (select ps_suppkey k, count(*) n from partsupp group by 1) b on a.k = b.k",
	"select count(*) from orders where exists (select 1 from lineitem where l_orderkey = o_orderkey and l_commitdate < l_receiptdate)",
	"select * from (select o_custkey, rank() over (partition by o_custkey order by o_totalprice desc) r from orders) s where r <= 2",
	windowSQL,
	"select l_returnflag, count(distinct l_comment), avg(l_tax) from lineitem group by rollup (1)",
	"select o_orderkey from orders except select l_orderkey from lineitem",
	"select distinct on (o_custkey) o_custkey, o_comment from orders order by 1, 2",
	"select count(*) from orders where o_custkey not in (select c_custkey from customer)",
	"select count(*) from orders join (values (1, 5)) v (lo, hi) on o_custkey between lo and hi",
	"select o_comment from orders order by o_totalprice desc, 1",
	"select max(w) from orders, unnest(string_to_array(o_comment, ' ')) with ordinality u (w, i) where i > 1 and i < o_custkey",
	"select count(*) from orders where o_custkey > all (select c_custkey from customer limit 5) and random() * o_custkey between 1 and 5",
	"select max((select sum(e) from unnest(array[o_custkey, 1], array[2]) u (e, f))) from orders, json_to_record(o_comment::json) r (w int)",
	"select max(x) from (select generate_series(1, count(*)) x from orders group by o_custkey) s",
	"select time_bucket_gapfill('1 day', o_orderdate) d, o_custkey, count(*) from orders where o_orderdate > '1995-01-01' group by 1, 2",
	"select median(o_totalprice), count(distinct o_custkey), count(distinct o_comment) from orders",
}

const windowSQL = `select lag(o_totalprice, 2, 0) over w, count(*) filter (where o_totalprice > 5) over (w range interval '2 days' preceding exclude ties)
	from orders window w as (partition by o_custkey order by o_orderdate)`

func TestWindowStageIsValidated(t *testing.T) {
	f := func(what string, change func(*plan.Window)) {
		t.Helper()
		stage := stagesOf(plantest.Distributed(t, windowSQL, true))[0]
		plantest.EachNode(stage.Stage.Root, func(n plan.Node) {
			if w, ok := n.(*plan.Window); ok {
				change(w)
			}
		})
		raw, err := Encode(stage)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := Decode(raw); !errors.Is(err, ErrFragment) {
			t.Errorf("%s: got %v, want %v", what, err, ErrFragment)
		}
	}
	f("unknown function", func(w *plan.Window) { w.Calls[0].Func = "unknown" })
	f("missing argument", func(w *plan.Window) { w.Calls[0].Args = nil })
	f("missing offset", func(w *plan.Window) { w.Calls[1].Frame.Start.Offset = nil })
	f("top-N of a missing call", func(w *plan.Window) { w.Top = &plan.WindowTop{Call: 2} })
}

func TestStagesRoundTrip(t *testing.T) {
	for _, text := range exchangedSQL {
		stages := stagesOf(plantest.Distributed(t, text, true))
		if len(stages) < 2 {
			t.Errorf("%s: nothing is exchanged:\n%s",
				text, strings.Join(planprint.Explain(plantest.Distributed(t, text, true), planprint.ExplainOptions{}), "\n"))
		}
		for _, f := range stages {
			raw, err := Encode(f)
			if err != nil {
				t.Fatalf("%s: %v", text, err)
			}
			back, err := Decode(raw)
			if err != nil {
				t.Fatalf("%s: %v", text, err)
			}
			again, err := Encode(back)
			if err != nil || !bytes.Equal(raw, again) {
				t.Errorf("%s: the encoding does not round-trip: %v", text, err)
			}
			if f.Stage == nil {
				continue
			}
			types := func(cols []plan.OutCol) string {
				bare := make([]plan.OutCol, len(cols))
				for i, c := range cols {
					bare[i].Type = c.Type
				}
				return plantest.ColumnsText(bare)
			}
			if got, want := types(back.Stage.Root.Columns()), types(f.Stage.Root.Columns()); got != want {
				t.Errorf("%s: columns %s, want %s", text, got, want)
			}
			for n := range raw {
				// Decoding any truncated fragment must return an error and not panic.
				if _, err := Decode(raw[:n]); err == nil {
					t.Fatalf("%s: a fragment truncated to %d of %d bytes was accepted", text, n, len(raw))
				}
			}
		}
	}
}

// sideFragments returns two fragments for one join: the first receives the build side from other
// servers, and the second sends it.
func sideFragments(t *testing.T) []*plan.Fragment {
	t.Helper()
	c, s := plantest.TPCH()
	q, err := plantest.PrepareSQL(t,
		"select sum(l_quantity) from orders join lineitem on l_orderkey = o_orderkey where o_totalprice > 5",
		plan.Options{Catalog: c, Statistics: s})
	if err != nil {
		t.Fatal(err)
	}
	leaf := q.Root.(*plan.MergeAgg).Input.(*plan.Leaf)
	from := leaf.Joins[0].Build.(*plan.Leaf)
	to := []plan.Receiver{{Instance: "server", Stage: "q.0"}, {Instance: "other", Stage: "q.1"}}
	return []*plan.Fragment{
		{Leaf: leaf, Segments: []string{"s"}, Inputs: &plan.Inputs{ID: "q.0", BuildSides: []plan.Input{{Senders: 2, Types: []schema.Type{from.Out[0].Type}}}}},
		{
			Leaf:     from,
			Segments: []string{"s"},
			Sends: []*plan.Send{{To: to, Filters: []*plan.RangeFilter{
				nil, {In: []plan.Interval{{Min: -5, Max: 7}, {Min: 9, Max: 1 << 40}}},
			}}},
		},
	}
}

func TestInputsAreWritten(t *testing.T) {
	for _, f := range sideFragments(t) {
		raw, err := Encode(f)
		if err != nil {
			t.Fatal(err)
		}
		got, err := Decode(raw)
		if err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(got.Inputs, f.Inputs) || f.Sends != nil && !reflect.DeepEqual(got.Sends[0].Filters, f.Sends[0].Filters) {
			t.Errorf("got %+v %+v, want %+v %+v", got.Inputs, got.Sends, f.Inputs, f.Sends)
		}
	}
}

func TestInputsAreChecked(t *testing.T) {
	f := func(what string, change func(gets, gives *plan.Fragment)) {
		t.Helper()
		list := sideFragments(t)
		change(list[0], list[1])
		for _, f := range list {
			raw, err := Encode(f)
			if err != nil {
				t.Fatal(err)
			}
			if _, err = Decode(raw); err != nil {
				return
			}
		}
		t.Errorf("%s: it was read", what)
	}
	f("no such join", func(gets, _ *plan.Fragment) { gets.Inputs.BuildSides[0].Join = 1 })
	f("the key is missing", func(gets, _ *plan.Fragment) { gets.Inputs.BuildSides[0].Types = nil })
	f("too few receivers", func(_, gives *plan.Fragment) { gives.Sends[0].To = gives.Sends[0].To[:1] })
	f("no such column", func(_, gives *plan.Fragment) { gives.Sends[0].Filters[1].Col = 1 })
	f("ranges in disorder", func(_, gives *plan.Fragment) {
		gives.Sends[0].Filters[1].In = []plan.Interval{{Min: 5, Max: 9}, {Min: 9, Max: 10}}
	})
}
