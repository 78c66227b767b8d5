package testengine

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment/hnsw/hnswtest"
)

var vectorFields = []schema.Field{{ID: 1, Name: "id", Type: schema.Int64}, {ID: 2, Name: "v", Type: schema.Float32.AsList()}}

func vectorVariants(t *testing.T, by schema.Distance, texts ...string) *variants {
	t.Helper()
	var rows [][]string
	for i, v := range texts {
		rows = append(rows, []string{fmt.Sprint(i), v})
	}
	return newVariants(t, vectorFields, schema.IndexingConfig{Vector: map[string]schema.VectorIndexConfig{"v": {Distance: by, Links: 8, Breadth: 32}}}, rows...)
}

func commas[T any](list []T) string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(list), "[]"), " ", ",")
}

// expect checks that a statement's result or error contains want. The prefix "no " negates the
// check.
func (v *variants) expect(t *testing.T, dialect, sql, want string) {
	t.Helper()
	rows, err := run(v.sessions[dialect], sql)
	got := "[" + strings.Join(rows, ",") + "]"
	if err != nil {
		got = err.Error()
	}
	if has := strings.Contains(got, strings.TrimPrefix(want, "no ")); has == strings.HasPrefix(want, "no ") {
		t.Errorf("%s (%s): %s, want %s", sql, dialect, got, want)
	}
}

func TestVectorSimilarity(t *testing.T) {
	v := vectorVariants(t, schema.DistanceL2, "{0,0}", "{1,0}", "{2,0}", "{3,0}", "{4,0}", Null, "{1}", "{1,NULL}", "{NaN,0}", "{1e30,0}")
	const index = "vector index"
	v.ids(t, "VECTOR_SIMILARITY(v, ARRAY[1.2, 0.0], 2)", "1 2", index)
	v.ids(t, "vector_similarity(v, ARRAY[1.2, 0.0])", "0 1 2 3 4 9", index)
	v.ids(t, "VECTOR_SIMILARITY(v, ARRAY[1.2, 0.0], 2) AND id > 2", "3 4", index)
	v.ids(t, "VECTOR_SIMILARITY(v, ARRAY[1.2, 0.0], 2) AND id > 20", "", "")
	v.ids(t, "VECTOR_SIMILARITY(v, ARRAY[1.2, 0.0], 2) AND VECTOR_SIMILARITY(v, ARRAY[4, 0], 3)", "2", index)
	v.ids(t, "VECTOR_SIMILARITY(v, ARRAY[1.2, 0.0], 1) OR id = 4", "1 4", index)
	v.ids(t, "NOT VECTOR_SIMILARITY(v, ARRAY[1.2, 0.0], 3) AND id < 6", "3 4 5", index)
	for dialect := range v.sessions {
		for _, table := range variantNames {
			v.expect(t, dialect, "SELECT count(*) FROM "+table+" WHERE VECTOR_SIMILARITY(v, ARRAY[0, 0], 3)", "[3]")
			v.expect(t, dialect, "SELECT id FROM "+table+" WHERE VECTOR_SIMILARITY(v, ARRAY[0, 0], 0)", "must be at least 1")
			v.expect(t, dialect, "SELECT id FROM "+table+" WHERE VECTOR_SIMILARITY(v, ARRAY[0, 0, 0], 1)", "different vector dimensions 2 and 3")
			v.expect(t, dialect, "SELECT id FROM "+table+" WHERE VECTOR_SIMILARITY(v, v, 1)", "can only be used in the form")
			v.expect(t, dialect, "SELECT VECTOR_SIMILARITY(v, ARRAY[0, 0], 1) FROM "+table, "can only be used in the form WHERE")
		}
	}
	// The configured distance function applies even if the index is disabled.
	v = vectorVariants(t, schema.DistanceCosine, "{1,1}", "{9,0}", "{0,0}")
	for _, use := range []string{"on", "off"} {
		v.expect(t, "postgres", "SET vector_index = "+use, "[]")
		v.expect(t, "postgres", "SELECT id FROM indexed WHERE VECTOR_SIMILARITY(v, '{1,0}', 1)", "[1]")
	}
}

