package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// accessFixture is a node with an administrator and the user eve, who has only her own schema.
type accessFixture struct {
	*testing.T
	n          *Node
	admin, eve *pgx.Conn
}

func newAccessFixture(t *testing.T, change func(*Config)) *accessFixture {
	testutil.Slow(t)
	t.Parallel()
	f := &accessFixture{T: t, n: startSecuredNode(t, change)}
	f.admin = login(t, f.n, "admin")
	f.eve = f.newUser("eve", "")
	run(t, f.admin, "CREATE SCHEMA AUTHORIZATION eve", "CREATE TABLE vault AS SELECT 4711 AS pin, 'a' AS tenant")
	return f
}

func (f *accessFixture) newUser(name, options string) *pgx.Conn {
	f.Helper()
	run(f, f.admin, "CREATE USER "+name+" PASSWORD '"+testPassword+"' "+options)
	return login(f, f.n, name)
}

func (f *accessFixture) expect(conn *pgx.Conn, sql, want string) {
	f.Helper()
	if got := answer(conn, sql); got != want {
		f.Errorf("%s: %s: got %.300s, want %s", conn.Config().User, sql, got, want)
	}
}

// expectHTTP calls the controller and checks whether the response contains a string.
func (f *accessFixture) expectHTTP(user, route, body, text string, want bool) {
	f.Helper()
	if status, got := callAs(f, f.n, "controller-addr", user, route, body); strings.Contains(got, text) != want {
		f.Errorf("%s: %s: got %d %.400s, want contains(%q) = %t", user, route, status, got, text, want)
	}
}

const permissionDenied = "ERROR 42501"

