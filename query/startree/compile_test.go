package startree

import (
	"errors"
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/compiler"
	"github.com/alluviumdb/alluvium/query/fn"
)

func TestExpressionsOfABuildShareOneLimit(t *testing.T) {
	c := newCompiler(t.Context())
	first, second := c.newContext(fn.Postgres).Memory, c.newContext(fn.Pinot).Memory
	if err := first.Reserve(first.Limit()); err != nil {
		t.Fatal(err)
	}
	if second.Reserve(1) == nil {
		t.Error("the second expression has its own limit")
	}
}

func TestKeysOfABuildAreLimited(t *testing.T) {
	var tree schema.StarTreeConfig
	for i := range 450 {
		tree.Metrics = append(tree.Metrics, schema.StarTreeMetric{Function: "MAX", Expression: fmt.Sprintf("s || repeat('x', %d)", 10_000+i)})
	}
	fields := []schema.Field{{ID: 1, Name: "s", Type: schema.Text}}
	table := &schema.Table{ID: 1, Name: "t", Config: &schema.TableConfig{}, Schema: &schema.Schema{Name: "t", Fields: fields}}
	table.Config.Indexing.StarTrees = []schema.StarTreeConfig{tree}
	if err := Check(t.Context(), table); !errors.Is(err, errLongKeys) {
		t.Errorf("the check returned %.200v", err)
	}
	table.Config.Indexing.StarTrees[0].Metrics = tree.Metrics[:300]
	if err := Check(t.Context(), table); err != nil {
		t.Errorf("within the limit, the check returned %.200v", err)
	}
}

func TestMetricsDistinguishFunctionsOfDialects(t *testing.T) {
	fields := []schema.Field{{ID: 1, Name: "shop", Type: schema.Text}, {ID: 2, Name: "price", Type: schema.Float64}}
	table := &schema.Table{ID: 1, Name: "t", Config: &schema.TableConfig{}, Schema: &schema.Schema{Name: "t", Fields: fields}}
	for argument, same := range map[string]bool{"substr(shop, 2)": false, "price": true} {
		stored := schema.StarTreeMetric{Function: "MAX", Expression: argument}
		met, err := Compiler{}.compile(table, &stored)
		if err != nil {
			t.Fatal(err)
		}
		leaf, err := compiler.PinotLeafOf(fn.Background(t.Context(), fn.Pinot), table, "SELECT max("+argument+") FROM t")
		if err != nil {
			t.Fatal(err)
		}
		want, _ := metricKey(met.call, met.cols)
		if got, _ := metricKey(&leaf.Aggs[0], leaf.Cols); (got == want) != same {
			t.Errorf("%s has the key %q in PostgreSQL's dialect and %q in Pinot's", argument, want, got)
		}
	}
}

// A segment with such a state column could not be opened, and so would never be sealed.
func TestMetricOfMultidimensionalArraysIsRejected(t *testing.T) {
	fields := []schema.Field{{ID: 1, Name: "a", Type: schema.NestedOf(schema.Int32.AsList().AsList())}}
	table := &schema.Table{ID: 1, Name: "t", Config: &schema.TableConfig{}, Schema: &schema.Schema{Name: "t", Fields: fields}}
	if _, err := (Compiler{}).compile(table, &schema.StarTreeMetric{Function: "ANY_VALUE", Expression: "a"}); !errors.Is(err, errNested) {
		t.Errorf("got %v", err)
	}
}
