package node

import (
	"encoding/json"
	"io"
	"net/http"
	"testing"
	"time"
)

// The table would replace the schema that an operator has stored for a table of their own.
func TestUserCannotTakeNameOfStoredSchema(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "GRANT CREATE ON SCHEMA public TO eve")
	run(t, f.eve, "SET search_path = public", "CREATE TABLE dropped (n int)", "DROP TABLE dropped", "CREATE TABLE own (n int)")
	for _, c := range []struct{ name, before, after, want string }{
		{"direct", "SELECT 1", "CREATE TABLE direct (n int)", "ERROR 42P07"},
		{"dropped", "SELECT 1", "UNDROP TABLE dropped", "ERROR 42P07"},
		{"created", "BEGIN; CREATE TABLE created AS SELECT 1 AS n", "COMMIT", "ERROR 40001"},
		{"renamed", "BEGIN; ALTER TABLE own RENAME TO renamed", "COMMIT", "ERROR 40001"},
	} {
		run(t, f.eve, c.before)
		doc := `{"schemaName": "` + c.name + `", "dimensionFieldSpecs": [{"name": "stored", "dataType": "INT"}]}`
		f.expectHTTP("admin", "POST /schemas", doc, "successfully added", true)
		f.expect(f.eve, c.after, c.want)
		f.expectHTTP("admin", "GET /schemas/"+c.name, "", `"stored"`, true)
	}
	run(t, f.admin, "UNDROP TABLE dropped")
}

func TestReassignOwnedCoversDroppedTables(t *testing.T) {
	f := newAccessFixture(t, nil)
	bob := f.newUser("bob", "")
	run(t, f.admin, "GRANT CREATE ON SCHEMA public TO eve, bob")
	run(t, f.eve, "CREATE TABLE public.t (n serial)", "INSERT INTO public.t DEFAULT VALUES", "DROP TABLE public.t")
	run(t, f.admin, "BEGIN", "REASSIGN OWNED BY eve TO bob", "COMMIT")
	f.expect(f.eve, "UNDROP TABLE public.t", permissionDenied)
	f.expect(f.eve, "PURGE DROPPED TABLE public.t", permissionDenied)
	f.expect(bob, "UNDROP TABLE t", "UNDROP TABLE")
	f.expect(bob, "SELECT n, nextval('t_n_seq') > 1 FROM t", "1|t")
	f.expect(f.eve, "TABLE public.t", permissionDenied)
	f.expect(f.eve, "SELECT nextval('public.t_n_seq')", permissionDenied)
}

func TestDropOwnedCoversDroppedTables(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "GRANT CREATE ON SCHEMA public TO PUBLIC", "GRANT SELECT ON vault TO eve", "DROP TABLE vault")
	run(t, f.eve, "CREATE TABLE public.early (n int)", "CREATE TABLE public.late (n int)", "DROP TABLE public.early")
	run(t, f.admin, "DROP OWNED BY eve")
	for _, table := range []string{"early", "late", "vault"} {
		f.expect(f.eve, "UNDROP TABLE "+table, permissionDenied)
		f.expect(f.admin, "UNDROP TABLE "+table, "UNDROP TABLE")
		f.expect(f.eve, "TABLE "+table, permissionDenied)
	}
}

func TestPutRoleCoversDroppedTables(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "CREATE ROLE staff ROLE eve", "GRANT SELECT ON vault TO staff", "DROP TABLE vault")
	f.expectHTTP("admin", "PUT /v1/roles/staff", `{}`, "has been applied", true)
	f.expect(f.admin, "UNDROP TABLE vault", "UNDROP TABLE")
	f.expect(f.eve, "TABLE vault", permissionDenied)
}

func TestDeniedDropKeepsTemporaryObjects(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "CREATE TABLE public.theirs (n int)", "GRANT SELECT ON public.theirs TO eve")
	run(t, f.eve, "CREATE TEMP TABLE scratch AS SELECT 1 AS n", "CREATE TEMP VIEW mine AS SELECT count(*) FROM public.theirs")
	f.expect(f.eve, "DROP TABLE scratch, public.theirs CASCADE", "ERROR 42501")
	f.expect(f.eve, "SELECT n FROM scratch", "1")
	f.expect(f.eve, "SELECT * FROM mine", "0")
}

// A view with its own retention must not stay with a user who no longer owns its table, in either order of the commits.
func TestKeepingViewConflictsWithChangeOfOwner(t *testing.T) {
	f := newAccessFixture(t, nil)
	const (
		view     = "CREATE MATERIALIZED VIEW daily WITH (retention = '1 year') AS SELECT at::date, count(*) FROM calls GROUP BY 1"
		transfer = "ALTER TABLE eve.calls OWNER TO bob"
	)
	run(t, f.eve, "SET search_path = eve", "CREATE TABLE calls (at timestamp) WITH (time_column = at, retention = '1 day')")
	run(t, f.admin, "CREATE ROLE bob", "BEGIN", transfer)
	run(t, f.eve, view)
	f.expect(f.admin, "COMMIT", "ERROR 40001")

	run(t, f.eve, "DROP MATERIALIZED VIEW daily", "BEGIN", view)
	run(t, f.admin, transfer)
	f.expect(f.eve, "COMMIT", "ERROR 40001")
}

func TestTokenDoesNotPassToNewRoleOfSameName(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "CREATE ROLE customer IN ROLE alluvium_admin")
	_, body := callAs(t, f.n, "controller-addr", "admin", "POST /v1/tokens", `{"roles": ["customer"]}`)
	var created struct{ Token string }
	if err := json.Unmarshal([]byte(body), &created); err != nil {
		t.Fatal(err)
	}
	expect := func(want int) {
		t.Helper()
		for flag, route := range map[string]string{"broker-addr": "GET /query/sql?sql=TABLE+vault&queryOptions=dialect%3Dpostgres", "controller-addr": "GET /tables/vault"} {
			if status, got := ask(t, f.n, flag, route, func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+created.Token) }); status != want {
				t.Errorf("%s: got %d %.200s, want %d", route, status, got, want)
			}
		}
	}
	expect(http.StatusOK)
	run(t, f.admin, "DROP ROLE customer", "CREATE ROLE customer IN ROLE alluvium_admin")
	expect(http.StatusForbidden)
}

// A client decides when its body arrives, so it can wait until the table that it has named is renamed.
func TestPurgeChecksRenamedTable(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "GRANT ERASE ON DATABASE alluvium TO eve")
	body, send := io.Pipe()
	go func() {
		defer send.Close()
		io.WriteString(send, " ") // returns once the handler reads the body
		f.expect(f.admin, "ALTER TABLE vault RENAME TO renamed", "ALTER TABLE")
		io.WriteString(send, `{"where": "pin = 4711"}`)
	}()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+f.n.Addr("controller-addr")+"/v1/tables/vault/purge", body)
	if err != nil {
		t.Fatal(err)
	}
	req.SetBasicAuth("eve", testPassword)
	req.Header.Set("Expect", "100-continue")
	res, err := (&http.Transport{ExpectContinueTimeout: time.Minute, DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusForbidden {
		t.Errorf("got %s, want 403", res.Status)
	}
}
