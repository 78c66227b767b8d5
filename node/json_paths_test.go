package node

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// awaitTrace waits until the EXPLAIN ANALYZE output of a query contains want.
func awaitTrace(t *testing.T, conn *pgx.Conn, query, want string) {
	t.Helper()
	testutil.Eventually(t, func() error {
		lines, err := textRows(t, conn, "EXPLAIN ANALYZE "+query)
		if trace := strings.Join(lines, "\n"); err == nil && !strings.Contains(trace, want) {
			return fmt.Errorf("the trace lacks %q:\n%s", want, trace)
		}
		return err
	})
}

// TestJSONPathIndexesAndStatistics follows a table through a seal, a path index and a column rename.
func TestJSONPathIndexesAndStatistics(t *testing.T) {
	testutil.SlowUnlessRace(t)
	n := sharedNode(t)
	conn := connect(t, n)
	script(t, conn, "SET result_cache = off", "CREATE TABLE shredded (doc jsonb)",
		`INSERT INTO shredded SELECT jsonb_build_object('u', jsonb_build_object('id', 'u' || i), 'n', i * 7919 % 70000) FROM generate_series(1, 70000) i`,
		`INSERT INTO shredded VALUES ('{"n": null, "rare": true}'), (NULL)`)
	checkPaths := func() {
		t.Helper()
		awaitTextRows(t, conn, "SELECT path, type, rows, frequency > 0.5 FROM system.json_paths WHERE base_table_name = 'shredded' AND first_seen <= now()",
			"$|object|70001|t", "$.n|null|1|f", "$.n|number|70000|t", "$.rare|boolean|1|f", "$.u|object|70000|t", "$.u.id|string|70000|t")
	}
	checkPaths()
	if code, body := callAs(t, n, "controller-addr", "admin", "POST /tables/shredded/forceCommit", ""); code != http.StatusOK {
		t.Fatalf("sealing: %d %s", code, body)
	}
	awaitTrace(t, conn, "SELECT count(doc->>'rare') FROM shredded", "doc.rare assembled")
	checkPaths()

	script(t, conn, "CREATE INDEX shredded_all ON shredded ((doc->'u'->>'id'), ((doc->>'n')::bigint), (doc['rare']))",
		"CREATE INDEX shredded_id ON shredded ((doc#>>'{u,id}'))")
	awaitTrace(t, conn, "SELECT count(doc->>'rare') FROM shredded", "doc.rare boolean")
	awaitTrace(t, conn, "SELECT doc FROM shredded WHERE (doc->>'n')::int BETWEEN 5 AND 9", "range index")

	script(t, conn, "ALTER TABLE shredded RENAME doc TO body", "DROP INDEX shredded_all")
	awaitTrace(t, conn, "SELECT count(body->>'rare') FROM shredded", "body.rare assembled")
	const lookup = `SELECT body->'n' FROM shredded WHERE body @> '{"u": {"id": "u2"}}'`
	awaitTrace(t, conn, lookup, "by inverted")
	awaitTextRows(t, conn, lookup, "15838")
	script(t, conn, "ALTER TABLE shredded ADD COLUMN other int", "ALTER TABLE shredded DROP COLUMN body", "DROP TABLE shredded")
}