func TestDefinitionsAreLimitedToTheirOwner(t *testing.T) {
	f := newAccessFixture(t, nil)
	bob := f.newUser("bob", "IN ROLE alluvium_analyst, pg_write_all_data")
	run(t, f.admin, "CREATE SEQUENCE tickets", "CREATE FUNCTION helper() RETURNS int LANGUAGE sql AS 'SELECT pin FROM vault'",
		"CREATE VIEW relayed AS SELECT * FROM vault")
	run(t, f.eve, "CREATE SEQUENCE eve.s",
		"CREATE VIEW eve.plain AS SELECT pin FROM vault",
		"CREATE VIEW eve.invoker WITH (security_invoker) AS SELECT pin FROM vault",
		"CREATE VIEW eve.indirect AS SELECT helper()",
		"CREATE FUNCTION eve.f() RETURNS int LANGUAGE sql AS 'SELECT pin FROM vault'")
	reads := func(want string) {
		t.Helper()
		for _, sql := range []string{"TABLE eve.plain", "TABLE eve.invoker", "TABLE eve.indirect", "SELECT eve.f()"} {
			f.expect(f.admin, sql, want)
			f.expect(bob, sql, want)
		}
	}
	reads(permissionDenied)
	run(t, f.admin, "GRANT SELECT (tenant) ON vault TO eve")
	reads(permissionDenied)
	run(t, f.admin, "GRANT SELECT ON vault, relayed TO eve")
	reads("4711")
	run(t, f.eve, "CREATE VIEW eve.nested AS SELECT pin FROM relayed")
	run(t, f.admin, "CREATE MASK m ON vault (pin) TO eve AS NULL")
	reads(permissionDenied)
	f.expect(f.admin, "TABLE eve.nested", permissionDenied)
	f.expect(f.eve, "TABLE eve.plain", "NULL")
	run(t, f.admin, "DROP MASK m ON vault", "CREATE POLICY p ON vault TO bob USING (true)", "ALTER TABLE vault ENABLE ROW LEVEL SECURITY")
	reads(permissionDenied)
	run(t, f.admin, "REVOKE ALL ON vault FROM eve", "ALTER TABLE vault DISABLE ROW LEVEL SECURITY")

	for call, want := range map[string]string{
		"nextval('eve.s')":                           "1",
		"nextval('tickets')":                         permissionDenied,
		"setval('eve.s', 7)":                         permissionDenied,
		"set_config('application_name', 'x', false)": permissionDenied,
		"pg_terminate_backend(1)":                    permissionDenied,
	} {
		run(t, f.eve, "CREATE VIEW eve.effect AS SELECT "+call)
		f.expect(f.admin, "TABLE eve.effect", want)
		run(t, f.eve, "DROP VIEW eve.effect")
	}

	run(t, f.eve, "CREATE TABLE eve.numbered (id serial, x int)", "CREATE TABLE eve.trap (x int, y bigint DEFAULT setval('tickets', 9))",
		"CREATE TABLE eve.filtered AS SELECT 4711 AS guess", "CREATE POLICY p ON eve.filtered USING (guess IN (SELECT pin FROM vault))",
		"ALTER TABLE eve.filtered ENABLE ROW LEVEL SECURITY")
	f.expect(f.admin, "INSERT INTO eve.numbered (x) VALUES (1)", "INSERT 0 1")
	f.expect(f.admin, "INSERT INTO eve.trap (x) VALUES (1)", permissionDenied)
	f.expect(bob, "TABLE eve.filtered", permissionDenied)
	run(t, f.admin, "SELECT nextval('tickets')")
	for call, want := range map[string]string{"currval('eve.s')": "INSERT 0 1", "currval('tickets')": permissionDenied, "lastval()": permissionDenied} {
		run(t, f.eve, "CREATE TABLE eve.copied (x int, y bigint DEFAULT "+call+")")
		f.expect(f.admin, "INSERT INTO eve.copied (x) VALUES (1)", want)
		run(t, f.eve, "DROP TABLE eve.copied")
	}
	run(t, f.eve, "CREATE FUNCTION eve.next() RETURNS bigint LANGUAGE sql AS $$SELECT setval('tickets', 9)$$")
	run(t, f.admin, "CREATE TABLE borrowed (x int, y bigint)", "CREATE TABLE orders (id serial, x int)")
	f.expect(f.admin, "ALTER TABLE borrowed ALTER y SET DEFAULT eve.next(); INSERT INTO borrowed (x) VALUES (1)", permissionDenied)
	f.expect(bob, "INSERT INTO orders (x) VALUES (1)", "INSERT 0 1")

	// Even if an administrator runs REFRESH, system tables show only what the view's owner may see.
	run(t, f.eve, "CREATE MATERIALIZED VIEW eve.seen AS SELECT rolname::text FROM pg_roles WHERE rolname = 'bob'")
	run(t, f.admin, "REFRESH MATERIALIZED VIEW eve.seen")
	f.expect(f.eve, "SELECT count(*) FROM eve.seen", "0")
	run(t, f.eve, "CREATE MATERIALIZED VIEW eve.drawn AS SELECT last_value FROM pg_sequences WHERE sequencename = 'tickets'")
	run(t, f.admin, "REFRESH MATERIALIZED VIEW eve.drawn")
	f.expect(f.eve, "TABLE eve.drawn", "NULL")
	f.expect(f.admin, "SELECT count(*) FROM pg_roles WHERE rolname = 'bob'", "1")
}

