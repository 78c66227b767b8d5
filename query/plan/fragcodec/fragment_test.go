package fragcodec

import (
	"bytes"
	"errors"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/planprint"
	"github.com/alluviumdb/alluvium/query/plan/plantest"
	"github.com/alluviumdb/alluvium/query/plan/pruning"
)

// fragmentOf plans a statement and returns the fragment of its first leaf.
func fragmentOf(t testing.TB, text string) *plan.Fragment {
	t.Helper()
	q, err := plantest.PrepareSQL(t, text, plan.Options{})
	if err != nil {
		t.Fatal(err)
	}
	root, err := q.Bind(plantest.NewContext(), nil)
	if err != nil {
		t.Fatal(err)
	}
	var leaf *plan.Leaf
	plantest.EachNode(root, func(n plan.Node) {
		if l, ok := n.(*plan.Leaf); ok && leaf == nil {
			leaf = l
		}
	})
	return &plan.Fragment{
		Leaf: leaf, Segments: []string{"s1", "s2"}, NowMicros: 17, Zone: "Europe/Berlin", User: "u",
		Settings: map[string]string{"b": "2", "a": "1"}, Trace: true, MemoryLimit: 1 << 20, TimeoutMicros: 5,
		Snapshot: []plan.SnapshotMark{{Partition: 3, Seq: 99}}, Pushdown: pushdownOf(root),
	}
}

// pushdownOf returns the pushdown of the plan's MergeAgg, or nil.
func pushdownOf(root plan.Node) (w *plan.GroupPushdown) {
	plantest.EachNode(root, func(n plan.Node) {
		if m, ok := n.(*plan.MergeAgg); ok {
			w = &m.Pushdown
		}
	})
	return w
}

var fragmentSQL = []string{
	"select id, ts from events where country = 'de' and price > 3 order by ts desc limit 10",
	"select country, count(*), sum(price) filter (where ok), count(distinct product) from events where id in (1, 2, 3) group by country",
	"select case when qty > 3 then 'a' else product end, array[id, 5], tags[1], 'x' = any(tags) from events where not (data is null) or amount > 2.5",
	"select product, sum(qty) from events group by product having count(*) > 3 order by 2 desc, 1 limit 10 offset 5",
	"select date_trunc('day', ts), min(at), max(uid::text) from events where product like 'a%' and day > '2024-01-01' group by 1",
	"select id from (select id, rank() over (partition by country order by ts desc) n from events) x where n <= 3",
	"select id from events tablesample system (10) repeatable (7) where ok",
	"select a.country, sum(b.qty) from events a left join events b on a.id = b.id and b.price > a.price where a.ok group by 1",
}

// onServer returns a leaf as a server has it: without the plans of its build sides.
func onServer(l *plan.Leaf) *plan.Leaf {
	out := *l
	out.Joins = slices.Clone(l.Joins)
	for i := range out.Joins {
		out.Joins[i].Build = nil
	}
	return &out
}

func TestFragmentRoundTrip(t *testing.T) {
	for _, text := range fragmentSQL {
		f := fragmentOf(t, text)
		b, err := Encode(f)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		g, err := Decode(b)
		if err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		if g.Leaf.Table.ID != 1 || len(g.Segments) != 2 || g.NowMicros != 17 || g.Zone != "Europe/Berlin" || g.User != "u" ||
			g.Settings["a"] != "1" || !g.Trace || g.MemoryLimit != 1<<20 || g.TimeoutMicros != 5 || g.Snapshot[0].Seq != 99 {
			t.Errorf("%s: %+v", text, g)
		}
		if (f.Pushdown == nil) != (g.Pushdown == nil) {
			t.Errorf("%s: wanted %v, not %v", text, g.Pushdown, f.Pushdown)
		} else if f.Pushdown != nil {
			got := planprint.ExplainTree(&plan.MergeAgg{Input: g.Leaf, Pushdown: *g.Pushdown}, planprint.ExplainOptions{}).Details
			want := planprint.ExplainTree(&plan.MergeAgg{Input: f.Leaf, Pushdown: *f.Pushdown}, planprint.ExplainOptions{}).Details
			if len(got) != len(want) || got == nil && strings.Contains(text, "having") {
				t.Errorf("%s: got pushdown %q, want %q", text, got, want)
			}
		}
		if got, want := planprint.Explain(g.Leaf, planprint.ExplainOptions{}),
			planprint.Explain(onServer(f.Leaf), planprint.ExplainOptions{}); !equalLines(got, want) {
			t.Errorf("%s: decoded %q, want %q", text, got, want)
		}
		if len(g.Leaf.Joins) != len(f.Leaf.Joins) || strings.Contains(text, "join") && len(g.Leaf.Joins) == 0 {
			t.Errorf("%s: %d joins, not %d", text, len(g.Leaf.Joins), len(f.Leaf.Joins))
		}
		for n := range b {
			if _, err := Decode(b[:n]); !errors.Is(err, ErrFragment) {
				t.Fatalf("%s: %d of %d bytes: %v", text, n, len(b), err)
			}
		}
	}
}

