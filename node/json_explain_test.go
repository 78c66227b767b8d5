package node

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
)

func TestExplainListsSubColumns(t *testing.T) {
	t.Parallel()
	conn := login(t, startSecuredNode(t, nil), "admin")
	script(t, conn, "CREATE TABLE docs (id int, raw json, doc jsonb)")
	for query, want := range map[string]string{
		`SELECT doc->'a'->>'b', sum((raw->>'n')::int) FROM docs GROUP BY 1`:                   "doc.a.b, raw.n",
		`SELECT id FROM docs WHERE doc @> '{"a": {"b": "x"}, "c": ["y"]}' AND doc->'d' ? 'e'`: "doc.a.b, doc.c, doc.d.e",
		`SELECT doc['a'] FROM docs WHERE doc @@ '$.a.b > 1'`:                                  "doc.a, doc.a.b",
		`SELECT e FROM docs, jsonb_array_elements(doc#>'{a,b}') e`:                            "doc.a.b",
		`SELECT doc FROM docs WHERE doc->>'a' = 'x'`:                                          "doc.a; Whole Documents: doc",
		`SELECT doc->>id::text FROM docs`:                                                     "",
	} {
		rows, _ := conn.Query(t.Context(), "EXPLAIN "+query)
		lines, err := pgx.CollectRows(rows, pgx.RowTo[string])
		var got []string
		for _, line := range lines {
			if rest, ok := strings.CutPrefix(strings.TrimSpace(line), "JSON Sub-columns: "); ok || strings.HasPrefix(rest, "Whole") {
				got = append(got, rest)
			}
		}
		if err != nil || strings.Join(got, "; ") != want {
			t.Errorf("%s: got %q, %v; want %q", query, got, err, want)
		}
	}
}

func TestQueriedPathGetsSubColumn(t *testing.T) {
	t.Parallel()
	n := startSecuredNode(t, nil)
	conn := login(t, n, "admin")
	const query = "SELECT count(*) FROM docs WHERE doc->>'seldom' = 'x'"
	script(t, conn, "CREATE TABLE docs (doc jsonb)",
		`INSERT INTO docs SELECT CASE WHEN i = 7 THEN '{"seldom": "x"}' ELSE jsonb_build_object('n', i) END FROM generate_series(1, 100) i`)
	awaitAnswer(t, conn, query, "1")
	callAs(t, n, "controller-addr", "admin", "POST /tables/docs/forceCommit", "")
	awaitAnswer(t, conn, "SELECT count(*) FROM system.segments WHERE state = 'DURABLE'", "1")
	rows, _ := conn.Query(t.Context(), "EXPLAIN ANALYZE "+query)
	lines, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if text := strings.Join(lines, "\n"); err != nil || !strings.Contains(text, "doc.seldom text") || strings.Contains(text, "assembled") {
		t.Errorf("got %v:\n%s", err, text)
	}
}
