package node

import (
	"fmt"
	"strings"
	"testing"
)

func TestJSONBInput(t *testing.T) {
	t.Parallel()
	n := startSecuredNode(t, nil)
	conn := login(t, n, "admin")
	script(t, conn, "CREATE TABLE docs (id int, raw json, doc jsonb, list jsonb[])")
	for value, code := range map[string]string{`["\u0000"]`: "22P05", "[1e131072]": "22003", "[1e1000]": "54000"} {
		script(t, conn, "TRUNCATE docs", "INSERT INTO docs VALUES (1, '"+value+"')")
		for _, sql := range []string{
			"SELECT '" + value + "'::jsonb", "SELECT raw::text::jsonb FROM docs", "INSERT INTO docs (doc) VALUES ('" + value + "')",
			"INSERT INTO docs (doc) SELECT raw FROM docs", "UPDATE docs SET doc = jsonb_build_array(raw)", "UPDATE docs SET list = ARRAY[raw::jsonb]",
			"SELECT '" + value + "'::json::jsonb", "SELECT raw::jsonb FROM docs", "SELECT array_agg(raw)::jsonb[] FROM docs",
			"CREATE TABLE copied AS SELECT raw::jsonb FROM docs", "ALTER TABLE docs ALTER raw TYPE jsonb",
		} {
			if err := checkAnswer(conn, sql, "ERROR "+code); err != nil {
				t.Error(err)
			}
		}
		if _, err := conn.PgConn().CopyFrom(t.Context(), strings.NewReader(value),
			"COPY docs (doc) FROM STDIN (FORMAT csv, QUOTE '|')"); !strings.Contains(fmt.Sprint(err), code) {
			t.Errorf("COPY of %s: %v", value, err)
		}
		rowsRequest{table: "docs", body: `{"doc":` + value + "}"}.expect(t, n, "422 ", "doc: ")
		awaitAnswer(t, conn, "SELECT jsonb_typeof(raw), raw @> '[]' FROM docs", "array|t")
	}
	script(t, conn, "TRUNCATE docs", `INSERT INTO docs VALUES (1, '{"a" : [1e2,"x"]}'), (2, NULL)`)
	awaitAnswer(t, conn, "SELECT (raw -> 'a')::jsonb, (raw -> 'a' -> 1)::jsonb FROM docs WHERE raw::jsonb ? 'a'", `[100, "x"]|"x"`)
	awaitAnswer(t, conn, "SELECT (array_agg(raw ORDER BY id)::jsonb[])[1] FROM docs", `{"a": [100, "x"]}`)
}