// Functions are encoded by name, so a server's error can name the function that it does not
// support.
func TestUnknownFunctionIsNamed(t *testing.T) {
	b, err := Encode(fragmentOf(t, "select stddev_pop(sqrt(price)) from events"))
	if err != nil {
		t.Fatal(err)
	}
	for known, newer := range map[string]string{"stddev_pop": "stddev_new", "sqrt": "sqrx"} {
		if _, err := Decode([]byte(strings.ReplaceAll(string(b), known, newer))); !errors.Is(err, ErrFragment) || !strings.Contains(err.Error(), newer) {
			t.Errorf("%s: %v", newer, err)
		}
	}
}

func equalLines(a, b []string) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		if a[i] != b[i] {
			return false
		}
	}
	return true
}

func TestEncodeFragmentRejectsBrokerExpressions(t *testing.T) {
	leaf := &plan.Leaf{Table: &schema.Table{}, Limit: -1}
	for _, e := range []plan.Expr{&plan.Param{N: 1, Typ: schema.Int64}, &plan.OuterRef{Depth: 1}, &plan.Subquery{}, &logical.ColumnVar{}} {
		leaf.Filter = e
		if _, err := Encode(&plan.Fragment{Leaf: leaf}); err == nil {
			t.Errorf("%T was encoded", e)
		}
	}
}

func TestEncoderAndDecoderBoundNesting(t *testing.T) {
	encode := func(depth int) ([]byte, error) {
		var e plan.Expr = &plan.Const{Value: column.BoolValue(true)}
		for range depth - 1 {
			e = &plan.Not{Arg: e}
		}
		return Encode(&plan.Fragment{Leaf: &plan.Leaf{Table: &schema.Table{}, Filter: e, Limit: -1}})
	}
	b, err := encode(maxExprDepth)
	if err == nil {
		_, err = Decode(b)
	}
	if err != nil {
		t.Error(err)
	}
	if _, err := encode(maxExprDepth + 1); sqlerr.Code(err) != sqlerr.StatementTooComplex {
		t.Errorf("encoder: %v", err)
	}
	d := decoder{src: bytes.Repeat([]byte{tagNot}, maxExprDepth+1)}
	if d.expr(); !errors.Is(d.err, ErrFragment) || !strings.Contains(d.err.Error(), "nested") {
		t.Errorf("decoder: %v", d.err)
	}
}

// A server charges a query for its constants, which can take far more memory than their encoding.
func TestConstantBytesCoverDecodedArrays(t *testing.T) {
	const elements, references = 10_000, 3
	nulls := column.New(schema.Interval, elements)
	for range elements {
		nulls.AppendNull()
	}
	array := &plan.Const{Value: column.Value{Type: schema.Interval.AsList(), List: nulls}}
	b, err := Encode(&plan.Fragment{Leaf: &plan.Leaf{Table: &schema.Table{}, Output: slices.Repeat([]plan.Expr{array}, references), Limit: -1}})
	if err != nil {
		t.Fatal(err)
	}
	f, err := Decode(b)
	if err != nil {
		t.Fatal(err)
	}
	if got := f.ConstantBytes(); got < 16*elements*references {
		t.Errorf("%d encoded bytes count as %d", len(b), got)
	}
}

func FuzzDecodeFragment(f *testing.F) {
	for _, text := range fragmentSQL {
		b, err := Encode(fragmentOf(f, text))
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		g, err := Decode(b)
		if err != nil {
			if !errors.Is(err, ErrFragment) {
				t.Fatalf("error of another class: %v", err)
			}
			return
		}
		again, err := Encode(g)
		if err != nil {
			t.Fatal(err)
		}
		h, err := Decode(again)
		if err != nil {
			t.Fatalf("encoded again: %v", err)
		}
		pruning.CanMatch(nil, h.Leaf, func(*plan.LeafCol) pruning.Range { return pruning.Unbounded })
		planprint.Explain(h.Leaf, planprint.ExplainOptions{})
	})
}

