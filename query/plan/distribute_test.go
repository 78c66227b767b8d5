package plan

import (
	"bytes"
	"strconv"
	"strings"
	"testing"
)

// stagesOf returns the fragments of the stages of a plan, as a broker would send them.
func stagesOf(root Node) (out []*Fragment) {
	id := 0
	var add func(n Node, by *Redistribute)
	add = func(n Node, by *Redistribute) {
		id++
		f := &Fragment{Stage: &Stage{ID: "stage " + strconv.Itoa(id), Root: n}}
		if by != nil {
			f.Send = &Send{Port: by.Port, Keys: by.Keys, To: []Receiver{{Instance: "server", Stage: "stage 1"}, {Instance: "other", Stage: "stage 2"}}}
			f.Send.Split = &Split{Bounds: []int64{-5, 1 << 40}, Owners: []int{1, 0, 1}}
		}
		out = append(out, f)
		for _, p := range Ports(n) {
			f.Stage.Senders = append(f.Stage.Senders, 2)
			if l, ok := p.Input.(*Leaf); ok {
				out = append(out, &Fragment{Leaf: l, Segments: []string{"s"}, Send: &Send{Port: p.Port, Keys: p.Keys, To: []Receiver{{Instance: "server", Stage: "stage 1"}}}})
			} else {
				add(p.Input, p)
			}
		}
	}
	eachNode(root, func(n Node) {
		if g, ok := n.(*Gather); ok {
			add(g.Input, nil)
		}
	})
	return out
}

var exchangedSQL = []string{
	"select o_orderkey, sum(l_quantity) from orders join lineitem on l_orderkey = o_orderkey group by o_orderkey having sum(l_quantity) > 300 order by 2 desc limit 10",
	"select l_partkey, l_suppkey, count(*), avg(l_discount) from lineitem group by 1, 2",
	"select o_orderpriority, count(distinct l_suppkey) from orders left join lineitem on l_orderkey = o_orderkey and l_shipdate > o_orderdate where o_totalprice > 5 group by 1",
	"select distinct c_name, p_name from customer join orders on c_custkey = o_custkey join lineitem on o_orderkey = l_orderkey join part on p_partkey = l_partkey",
	"select a.k, b.n from (select l_suppkey k, count(*) n from lineitem group by 1) a full join (select ps_suppkey k, count(*) n from partsupp group by 1) b on a.k = b.k",
	"select count(*) from orders where exists (select 1 from lineitem where l_orderkey = o_orderkey and l_commitdate < l_receiptdate)",
}

// distributed returns the plan of a statement for servers that exchange rows.
func distributed(t *testing.T, text string, always bool) Node {
	t.Helper()
	c, s := TPCH()
	q, err := prepareSQL(t, text, Options{Catalog: c, Statistics: s})
	if err != nil {
		t.Fatal(err)
	}
	before := strings.Join(Explain(q.Root, ExplainOptions{}), "\n")
	out := Distribute(q.Root, ExchangeOptions{Statistics: s, Always: always})
	if after := strings.Join(Explain(q.Root, ExplainOptions{}), "\n"); after != before {
		t.Errorf("%s: the plan was\n%s\nand is\n%s", text, before, after)
	}
	if columnsText(out.Columns()) != columnsText(q.Root.Columns()) {
		t.Errorf("%s: columns %v, want %v", text, columnsText(out.Columns()), columnsText(q.Root.Columns()))
	}
	return out
}

func TestStagesRoundTrip(t *testing.T) {
	for _, text := range exchangedSQL {
		stages := stagesOf(distributed(t, text, true))
		if len(stages) < 2 {
			t.Errorf("%s: nothing is exchanged:\n%s", text, strings.Join(Explain(distributed(t, text, true), ExplainOptions{}), "\n"))
		}
		for _, f := range stages {
			raw, err := EncodeFragment(f)
			if err != nil {
				t.Fatalf("%s: %v", text, err)
			}
			back, err := DecodeFragment(raw)
			if err != nil {
				t.Fatalf("%s: %v", text, err)
			}
			again, err := EncodeFragment(back)
			if err != nil || !bytes.Equal(raw, again) {
				t.Errorf("%s: written otherwise after reading: %v", text, err)
			}
			if f.Stage == nil {
				continue
			}
			types := func(cols []OutCol) string {
				bare := make([]OutCol, len(cols))
				for i, c := range cols {
					bare[i].Type = c.Type
				}
				return columnsText(bare)
			}
			if got, want := types(back.Stage.Root.Columns()), types(f.Stage.Root.Columns()); got != want {
				t.Errorf("%s: columns %s, want %s", text, got, want)
			}
			for n := range raw { // must fail, not panic
				if _, err := DecodeFragment(raw[:n]); err == nil {
					t.Fatalf("%s: %d of %d bytes are a fragment", text, n, len(raw))
				}
			}
			old := *f
			if old.Version = exchangeFragment - 1; ServersExchange(old.Version) {
				t.Error("an older release exchanges")
			}
			if _, err := EncodeFragment(&old); err == nil {
				t.Errorf("%s: a stage for an older release", text)
			}
		}
	}
}

// An exchange is added only for large inputs that are not already partitioned suitably.
func TestDistributeByCost(t *testing.T) {
	f := func(text string, gathers, exchanges int) {
		t.Helper()
		root := distributed(t, text, false)
		g, r := 0, 0
		eachNode(root, func(n Node) {
			switch n.(type) {
			case *Gather:
				g++
			case *Redistribute:
				r++
			}
		})
		if g != gathers || r != exchanges {
			t.Errorf("%s: %d gathers of %d exchanges, want %d of %d:\n%s", text, g, r, gathers, exchanges, strings.Join(Explain(root, ExplainOptions{}), "\n"))
		}
	}
	f("select n_name, count(*) from nation group by 1", 0, 0)
	f("select l_returnflag, count(*) from lineitem group by 1", 0, 0)
	f("select l_orderkey, sum(l_quantity) from lineitem group by 1 having sum(l_quantity) > 300", 1, 1)
	f("select a.k, a.n, b.n from (select l_orderkey k, count(*) n from lineitem group by 1) a full join (select l_orderkey k, sum(l_tax) n from lineitem group by 1) b on a.k = b.k", 1, 2)
	f("select c_name from customer where c_custkey = 5", 0, 0)
}
