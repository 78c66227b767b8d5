package node

import (
	"context"
	"errors"
	"flag"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

var postgres = flag.String("postgres", "",
	"an empty database alluvium of PostgreSQL, as its superuser admin: the answers of testdata/access/postgres.sql are checked there, "+
		"and TestRandomAlters compares with it")

func run(t testing.TB, conn *pgx.Conn, statements ...string) {
	t.Helper()
	for _, sql := range statements {
		if _, err := conn.PgConn().Exec(context.Background(), sql).ReadAll(); err != nil {
			t.Fatalf("%s: %v", sql, err)
		}
	}
}

// callAs makes a call over HTTP as a user.
func callAs(t testing.TB, n *Node, flag, user, route, body string) (int, string) {
	t.Helper()
	return ask(t, n, flag, route, func(r *http.Request) {
		r.SetBasicAuth(user, testPassword)
		r.Body, r.ContentLength = io.NopCloser(strings.NewReader(body)), int64(len(body))
	})
}

func TestPrivileges(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"postgres", "own", "json"} {
		t.Run(name, func(t *testing.T) {
			text, err := os.ReadFile("testdata/access/" + name + ".sql")
			if err != nil {
				t.Fatal(err)
			}
			runScript(t, login(t, startSecuredNode(t, nil), "admin"), string(text))
			if name == "postgres" && *postgres != "" {
				runScript(t, dial(t, *postgres), string(text))
			}
		})
	}
}

// TestPrivilegeChangesInOpenSession changes what a user may do while its session is open.
func TestPrivilegeChangesInOpenSession(t *testing.T) {
	t.Parallel()
	n := startSecuredNode(t, nil)
	admin := login(t, n, "admin")
	run(t, admin, "CREATE TABLE t AS SELECT i AS id, 'secret ' || i AS word FROM generate_series(1, 100000) i", "ALTER TABLE t ADD CHECK (id > 0)",
		"CREATE USER ann PASSWORD '"+testPassword+"'", "GRANT SELECT, UPDATE ON t TO ann", "CREATE TABLE other (a int)")
	ann := login(t, n, "ann")
	f := func(sql, want string) {
		t.Helper()
		if got := answer(ann, sql); got != want {
			t.Errorf("%s: %.200s, want %s", sql, got, want)
		}
	}
	run(t, ann, "PREPARE rows AS SELECT count(*) FROM t", "PREPARE change AS UPDATE t SET word = word WHERE id IN (1, 50)", "BEGIN",
		"DECLARE open CURSOR FOR SELECT id FROM t", "DECLARE held CURSOR WITH HOLD FOR SELECT id FROM t", "FETCH open", "FETCH held")
	run(t, admin, "GRANT SELECT ON other TO ann")
	f("MOVE 20000 IN open", "MOVE 20000")
	run(t, admin, "CREATE POLICY few ON t USING (id <= 10)", "ALTER TABLE t ENABLE ROW LEVEL SECURITY", "CREATE MASK words ON t (word) AS HASH")
	f("FETCH open", "ERROR 42501")
	f("ROLLBACK", "ROLLBACK")
	f("EXECUTE rows", "10")
	f("EXECUTE change", "UPDATE 1")

	_, err := ann.Exec(context.Background(), "UPDATE t SET id = -1 WHERE id = 2")
	if refused := (*pgconn.PgError)(nil); !errors.As(err, &refused) || refused.Code != "23514" || refused.Detail != "" {
		t.Errorf("a row that breaks a constraint: %#v", err)
	}
	run(t, admin, "CREATE TABLE parent (id int PRIMARY KEY)", "INSERT INTO parent VALUES (1)", "GRANT ALL ON parent TO ann",
		"CREATE TABLE child (id int REFERENCES parent ON UPDATE CASCADE CHECK (id > 0), word text)", "INSERT INTO child VALUES (1, 'secret')")
	_, err = ann.Exec(context.Background(), "UPDATE parent SET id = -1")
	if refused := (*pgconn.PgError)(nil); !errors.As(err, &refused) || refused.Code != "23514" || refused.Detail != "" {
		t.Errorf("constraint violation caused by a referential action: %#v", err)
	}
	if plan := answer(ann, "EXPLAIN SELECT word FROM t"); !strings.Contains(plan, "'secret'") ||
		strings.Contains(plan, "rows=") || strings.Contains(plan, "egment") {
		t.Errorf("the plan has a secret or figures:\n%s", plan)
	}
	if _, body := callAs(t, n, "broker-addr", "ann", "POST /query/sql",
		`{"sql": "SELECT count(*) FROM t"}`); !strings.Contains(body, `[[10]]`) || !strings.Contains(body, `"totalDocs":0`) {
		t.Errorf("Pinot's answer: %s", body)
	}

	run(t, admin, "REVOKE ALL ON t FROM ann")
	f("EXECUTE rows", "ERROR 42501")
	f("EXECUTE change", "ERROR 42501")
	run(t, admin, "ALTER ROLE ann NOLOGIN")
	testutil.Eventually(t, func() error {
		if ann.Ping(context.Background()) == nil {
			return errors.New("the session of a disabled user is still open")
		}
		return nil
	})
}

