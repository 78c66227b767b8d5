package startree_test

import (
	"context"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/compiler"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/query/startree"
)

var sales = &schema.Table{ID: 1, Name: "sales", Config: &schema.TableConfig{}, Schema: &schema.Schema{Name: "sales", Fields: []schema.Field{
	{ID: 1, Name: "at", Type: schema.Timestamp}, {ID: 2, Name: "shop", Type: schema.Text}, {ID: 3, Name: "Price", Type: schema.Float64, NotNull: true},
	{ID: 4, Name: "pieces", Type: schema.Int64}, {ID: 5, Name: "tags", Type: schema.Text.AsList()},
	{ID: 6, Name: "paid", Type: schema.TimestampTZ}, {ID: 7, Name: "doc", Type: schema.JSONB},
}}}

func planned(t *testing.T, text string) plan.Node {
	t.Helper()
	stmts, err := sql.Parse(text, false)
	if err != nil {
		t.Fatal(err)
	}
	q, err := compiler.Prepare(&fn.Context{Context: context.Background()}, &stmts[0], plan.Options{Catalog: plan.OneTable{Table: sales}})
	if err != nil {
		t.Fatal(err)
	}
	return q.Root
}

// TestRollup checks the star-tree config that Rollup derives from a query, and which other queries
// that tree can serve.
func TestRollup(t *testing.T) {
	ctx := &fn.Context{Context: context.Background()}
	f := func(text, want string, answers ...string) {
		t.Helper()
		_, tree, err := startree.Rollup(ctx, planned(t, text))
		got := ""
		if err != nil {
			got = err.Error()
		} else {
			got = strings.Join(tree.Dimensions, ",") + ":"
			for _, m := range tree.Metrics {
				got += " " + m.String()
			}
		}
		if got != want && (err == nil || !strings.Contains(got, want)) {
			t.Errorf("%s: tree %s, want %s", text, got, want)
		}
		for _, a := range answers {
			q, yes := strings.CutPrefix(a, "+")
			if tree != nil && startree.Covers(ctx, tree, plan.OnlyLeaf(planned(t, q[strings.Index(q, "SELECT"):]))) != yes {
				t.Errorf("%s: answers %s: want %v", text, q, yes)
			}
		}
	}
	f(`SELECT date_trunc('hour', at), shop, count(*), sum("Price" * pieces), avg(pieces) FROM sales WHERE shop <> 'x' AND at > '2026-01-01' GROUP BY 1, 2`,
		`shop,$at$HOUR: SUM(("Price" * (pieces)::double precision)) AVG("pieces")`,
		`+SELECT shop, sum("Price" * pieces) FROM sales GROUP BY 1`,
		`+SELECT date_trunc('day', at), sum(pieces), count("Price") FROM sales WHERE shop = 'y' GROUP BY 1`,
		`+SELECT max(shop), count(DISTINCT shop) FROM sales`,
		`-SELECT date_trunc('minute', at), count(*) FROM sales GROUP BY 1`,
		`-SELECT shop, min(pieces) FROM sales GROUP BY 1`,
		`-SELECT count(*) FROM sales WHERE pieces = 3`)
	f("SELECT shop, count(DISTINCT pieces) FILTER (WHERE \"Price\" > 1) FROM sales GROUP BY 1", `shop,Price: COUNT(DISTINCT pieces)`)
	f("SELECT time_bucket('5 min', at), doc->>'kind', sum((doc->>'n')::int) FROM sales WHERE doc->>'os' = 'x' GROUP BY 1, 2",
		`$((doc ->> 'os'::text)),$((doc ->> 'kind'::text)),$(time_bucket('00:05:00'::interval, at)): SUM(((doc ->> 'n'::text))::integer)`,
		"+SELECT time_bucket('5 min', at), count(*) FROM sales WHERE doc->>'os' = 'y' GROUP BY 1",
		"-SELECT time_bucket('1 min', at), count(*) FROM sales GROUP BY 1",
		"-SELECT doc->>'other', count(*) FROM sales GROUP BY 1")
	f("SELECT date_trunc('day', paid, 'Asia/Kolkata'), count(*) FROM sales GROUP BY 1", `$(date_trunc('day'::text, paid, 'Asia/Kolkata'::text)):`)
	for _, key := range []string{"to_jsonb(shop)", "shop::bpchar", "shop::numeric"} {
		query := "SELECT " + key + ", count(*) FROM sales GROUP BY 1"
		f(query, "shop:", "+"+query)
	}
	f("SELECT extract(year FROM at), max(extract(day FROM at)) FROM sales GROUP BY 1", `$("extract"('year'::text, at)): MAX("extract"('day'::text, at))`)
	f("SELECT paid::date, count(*) FROM sales GROUP BY 1", "in a named time zone")
	f("SELECT extract(hour FROM paid), count(*) FROM sales GROUP BY 1", "in a named time zone")
	f("SELECT doc->'kind', count(*) FROM sales GROUP BY 1", "returns a scalar")
	f("SELECT at, count(*) FROM sales GROUP BY 1", "must be truncated")
	f("SELECT shop FROM sales", "is not an aggregate query")
	f("SELECT shop, array_agg(pieces ORDER BY pieces) FROM sales GROUP BY 1", "")
	f("SELECT a.shop, count(*) FROM sales a JOIN sales b USING (shop) GROUP BY 1", "")
}

// The key of each of the nested calls repeats the constant.
func TestMatchingIsCharged(t *testing.T) {
	key := strings.Repeat("lower(", 50) + "doc->>'" + strings.Repeat("x", 100_000) + "'" + strings.Repeat(")", 50)
	root := planned(t, "SELECT count(*) FROM sales GROUP BY "+key)
	limited := func() *fn.Context { return &fn.Context{Context: t.Context(), Memory: resource.NewAccount(1 << 20)} }
	if _, _, err := startree.Rollup(limited(), root); sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("Rollup: got %.100v, want SQLSTATE 53200", err)
	}
	err := resource.Abortable(func() error { startree.ComputedKeys(limited(), plan.OnlyLeaf(root)); return nil })
	if sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("ComputedKeys: got %v, want SQLSTATE 53200", err)
	}
}

func TestViewDoesNotCoverPinotFunctionOfTheSameName(t *testing.T) {
	ctx := &fn.Context{Context: t.Context()}
	for metric, same := range map[string]bool{"max(substr(shop, 2))": false, "sum(pieces)": true} {
		text := "SELECT " + metric + " FROM sales"
		_, tree, err := startree.Rollup(ctx, planned(t, text))
		if err != nil {
			t.Fatal(err)
		}
		leaf, err := compiler.PinotLeafOf(&fn.Context{Context: t.Context(), Dialect: fn.Pinot}, sales, text)
		if err != nil {
			t.Fatal(err)
		}
		if got := startree.Covers(ctx, tree, leaf); got != same {
			t.Errorf("the view covers %s in Pinot's dialect: got %v, want %v", metric, got, same)
		}
	}
}