func TestDashboardsAreLimitedToTheirAuthor(t *testing.T) {
	f := newAccessFixture(t, nil)
	board := func(sql string) string {
		return fmt.Sprintf(`{"title": "Board", "panels": [{"title": "p", "sql": %q}]}`, sql)
	}
	f.expectHTTP("eve", "PUT /v1/dashboards/bait", board("SELECT 1"), "DASHBOARD", true)
	f.expectHTTP("eve", "PUT /v1/savedQueries/bait", `{"title": "", "sql": "SELECT 1"}`, "DASHBOARD", true)
	run(t, f.admin, "GRANT DASHBOARD ON DATABASE alluvium TO eve")
	const panel = "POST /v1/dashboards/bait/panels/0"
	for _, sql := range []string{
		"SELECT pin FROM vault", "SET ROLE admin; SELECT pin FROM vault", "SELECT * FROM system.instances",
		"SELECT set_config('application_name', 'x', false)",
	} {
		f.expectHTTP("eve", "PUT /v1/dashboards/bait", board(sql), "Board", true)
		f.expectHTTP("admin", panel, "{}", "permission denied", true)
	}
	f.expectHTTP("admin", "PUT /v1/dashboards/bait", board("SELECT pin FROM vault"), "Board", true)
	f.expectHTTP("admin", panel, "{}", "permission denied", true)

	f.expectHTTP("admin", "PUT /v1/dashboards/pins", board("SELECT pin FROM vault"), "Board", true)
	f.expectHTTP("admin", "PUT /v1/savedQueries/pins", `{"title": "", "sql": "SELECT pin FROM vault"}`, "vault", true)
	listed := func(want bool) {
		t.Helper()
		f.expectHTTP("eve", "GET /v1/dashboards", "", "pins", want)
		f.expectHTTP("eve", "GET /v1/dashboards/pins", "", "vault", want)
		f.expectHTTP("eve", "GET /v1/savedQueries", "", "vault", want)
	}
	listed(false)
	run(t, f.admin, "GRANT SELECT ON vault TO eve")
	listed(true)
	f.expectHTTP("admin", panel, "{}", "4711", true)

	// A new user who reuses the dropped author's name does not own the dashboard, and its queries
	// do not run with that user's privileges.
	run(t, f.admin, "DROP OWNED BY eve", "DROP USER eve")
	f.newUser("eve", "IN ROLE pg_read_all_data")
	f.expectHTTP("eve", "GET /v1/dashboards", "", "bait", false)
	f.expectHTTP("admin", panel, "{}", "4711", false)
}

func TestSideChannels(t *testing.T) {
	f := newAccessFixture(t, nil)
	ana := f.newUser("ana", "IN ROLE alluvium_analyst")
	run(t, f.admin, "CREATE VIEW mine WITH (security_barrier) AS SELECT * FROM vault WHERE tenant = 'b'", "GRANT SELECT ON mine TO eve",
		"CREATE TABLE pay (who text, salary int, vf date, vt date, KEY (who), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING",
		"SET commit_message = 'raise'", "PUT INTO pay VALUES ('x', 4711, '2000-01-01', NULL)", "GRANT SELECT, INSERT, UPDATE ON pay TO eve")
	f.expect(f.eve, "EXPLAIN ANALYZE SELECT * FROM mine WHERE pin > 5", permissionDenied)
	run(t, f.admin, "EXPLAIN ANALYZE SELECT * FROM mine WHERE pin > 5")

	const guess = "PUT INTO pay VALUES ('x', 4711, '2000-01-01', NULL) SKIP UNCHANGED"
	const commits = "SELECT message, rows FROM system.commits ORDER BY commit LIMIT 1"
	f.expect(f.eve, commits, "raise|1")
	f.expect(f.eve, guess, "INSERT 0 0")
	run(t, f.admin, "CREATE MASK m ON pay (salary) AS NULL")
	f.expect(f.eve, guess, permissionDenied)
	f.expect(f.eve, commits, "NULL|NULL")
	f.expect(ana, commits, "NULL|NULL")

	f.expectHTTP("admin", "POST /v1/tables/vault/purge", `{"where": "tenant = 'forgotten'"}`, "forgotten", true)
	var task string
	testutil.Eventually(t, func() error {
		return f.admin.QueryRow(context.Background(), "SELECT job_id::text FROM system.jobs WHERE kind = 'PurgeTask'").Scan(&task)
	})
	shown := func(want bool) {
		t.Helper()
		f.expectHTTP("ana", "GET /v1/jobs/"+task+"/subtasks", "", "forgotten", want)
		f.expectHTTP("ana", "GET /v1/jobs", "", "forgotten", want)
		f.expect(ana, "SELECT count(*) > 0 FROM system.jobs WHERE parameters::text LIKE '%forgotten%'", fmt.Sprint(want)[:1])
	}
	shown(true)
	run(t, f.admin, "CREATE MASK m ON vault (tenant) AS NULL", "GRANT ERASE ON DATABASE alluvium TO ana")
	shown(false)
	f.expectHTTP("ana", "POST /v1/tables/vault/purge", `{"where": "tenant = 'a'", "dryRun": true}`, "403", true)

	run(t, f.admin, "GRANT SELECT ON mine TO ana", "ALTER ROLE ana SET statement_timeout = '1h'")
	run(t, ana, "SELECT pg_advisory_lock(7303)")
	for _, sql := range []string{
		"pg_locks WHERE objid = 7303", "pg_authid WHERE rolname = 'ana'", "pg_shadow WHERE usename = 'ana'",
		fmt.Sprint("pg_stat_ssl WHERE NOT ssl AND pid = ", ana.PgConn().PID()),
		"pg_roles WHERE rolname = 'ana'", "pg_user WHERE usename = 'ana'", "pg_auth_members", "pg_db_role_setting", "pg_stat_activity WHERE usename = 'ana'",
		"information_schema.table_privileges WHERE grantee = 'ana'", "information_schema.table_privileges WHERE table_name = 'mine' AND grantee = 'ana'",
	} {
		f.expect(f.eve, "SELECT count(*) FROM "+sql, "0")
		f.expect(f.admin, "SELECT count(*) FROM "+sql, "1")
	}
	f.expect(f.eve, "SELECT count(*) FROM pg_roles WHERE rolname = 'eve'", "1")
	for _, route := range []string{"GET /users", "GET /v1/roles"} {
		f.expectHTTP("eve", route, "", `"ana"`, false)
		f.expectHTTP("eve", route, "", `"eve"`, true)
	}
}