// TestRolesOverHTTP creates roles over HTTP and calls the controller as each kind of user.
func TestRolesOverHTTP(t *testing.T) {
	t.Parallel()
	n := startSecuredNode(t, nil)
	f := func(user, route, body string, want int, says string) {
		t.Helper()
		if status, got := callAs(t, n, "controller-addr", user, route,
			strings.ReplaceAll(body, "PW", testPassword)); status != want || !strings.Contains(got, says) {
			t.Errorf("%s %s: %d %.400s, want %d %s", user, route, status, got, want, says)
		}
	}
	admin := login(t, n, "admin")
	run(t, admin, "CREATE TABLE a (x int, y int)", "CREATE TABLE b (x int)", "INSERT INTO a VALUES (1, 2)")
	const files = `{"documents": [
		{"source": "c", "document": {"schemaName": "c", "dimensionFieldSpecs": [{"name": "x", "dataType": "INT"}]}},
		{"source": "c", "document": {"tableName": "c", "tableType": "OFFLINE"}},
		{"source": "ann", "document": {"roleName": "ann", "login": true, "password": "PW", "memberOf": ["staff"], "attributes": {"desk": "eu"}}},
		{"source": "staff", "document": {"roleName": "staff", "grants": [{"on": "table", "name": "c", "privileges": ["select", "operate"]},
			{"on": "table", "name": "a", "columns": ["x"], "privileges": ["select"]}]}}]}`
	f("admin", "POST /v1/apply?dryRun=true", files, 200, `"kind":"role","name":"staff","source":"staff","action":"create"`)
	f("admin", "GET /v1/roles/staff", "", 404, "")
	f("admin", "POST /v1/apply", files, 200, `"changed":true`)
	f("admin", "POST /v1/apply", files, 200, `"changed":false`)
	f("admin", "GET /v1/roles/staff", "", 200, `{"on":"table","name":"a","columns":["x"],"privileges":["SELECT"]}`)
	f("admin", "PUT /v1/roles/staff", `{"memberOf": ["ann"]}`, 409, "circular")
	f("admin", "PUT /v1/roles/ops", `{"login": true, "password": "PW", "memberOf": ["alluvium_operator"]}`, 200, "")
	f("admin", "PUT /v1/roles/x", `{"grants": [{"on": "table", "name": "nope", "privileges": ["select"]}]}`, 400, "nope")
	f("admin", "PUT /v1/roles/x", `{"grants": [{"on": "table", "name": "a", "privileges": ["keys"]}]}`, 400, "keys")
	f("admin", "POST /users", `{"username": "pin", "password": "PW", "role": "USER", "tables": ["a_OFFLINE"], "permissions": ["READ"]}`, 200, "")
	f("admin", "POST /users", `{"username": "old", "password": "PW", "role": "USER"}`, 200, "")

	query := func(sql string) string { return `{"sql": "` + sql + `"}` }
	for _, c := range []struct {
		user, route, body string
		want              int
		says              string
	}{
		{"ann", "POST /sql", query("SELECT x, user_attribute('desk') FROM a"), 200, `[[1,"eu"]]`},
		{"ann", "GET /tables", "", 200, ""},
		{"ann", "GET /tables/a/size", "", 403, `on all rows and columns of table \"a\" (or MONITOR`},
		{"ann", "GET /tables/c/size", "", 200, ""},
		{"ann", "GET /segments/a/any", "", 403, ""},
		{"ann", "GET /instances", "", 403, "MONITOR"},
		{"ann", "POST /segments/c/reload", "", 200, ""},
		{"ann", "POST /segments/a/reload", "", 403, "OPERATE"},
		{"ann", "DELETE /tables/c", "", 403, "OPERATE"},
		{"ann", "PUT /users/ann", `{"tables": ["b"]}`, 403, ""},
		{"ann", "PUT /v1/roles/ann", `{"admin": true}`, 403, ""},
		{"pin", "POST /sql", query("SELECT y FROM a"), 200, `[[2]]`},
		{"pin", "GET /auth/verify?tableName=b", "", 200, "false"},
		{"pin", "GET /v1/roles/ann", "", 404, ""},
		{"old", "GET /v1/roles/ann", "", 200, `"memberOf":["staff"]}`},
		{"old", "GET /auth/verify?tableName=b", "", 200, "true"},
		{"old", "GET /instances", "", 200, ""},
		{"ops", "GET /tables/a/size", "", 200, ""},
		{"ops", "GET /segments/a/any", "", 403, ""},
		{"ops", "GET /auth/verify?tableName=a", "", 200, "false"},
		{"ops", "POST /v1/tables/a/clone", `{"name": "copy"}`, 403, ""},
		{"ops", "POST /users", `{"username": "me", "password": "PW", "role": "ADMIN"}`, 403, ""},
		{"ops", "DELETE /tables/b", "", 200, ""},
		{"admin", "DELETE /users/pin", "", 200, ""},
	} {
		f(c.user, c.route, c.body, c.want, c.says)
	}

	// The backing table of a materialized view is protected like its source tables.
	run(t, admin, "CREATE VIEW between_them AS SELECT * FROM a", "CREATE MATERIALIZED VIEW kept AS SELECT y FROM between_them")
	store := answer(admin, "SELECT table_name FROM system.tables WHERE table_name LIKE 'kept%'")
	f("old", "GET /segments/"+store+"/any", "", 403, "ownership")
	run(t, admin, "ALTER MATERIALIZED VIEW kept OWNER TO old")
	f("old", "GET /segments/"+store+"/any", "", 404, "has no segment")
	const preview, record = "POST /v1/tables/a/preview", `{"record": "{}"}`
	f("ann", preview, record, 403, "MONITOR")
	f("old", preview, record, 422, "")
	run(t, admin, "CREATE MASK ys ON a (y) AS NULL")
	f("old", preview, record, 403, "")
	f("ops", preview, record, 422, "")
	f("old", "GET /segments/"+store+"/any", "", 403, "permission denied")
	f("old", "GET /tables/"+store+"/size", "", 403, "")
	f("ops", "GET /tables/"+store+"/size", "", 200, "")

	// A copy of a table does not inherit its policies, and returns no rows until it gets its own.
	f("old", "GET /v1/policies", "", 200, `"column":"y","mask":"NULL"`)
	f("admin", "POST /v1/tables/a/clone", `{"name": "copy"}`, 200, "")
	if got := answer(login(t, n, "old"), "SELECT count(*) FROM copy"); got != "0" {
		t.Errorf("rows of the clone: %s", got)
	}
}
