package exec

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

// documentSegment returns a segment with 3,000 JSON documents, numbered from first. The segment has
// sub-columns if split is true.
func documentSegment(t *testing.T, first int, split bool) segment.Segment {
	docs := column.New(schema.JSONB, 0)
	for i := first; i < first+3000; i++ {
		rare := ""
		if i%1000 == 7 {
			rare = `, "rare": "x"`
		}
		at := time.Unix(int64(i)*600, int64(i)*100).UTC()
		docs.AppendString(fmt.Sprintf(`{"k": "v%d", "n": %d, "p": %v, "t": %q, "u": %q, "z": %d, "mix": %s%s, "from%d": "w%d"}`,
			i%5, i, float64(i)/4, at.Format(time.RFC3339Nano), at.In(time.FixedZone("", i%5*5400)).Format(time.RFC3339),
			min(i, 1), []string{"1", `"1"`, `{"a": 2}`}[i%3], rare, first, i%2))
	}
	table := &schema.Table{ID: 1, Name: "t", Schema: &schema.Schema{Name: "t", Fields: []schema.Field{{ID: 1, Name: "doc", Type: schema.JSONB}}}}
	if !split { // this codec rules out sub-columns
		table.Config = &schema.TableConfig{Indexing: schema.IndexingConfig{
			NoDictionary: []string{"doc"}, Compression: map[string]string{"doc": "PASS_THROUGH"},
		}}
	}
	fs, name := vfs.NewMem(), fmt.Sprint("docs", first)
	cfg := build.Config{Table: table, Meta: &segment.Metadata{Name: name}}
	if _, err := build.FromBatches(t.Context(), fs, name, []*column.Batch{{N: docs.N, Cols: []*column.Vector{docs}}}, cfg); err != nil {
		t.Fatal(err)
	}
	seg, err := immutable.Open(fs, name, immutable.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(seg.Release)
	return seg
}

// TestSubColumns queries local and remote segments with JSON sub-columns, together with a
// segment that has none. It checks the access paths, and compares the results with the same data
// stored without sub-columns.
func TestSubColumns(t *testing.T) {
	op := func(name string, left plan.Expr, right column.Value) plan.Expr {
		f, err := plan.ResolveExact(name, []schema.Type{left.Type(), right.Type}, fn.Postgres)
		if err != nil {
			t.Fatal(err)
		}
		return &plan.Call{Fn: f, Args: []plan.Expr{left, &plan.Const{Value: right}}, Typ: f.Ret}
	}
	doc := &plan.ColRef{Name: "doc", Typ: schema.JSONB}
	member := func(key string) plan.Expr { return op("->>", doc, column.TextValue(key)) }
	n := &plan.Cast{Arg: member("n"), Typ: schema.Int32}
	price := &plan.Cast{Arg: member("p"), Typ: schema.Numeric}
	cast := func(key string, to schema.Type) plan.Expr { return &plan.Cast{Arg: member(key), Typ: to} }
	const day = 30 // in the second segment
	midnight := int64(day * 24 * time.Hour / time.Microsecond)

	// The first condition removes only the row for which the second divides by zero.
	quotient := op("/", n, column.IntValue(schema.Int32, 1)).(*plan.Call)
	slices.Reverse(quotient.Args)
	guarded := &plan.And{Args: []plan.Expr{op("=", member("z"), column.TextValue("1")), op("=", quotient, column.IntValue(schema.Int32, 1))}}

	// For each segment, the JSON paths in these conditions are first rewritten to read sub-columns.
	// The conditions are then evaluated once per dictionary value.
	conditional := &plan.Case{Typ: schema.Int32, Whens: []plan.When{
		{Cond: op("=", member("k"), column.TextValue("v1")), Then: n},
		{Cond: op("=", member("from0"), column.TextValue("w1")), Then: op("+", n, column.IntValue(schema.Int32, 1))},
	}}

	var whole []segment.Segment
	for i := range 3 {
		whole = append(whole, documentSegment(t, 3000*i, false))
	}
	local := []segment.Segment{documentSegment(t, 0, true), documentSegment(t, 3000, true), whole[2]}
	far := newRemoteStore(t, 1<<10, local...)
	for _, c := range []struct {
		filter, output plan.Expr
		trace          string
	}{
		{op("=", member("k"), column.TextValue("v1")), n, "(doc.k text, doc.n bigint)"},
		{op(">", n, column.IntValue(schema.Int32, 5990)), member("k"), "pruned"},
		{op("=", member("mix"), column.TextValue("1")), member("mix"), "(doc.mix text, doc.mix bigint, doc.mix assembled)"},
		{op(">", n, column.IntValue(schema.Int32, 5)), conditional, "doc.from0 text"},
		{op(">", price, column.DecimalValue(column.DecimalFromInt64(14905, 1))), price, "pruned"},
		{op(">", n, column.IntValue(schema.Int32, 5)), price, "doc.p double precision, doc.p bigint"},
		{op(">=", cast("u", schema.TimestampTZ), column.IntValue(schema.TimestampTZ, midnight)), cast("t", schema.TimestampTZ), "pruned"},
		{op(">", cast("t", schema.Timestamp), column.IntValue(schema.Timestamp, midnight)), cast("t", schema.Date), "pruned"},
		{op("=", cast("t", schema.Date), column.IntValue(schema.Date, day)), cast("t", schema.Timestamp), "pruned"},
		{op(">", cast("t", schema.Date), column.IntValue(schema.Date, day)), n, "pruned"},
		{op("<", cast("u", schema.Date), column.IntValue(schema.Date, day)), cast("u", schema.Timestamp), "(doc.u text)"},
		{guarded, n, "(doc.z bigint, doc.n bigint)"},
		{op("?", doc, column.TextValue("rare")), member("rare"), "(doc.rare assembled, doc.$remainder bytea)"},
		{op("@>", doc, column.BytesValue(schema.JSONB, []byte(`{"n": 5, "mix": {"a": 2}}`))), doc, "(doc.n bigint, doc.mix.a bigint, all of doc)"},
	} {
		rows := plan.Leaf{Cols: []plan.LeafCol{{ID: 1, Name: "doc", Type: schema.JSONB}}, Filter: c.filter, Output: []plan.Expr{c.output}, Limit: -1}
		top := rows
		top.OrderBy, top.Limit = []plan.SortKey{{Expr: n}}, 3
		run := func(leaf *plan.Leaf, segs []segment.Segment) (result []string, trace string) {
			batches, st, err := runLeaf(t, parallelEngine(), leaf, segs, Options{Trace: true})
			if err != nil {
				t.Fatal(err)
			}
			return slices.Sorted(slices.Values(texts(batchRowsOf(batches)))), fmt.Sprint(st.Segments)
		}
		for _, leaf := range []*plan.Leaf{&rows, &top} {
			want, _ := run(leaf, whole)
			for name, segs := range map[string][]segment.Segment{"local": local, "remote": far.views(t.Context())} {
				got, trace := run(leaf, segs)
				compareTexts(t, name+": "+leafText(leaf), got, want)
				if leaf == &rows && !strings.Contains(trace, c.trace) {
					t.Errorf("%s: %s: the trace lacks %q: %s", name, leafText(leaf), c.trace, trace)
				}
			}
		}
	}
}