// pg_dump fails if pg_roles lacks the owner of any object.
func TestOwnersAreInPgRoles(t *testing.T) {
	f := newAccessFixture(t, nil)
	bob := f.newUser("bob", "")
	run(t, f.admin, "CREATE ROLE coder", "CREATE FUNCTION one() RETURNS int LANGUAGE sql AS 'SELECT 1'", "ALTER FUNCTION one() OWNER TO coder",
		"CREATE ROLE keeper", "ALTER TABLE vault OWNER TO keeper", "CREATE ROLE planner",
		"ALTER DEFAULT PRIVILEGES FOR ROLE planner GRANT SELECT ON TABLES TO eve")
	f.expect(bob, `SELECT count(*) FROM (SELECT nspowner FROM pg_namespace UNION SELECT relowner FROM pg_class UNION SELECT proowner FROM pg_proc
		UNION SELECT defaclrole FROM pg_default_acl EXCEPT SELECT oid FROM pg_roles) missing`, "0")
}

func TestTimeBoundaryNeedsPrivileges(t *testing.T) {
	f := newAccessFixture(t, nil)
	kafka, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "h"))
	if err != nil {
		t.Fatal(err)
	}
	defer kafka.Close()
	run(t, f.admin, "CREATE TABLE h (id int, ts timestamp) WITH (stream = kafka, stream.topic = 'h', stream.brokers = '"+
		kafka.ListenAddrs()[0]+"', time_column = ts)")
	f.expectHTTP("admin", "POST /tables", `{"tableName": "h", "tableType": "OFFLINE", "segmentsConfig": {"timeColumnName": "ts"}}`, `"error"`, false)
	const upload = "--B\r\nContent-Disposition: form-data; name=\"file\"; filename=\"f\"\r\n\r\nid,ts\n1,2025-06-07 08:09:10\n\r\n--B--\r\n"
	status, got := ask(t, f.n, "controller-addr",
		"POST /ingestFromFile?tableNameWithType=h_OFFLINE&batchConfigMapStr="+url.QueryEscape(`{"inputFormat":"csv"}`),
		func(r *http.Request) {
			r.SetBasicAuth("admin", testPassword)
			r.Header.Set("Content-Type", "multipart/form-data; boundary=B")
			r.Body, r.ContentLength = io.NopCloser(strings.NewReader(upload)), int64(len(upload))
		})
	if status != http.StatusOK {
		t.Fatal(status, got)
	}
	sees := func(user string, want bool) error {
		if _, got := callAs(t, f.n, "broker-addr", user, "GET /debug/timeBoundary/h", ""); strings.Contains(got, "2025-06") != want {
			return fmt.Errorf("%s: got %s, want the boundary: %t", user, got, want)
		}
		return nil
	}
	testutil.Eventually(t, func() error { return sees("admin", true) })
	withoutGrant := sees("eve", false)
	run(t, f.admin, "GRANT SELECT ON h TO eve")
	withGrant := sees("eve", true)
	run(t, f.admin, "CREATE MASK m ON h (ts) AS NULL")
	if err := errors.Join(withoutGrant, withGrant, sees("eve", false)); err != nil {
		t.Error(err)
	}
}