func TestOrderByDistance(t *testing.T) {
	clusters := hnswtest.NewClusters(8, 6, 0.3)
	vectors, q := clusters.Draw(1500, 1), clusters.Draw(1, 2)[0]
	var texts []string
	few := column.NewBitmap(len(vectors))
	for i, x := range vectors {
		if texts = append(texts, "{"+commas(x)+"}"); i%100 == 3 {
			few.Set(i)
		}
	}
	for by, order := range map[schema.Distance]string{
		schema.DistanceL2:           "l2_distance(v, ARRAY[%s])",
		schema.DistanceCosine:       "cosine_distance(ARRAY[%s], v)",
		schema.DistanceInnerProduct: "inner_product(v, ARRAY[%s]) DESC",
	} {
		v, order := vectorVariants(t, by, texts...), " ORDER BY "+fmt.Sprintf(order, commas(q))
		all, want := "SELECT id FROM indexed"+order+" LIMIT 5", hnswtest.Nearest(by, vectors, q, 5, nil)
		v.expect(t, "pinot", "EXPLAIN ANALYZE "+all, "no ector")
		for dialect := range v.sessions {
			v.expect(t, dialect, "SET vector_ef_search = 40", "[]")
			v.expect(t, dialect, all, "["+commas(want)+"]")
			v.expect(t, dialect, "SELECT id FROM indexed"+order+" LIMIT 2 OFFSET 3", "["+commas(want[3:])+"]")
			v.expect(t, dialect, "SELECT id FROM indexed WHERE id % 100 = 3"+order+" LIMIT 5", "["+commas(hnswtest.Nearest(by, vectors, q, 5, few))+"]")
			v.expect(t, dialect, "EXPLAIN "+all, fmt.Sprintf("Vector Index: v, %v, approximate", by))
			v.expect(t, dialect, "EXPLAIN ANALYZE SELECT id FROM indexed"+order+" LIMIT 6", "the 6 nearest in v by vector index (graph")
			v.expect(t, dialect, "EXPLAIN ANALYZE SELECT id FROM indexed ORDER BY l2_distance(v, ARRAY[1,2,3,4,5,6]) DESC LIMIT 5", "no ector")
			v.expect(t, dialect, "SET vector_index = off", "[]")
			v.expect(t, dialect, "EXPLAIN ANALYZE "+all, "no ector")
		}
	}
}

// TestOrderByDistanceOfOddRows checks that rows which cannot be indexed behave as they do without
// an index.
func TestOrderByDistanceOfOddRows(t *testing.T) {
	v := vectorVariants(t, schema.DistanceInnerProduct, slices.Concat([]string{Null, "{NaN,0}", "{1}", "{2,0}"}, slices.Repeat([]string{"{1,0}"}, 20))...)
	for _, table := range variantNames {
		f := func(where, rest, want string) {
			t.Helper()
			v.expect(t, "postgres", "SELECT id FROM "+table+" WHERE "+where+" ORDER BY inner_product(v, '{1,1}') DESC "+rest, want)
		}
		f("id <> 2", "LIMIT 3", "[0,1,3]")
		f("id <> 2", "NULLS LAST LIMIT 2", "[1,3]")
		f("id IN (0, 3)", "NULLS LAST LIMIT 2", "[3,0]")
		f("true", "LIMIT 1", "different vector dimensions 1 and 2")
	}
}

func TestFurtherSortKeysBreakTiesOfDistances(t *testing.T) {
	var texts []string
	for i := range 2000 {
		texts = append(texts, fmt.Sprintf("{%d,1}", 10+i))
	}
	// Rows 2000 to 2199 have four vectors at the same distance from the origin.
	texts = slices.Concat(texts, slices.Repeat([]string{"{3,4}", "{4,3}", "{5,0}", "{-3,4}"}, 50), []string{"{1,1}"})
	v := vectorVariants(t, schema.DistanceL2, texts...)
	for _, table := range variantNames {
		f := func(where, rest, want string) {
			t.Helper()
			v.expect(t, "postgres", "SELECT id FROM "+table+" WHERE "+where+" ORDER BY l2_distance(v, '{0,0}'), "+rest, want)
		}
		f("true", "id DESC LIMIT 4", "[2200,2199,2198,2197]")
		f("true", "id LIMIT 4", "[2200,2000,2001,2002]")
		f("true", "id DESC LIMIT 2 OFFSET 200", "[2000,0]")
		f("id BETWEEN 2000 AND 2100", "id DESC LIMIT 2", "[2100,2099]")
	}
	v.expect(t, "postgres", "EXPLAIN ANALYZE SELECT id FROM indexed ORDER BY l2_distance(v, '{0,0}'), id LIMIT 4", "by vector index")
}
