package sqlcompare

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// TestLateralFunctions checks the batched implementation of lateral joins with set-returning
// functions. The reference is the general lateral join, which the test forces by wrapping the
// function in a subquery with LIMIT.
func TestLateralFunctions(t *testing.T) {
	r := rand.New(rand.NewPCG(*seed, 44))
	table, parts := randomDocuments(r, newDocumentShape(r, 0))
	ours := openDocuments(t, table, parts)
	for range 60 {
		call := oneOf(r, "generate_series(1, id % 4)", "generate_series(1, CASE id WHEN 2 THEN 9000 WHEN 3 THEN 2 END)",
			"unnest(ARRAY[id, NULL])", "unnest(string_to_array(raw, ','))", "jsonb_array_elements(jsonb_build_array(doc, id))",
			`json_array_elements_text(CASE WHEN id % 5 > 0 THEN '[' || repeat('"a", null, ', CASE id WHEN 2 THEN 5000 ELSE id % 99 END) || '1]' END::json)`,
			"jsonb_object_keys(CASE jsonb_typeof(doc) WHEN 'object' THEN doc END)") + " WITH ORDINALITY e(v, n)"
		query := oneOf(r, "SELECT id, doc->'a', v, n FROM docs, %s WHERE %s", "SELECT count(*), count(v) FROM docs JOIN %s ON %s",
			"SELECT n, count(*) FILTER (WHERE id > 3), max(raw) FROM docs, %s WHERE %s GROUP BY n",
			"SELECT (SELECT count(*) FROM generate_series(1, id %% 3) g WHERE g < n) FROM docs, %s WHERE %s AND n < 4",
			"SELECT (SELECT sum(n) FROM docs, %s WHERE %s AND id < x) FROM generate_series(1, 4) x")
		where := oneOf(r, "true", "n > 1", "v IS NULL", "n < id", "n <> 2 AND v::text <> id::text", "n = id")
		got := ours.query(fmt.Sprintf(query, call, where))
		want := ours.query(fmt.Sprintf(query, "LATERAL (SELECT * FROM "+call+" LIMIT 100000) e", where))
		got.Sort()
		if want.Sort(); got.Error != "" || !Same(got, want) {
			t.Errorf("%s:\ngot  %.200q %s\nwant %.200q", fmt.Sprintf(query, call, where), got, got.Text, want)
		}
	}
	const failsLate = "SELECT n FROM generate_series(1, 2) i, generate_series(1, 20000 / (2 - i)) n"
	if limited, all := ours.query(failsLate+" LIMIT 1"), ours.query(failsLate); limited.Error != "" || all.Error != "22012" {
		t.Errorf("got the error %q with LIMIT and %q without", limited.Error, all.Error)
	}
}