func TestRevocation(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "GRANT SELECT ON vault TO eve")
	f.expectHTTP("admin", "POST /instances", `{"host": "127.0.0.1", "port": 1, "type": "BROKER"}`, "Broker_", true)
	f.expect(f.admin, "REVOKE SELECT ON vault FROM eve", "REVOKE")

	old := f.newUser("bob", "CONNECTION LIMIT 1")
	f.expect(f.admin, "SELECT rolconnlimit FROM pg_roles WHERE rolname = 'bob'", "1")
	if _, err := pgx.ConnectConfig(context.Background(), old.Config()); sqlState(err) != "53300" {
		t.Errorf("a connection above the limit: %v", err)
	}
	run(t, f.admin, "ALTER USER bob PASSWORD 'another password' CONNECTION LIMIT -1")
	f.expect(old, "SELECT 1", "1")
	run(t, f.admin, "BEGIN", "DROP USER bob", "CREATE USER bob SUPERUSER PASSWORD '"+testPassword+"'", "COMMIT")
	if got := answer(old, "SELECT pin FROM vault"); !strings.HasPrefix(got, "ERROR") {
		t.Errorf("the dropped user read %s", got)
	}
	testutil.Eventually(t, func() error {
		if old.Ping(context.Background()) == nil {
			return errors.New("the session of a dropped user is still open")
		}
		return nil
	})
}

// logBuffer is a log destination that is safe for concurrent use.
type logBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}

func TestLogOmitsConstants(t *testing.T) {
	for _, constants := range []bool{false, true} {
		t.Run(fmt.Sprint(constants), func(t *testing.T) {
			var log logBuffer
			f := newAccessFixture(t, func(c *Config) {
				c.LogConstants, c.Logger = constants, slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
			})
			f.expect(f.admin, "SELECT pin FROM vault WHERE tenant = 'confidential'", "SELECT 0")
			f.expect(f.admin, "SELECT (tenant || 'confidential')::int FROM vault", "ERROR 22P02")
			testutil.Eventually(t, func() error {
				if !strings.Contains(log.String(), "query failed") {
					return errors.New("the failed query is not in the log")
				}
				return nil
			})
			if got := strings.Contains(log.String(), "confidential"); got != constants {
				t.Errorf("the log has the constant: %t, want %t", got, constants)
			}
		})
	}
}

// A request for a lock blocks other sessions while it waits, and an ALTER that finds nothing to change keeps its lock.
func TestPrivilegesAreCheckedBeforeLocking(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "CREATE MATERIALIZED VIEW pins AS SELECT pin FROM vault", "GRANT TRUNCATE ON vault TO eve")
	run(t, f.eve, "SET lock_timeout = '1ms'")
	if _, err := f.eve.Prepare(t.Context(), "empty", "TRUNCATE vault"); err != nil {
		t.Fatal(err)
	}
	run(t, f.admin, "REVOKE TRUNCATE ON vault FROM eve", "BEGIN", "LOCK TABLE vault IN ACCESS SHARE MODE", "REFRESH MATERIALIZED VIEW pins")
	for _, sql := range []string{
		"ALTER TABLE vault SET SCHEMA public", "ALTER INDEX IF EXISTS vault RENAME TO other", "DROP TABLE vault", "REFRESH MATERIALIZED VIEW pins",
	} {
		f.expect(f.eve, sql, permissionDenied)
	}
	var denied *pgconn.PgError
	if _, err := f.eve.Exec(t.Context(), "empty"); !errors.As(err, &denied) || denied.Code != "42501" {
		t.Errorf("a prepared TRUNCATE after REVOKE: got %v, want permission denied", err)
	}
}