func BenchmarkDecodeFragment(b *testing.B) {
	data, err := Encode(fragmentOf(b, fragmentSQL[1]))
	if err != nil {
		b.Fatal(err)
	}
	b.ReportAllocs()
	for b.Loop() {
		if _, err := Decode(data); err != nil {
			b.Fatal(err)
		}
	}
}

// TestTemporalLeaf checks that time spans survive encoding, with and without a sample, and that
// only key predicates prune segments.
func TestTemporalLeaf(t *testing.T) {
	table := schema.NewTable(1, 1, "px", schema.Offline, &schema.Schema{Name: "px", Fields: []schema.Field{
		{ID: 1, Name: "k", Type: schema.Int32}, {ID: 2, Name: "v", Type: schema.Int32}, {ID: 3, Name: "vf", Type: schema.Date},
	}}, &schema.TableConfig{Temporal: &schema.Temporal{Key: []string{"k"}, Forward: true, ValidFrom: "vf"}})
	above := func(col int, n int64) plan.Expr {
		f, _, err := builtins.Resolve(">", []schema.Type{schema.Int32, schema.Int32}, fn.Postgres)
		if err != nil {
			t.Fatal(err)
		}
		return &plan.Call{
			Fn:   f,
			Args: []plan.Expr{&plan.ColRef{Index: col, Typ: schema.Int32}, &plan.Const{Value: column.IntValue(schema.Int32, n)}},
			Typ:  schema.Bool,
		}
	}
	leaf := &plan.Leaf{
		Table: table, Limit: -1, Cols: []plan.LeafCol{{ID: 1, Name: "k", Type: schema.Int32}, {ID: 2, Name: "v", Type: schema.Int32}},
		Filter:   &plan.And{Args: []plan.Expr{above(0, 3), above(1, 5)}},
		Output:   []plan.Expr{&plan.ColRef{Index: 1, Name: "v", Typ: schema.Int32}},
		Temporal: &plan.Temporal{System: plan.TimeSpan{AsOf: true, From: 7}, Valid: plan.Always},
	}
	for _, sample := range []*plan.Sample{nil, {Share: 0.5, Seed: 3}} {
		leaf.Sample = sample
		raw, err := Encode(&plan.Fragment{Leaf: leaf})
		if err != nil {
			t.Fatal(err)
		}
		f, err := Decode(raw)
		if err != nil || !reflect.DeepEqual(f.Leaf.Temporal, leaf.Temporal) || !reflect.DeepEqual(f.Leaf.Sample, sample) {
			t.Errorf("%v: %+v, %+v", err, f.Leaf.Temporal, f.Leaf.Sample)
		}
	}
	if got := plan.ExprString(leaf.ForPruning().Filter); !strings.Contains(got, "3") || strings.Contains(got, "5") {
		t.Errorf("segments are left out by %s", got)
	}
	if shown := table.Visible(); len(shown.Schema.Fields) != 3 || len(table.Schema.Fields) != 4 || table.Schema.Fields[3].ID != schema.OpColumnID {
		t.Errorf("columns %v and %v", shown.Schema.Fields, table.Schema.Fields)
	}
}

// A tiny (denormal) TABLESAMPLE fraction has a bit pattern that could be mistaken for the tag of
// the leaf's temporal section. It must still decode as a sample.
func TestDenormalSampleFraction(t *testing.T) {
	for bits := range uint64(130) {
		sample := plan.Sample{Share: math.Float64frombits(bits), Blocks: true, Seed: 3}
		raw, err := Encode(&plan.Fragment{Leaf: &plan.Leaf{Table: &schema.Table{Name: "t"}, Limit: -1, Sample: &sample}})
		if err != nil {
			t.Fatal(err)
		}
		f, err := Decode(raw)
		if err != nil {
			t.Fatalf("fraction %g: %v", sample.Share, err)
		}
		if got := f.Leaf.Sample; f.Leaf.Temporal != nil || got == nil || got.Share > sample.Share || !got.Blocks || got.Seed != 3 {
			t.Errorf("fraction %g: decoded %+v and %+v", sample.Share, got, f.Leaf.Temporal)
		}
	}
}
