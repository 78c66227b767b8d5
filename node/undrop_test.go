package node

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// noticesOf runs a statement in a new session like conn's, and returns its notices.
func noticesOf(t *testing.T, conn *pgx.Conn, sql string) string {
	t.Helper()
	var notices []string
	cfg := conn.Config()
	cfg.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { notices = append(notices, n.Message) }
	other, err := pgx.ConnectConfig(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close(t.Context())
	run(t, other, sql)
	return strings.Join(notices, "\n")
}

func TestUndropRestoresDefinition(t *testing.T) {
	conn := connect(t, sharedNode(t))
	run(t, conn, `CREATE SCHEMA undrop; SET search_path = undrop;
		CREATE TABLE owners (id int PRIMARY KEY);
		CREATE TABLE pets (id serial PRIMARY KEY, name text UNIQUE DEFAULT 'rex' CHECK (name <> ''), mother int REFERENCES pets, owner int REFERENCES owners);
		CREATE TABLE visits (pet int REFERENCES pets);
		CREATE INDEX by_owner ON pets (owner); COMMENT ON COLUMN pets.name IS 'given';
		CREATE VIEW named AS SELECT name FROM pets; CREATE MATERIALIZED VIEW stored WITH (refresh = manual) AS TABLE pets`,
		`INSERT INTO pets (name) VALUES ('tom')`, `BEGIN; INSERT INTO pets (name) VALUES ('last'); DROP TABLE pets CASCADE; COMMIT`,
		`BEGIN; CREATE TABLE undone AS SELECT 1; ROLLBACK`, `CREATE TABLE brief (n int); DROP TABLE brief`,
		`CREATE TABLE pets AS SELECT 'newer' AS name`)
	runScript(t, conn, `
SELECT table_name, column_names, expires_at - dropped_at FROM system.dropped_tables WHERE table_name LIKE 'undrop.%'
> undrop.pets|{id,name,mother,owner}|1 day
UNDROP TABLE pets
> ERROR 42P07
DROP TABLE pets
> DROP TABLE
SELECT 1; UNDROP TABLE pets
> ERROR 25001
UNDROP TABLE pets
> UNDROP TABLE
TABLE pets
> newer
ALTER TABLE pets RENAME TO newer; CREATE SEQUENCE pets_id_seq
> ALTER TABLE
> CREATE SEQUENCE
UNDROP TABLE pets
> ERROR 42P07
DROP SEQUENCE pets_id_seq
> DROP SEQUENCE
`)
	notices := noticesOf(t, conn, "UNDROP TABLE undrop.pets")
	for _, want := range []string{"view undrop.named", "materialized view undrop.stored", "visits_pet_fkey on table undrop.visits", "pets_owner_fkey"} {
		if !strings.Contains(notices, want) {
			t.Errorf("the notices lack %q: %s", want, notices)
		}
	}
	runScript(t, conn, `
INSERT INTO pets (owner) VALUES (99) RETURNING id > 2
> t
SELECT string_agg(name, ' ' ORDER BY id), col_description('pets'::regclass, 2) FROM pets
> tom last rex|given
INSERT INTO pets (name) VALUES ('tom')
> ERROR 23505
INSERT INTO pets (name) VALUES ('')
> ERROR 23514
INSERT INTO pets (name, mother) VALUES ('kit', 99999)
> ERROR 23503
DROP INDEX by_owner; DROP SCHEMA undrop CASCADE
> DROP INDEX
> DROP SCHEMA
UNDROP TABLE pets
> ERROR 3F000
CREATE SCHEMA undrop
> CREATE SCHEMA
UNDROP TABLE pets
> UNDROP TABLE
SELECT count(*) FROM pets
> 3
PURGE DROPPED TABLE newer
> PURGE DROPPED TABLE
UNDROP TABLE newer
> ERROR 42P01
`)
}

func TestUndropKeepsProtections(t *testing.T) {
	f := newAccessFixture(t, nil)
	bob := f.newUser("bob", "")
	f.newUser("gone", "")
	run(t, f.eve, `GRANT USAGE ON SCHEMA eve TO PUBLIC; CREATE TABLE eve.t AS SELECT g AS n, 'secret' AS s FROM generate_series(1, 3) g;
		CREATE TABLE eve.allowed AS SELECT 1 AS n; CREATE FUNCTION eve.hide(text) RETURNS text LANGUAGE sql AS 'SELECT left($1, 1)';
		GRANT SELECT ON eve.t, eve.allowed TO bob, gone; ALTER TABLE eve.t ENABLE ROW LEVEL SECURITY;
		CREATE POLICY low ON eve.t TO bob, gone USING (n < 3);
		CREATE POLICY listed ON eve.t AS RESTRICTIVE USING (n IN (SELECT n FROM eve.allowed))`,
		`CREATE MASK short ON eve.t (s) TO PUBLIC AS (eve.hide(s))`)
	f.expect(bob, "TABLE eve.t", "1|s")

	run(t, f.eve, "DROP TABLE eve.t")
	run(t, f.admin, "DROP TABLE vault", "REVOKE ALL ON eve.allowed FROM gone", "DROP ROLE gone")
	namesake := f.newUser("gone", "")
	f.expect(bob, "SELECT count(*) FROM system.dropped_tables", "0")
	f.expect(f.eve, "SELECT table_name, owner, dropped_by FROM system.dropped_tables", "eve.t|eve|eve")
	for _, verb := range []string{"UNDROP", "PURGE DROPPED"} {
		f.expect(bob, verb+" TABLE eve.t", permissionDenied)
		f.expect(f.eve, verb+" TABLE vault", permissionDenied)
	}
	run(t, f.eve, "UNDROP TABLE eve.t")
	f.expect(bob, "TABLE eve.t", "1|s")
	f.expect(namesake, "TABLE eve.t", permissionDenied)

	// CASCADE drops the policy and the mask before their table.
	run(t, f.admin, "DROP SCHEMA eve CASCADE", "CREATE SCHEMA AUTHORIZATION eve", "GRANT USAGE ON SCHEMA eve TO PUBLIC")
	if got := noticesOf(t, f.eve, "UNDROP TABLE eve.t"); !strings.Contains(got, `"short" now hides`) {
		t.Errorf("notices: %s", got)
	}
	f.expect(bob, "SELECT count(*) FROM eve.t", "0")
	run(t, f.eve, "DROP POLICY listed ON eve.t")
	f.expect(bob, "SELECT * FROM eve.t ORDER BY n", "1|NULL\n2|NULL")
}

func TestUndropBindsNoOtherFunction(t *testing.T) {
	f := newAccessFixture(t, nil)
	bob := f.newUser("bob", "")
	run(t, f.admin, "CREATE SCHEMA AUTHORIZATION bob", "GRANT USAGE ON SCHEMA bob TO PUBLIC")
	function := func(verb, name, body string) string {
		return verb + " FUNCTION " + name + "(bigint) RETURNS bigint LANGUAGE sql AS 'SELECT " + body + "'"
	}
	run(t, bob, function("CREATE", "bob.lurking", "666"), function("CREATE", "bob.shared", "$1 + 4"))
	for _, name := range []string{"kept", "renewed", "lurking", "gone"} {
		run(t, f.eve, function("CREATE", "eve."+name, "$1"))
	}
	run(t, f.eve, "CREATE SEQUENCE eve.tickets", `CREATE TABLE eve.t (id serial, n bigint CONSTRAINT positive CHECK (kept(n) > 0),
		own bigint DEFAULT kept(0) + nextval('eve.t_id_seq'), lent bigint DEFAULT bob.shared(1), ticket bigint DEFAULT nextval('eve.tickets'),
		copy bigint GENERATED ALWAYS AS (renewed(n)) STORED, taken bigint DEFAULT lurking(1), CONSTRAINT small CHECK (gone(n) < 5))`,
		"CREATE UNIQUE INDEX once ON eve.t (renewed(n))", "DROP TABLE eve.t",
		"DROP FUNCTION eve.renewed, eve.lurking, eve.gone", "DROP SEQUENCE eve.tickets", "CREATE SEQUENCE eve.tickets",
		function("CREATE", "eve.renewed", "666"), function("CREATE OR REPLACE", "eve.renewed", "667"), function("CREATE OR REPLACE", "eve.kept", "$1 + 0"))
	notices := noticesOf(t, f.eve, "UNDROP TABLE eve.t")
	for _, want := range []string{"column ticket", "column copy", "column taken", "constraint small", "index once"} {
		if !strings.Contains(notices, want) {
			t.Errorf("the notices lack %q: %s", want, notices)
		}
	}
	run(t, f.eve, "INSERT INTO eve.t (n) VALUES (7), (8)")
	f.expect(f.eve, "SELECT DISTINCT id > 0, own > 0, lent, ticket, copy, taken FROM eve.t", "t|t|5|NULL|NULL|NULL")
	if _, err := f.eve.Exec(t.Context(), "INSERT INTO eve.t (n) VALUES (0)"); sqlState(err) != "23514" {
		t.Errorf("got %v, want a violation of the check", err)
	}
}

// A sequence can get its name from a rename, or from the undrop of its table.
func TestUndropBindsNoOlderSequence(t *testing.T) {
	f := newAccessFixture(t, nil)
	run(t, f.admin, "CREATE TABLE first (id serial)", "ALTER TABLE first RENAME TO early", "DROP TABLE early",
		"CREATE SEQUENCE first_id_seq", "CREATE SEQUENCE older", "CREATE SEQUENCE tickets", "CREATE TABLE lender (id serial)",
		"CREATE TABLE t (a int DEFAULT nextval('tickets'), b int DEFAULT nextval('first_id_seq'), c int DEFAULT nextval('lender_id_seq'))",
		"BEGIN", "DROP TABLE t, lender", "DROP SEQUENCE tickets, first_id_seq", "ALTER SEQUENCE older RENAME TO tickets", "COMMIT",
		"UNDROP TABLE early", "UNDROP TABLE lender", "UNDROP TABLE t")
	f.expect(f.admin, "INSERT INTO t DEFAULT VALUES RETURNING *", "NULL|NULL|1")
}

// Each table has sealed and unsealed rows when it is dropped, and its stream grows before it is undropped.
func TestUndropRestoresRows(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	c := &s3Cluster{batchCluster: newBatchCluster(t)}
	c.conn = c.connect()
	kafka, produce := startKafkaTopics(t, "events")
	stream := fmt.Sprintf("stream = kafka, stream.topic = events, stream.brokers = '%s', stream.start = smallest", kafka)
	const temporal = "(id int, n int, KEY (id)) WITH SYSTEM VERSIONING"
	written := map[string]string{"plain": "(id int, n int)", "keyed": "(id int PRIMARY KEY, n int) WITH (buckets = 3)", "versioned": temporal}
	streamed := map[string]string{
		"appended": "(id int, n int) WITH (" + stream + ")", "upserted": "(id int PRIMARY KEY, n int) WITH (mode = upsert, " + stream + ")",
		"mixed": "(id int PRIMARY KEY, n int) WITH (mode = upsert, stream.writable = true, " + stream + ")", "fed": temporal + " WITH (" + stream + ")",
	}
	var names []string
	for _, tables := range []map[string]string{written, streamed} {
		for name, definition := range tables {
			c.exec("CREATE TABLE " + name + " " + definition)
			names = append(names, name)
		}
	}
	records := 0
	send := func() {
		records++
		produce(&kgo.Record{Value: fmt.Appendf(nil, `{"id":%d,"n":1}`, records)})
	}
	check := func(rows int64) {
		t.Helper()
		for name := range written {
			c.expectInt("SELECT sum(n)::bigint FROM "+name, rows)
		}
		for name := range streamed {
			c.eventually("SELECT sum(n)::bigint FROM "+name, int64(records))
		}
	}
	write := func(from int) {
		send()
		for name := range written {
			c.exec(fmt.Sprintf("INSERT INTO %s SELECT g, 1 FROM generate_series(%d, %[2]d + 9999) g", name, from))
			c.exec(fmt.Sprintf("UPDATE %s SET n = 2 WHERE id IN (%d, %d)", name, from/10000+1, from+5))
		}
	}
	write(0)
	check(10002)
	for _, name := range names {
		c.post("/v1/tables/"+name+"/backup", `{"name":"b"}`) // seals and uploads the rows
		c.do("DELETE", "/v1/backups/b", nil, nil)
	}
	c.exec("CREATE TAG 'first' ON versioned")
	write(10000)
	check(20004)

	c.exec("DROP TABLE " + strings.Join(names[1:], ", "))
	c.do("DELETE", "/tables/"+names[0], nil, nil)
	eventuallyEmpty(t, filepath.Join(c.cfg.DataDir, "server", "segments"))
	send()
	var wipe struct{ ID string }
	c.do("POST", "/v1/wipe", nil, &wipe) // must spare the dropped tables
	c.eventually("SELECT count(*) FROM system.jobs WHERE status = 'DONE' AND job_id = '"+wipe.ID+"'", 1)
	c.restart()
	c.conn = c.connect()
	for _, name := range names {
		c.exec("UNDROP TABLE " + name)
	}
	check(20004)
	for _, name := range names { // the server has no time to forget the table
		c.exec("DROP TABLE " + name)
		c.exec("UNDROP TABLE " + name)
	}
	write(20000)
	check(30006)
	c.expectInt("SELECT sum(n)::bigint FROM versioned FOR TAG 'first'", 10002)
	if got := answer(c.conn, "VERIFY versioned"); strings.Count(got, "|ok") != strings.Count(got, "\n")+1 {
		t.Errorf("VERIFY: %s", got)
	}

	c.exec("DROP TABLE " + strings.Join(names, ", "))
	c.post("/cluster/configs", `{"alluvium.restore.window":"1ms"}`)
	c.expectInt("SELECT count(*) FROM system.dropped_tables", 0)
	c.do("GET", "/periodictask/run?taskname=RetentionManager", nil, nil)
	eventuallyEmpty(t, filepath.Join(c.cfg.DataDir, "deep-store", "segments"))
}

// ERASE keeps another owner's dropped table of the same name, and reports it.
func TestEraseReportsDroppedTableOfOtherOwner(t *testing.T) {
	t.Parallel()
	conn := login(t, startSecuredNode(t, nil), "admin")
	const create = "CREATE TABLE rates (id int PRIMARY KEY) WITH SYSTEM VERSIONING"
	script(t, conn, "CREATE ROLE bob", create, "ALTER TABLE rates OWNER TO bob", "DROP TABLE rates",
		create, "ALTER TABLE rates RENAME TO rates_backup", "DROP TABLE rates_backup", create)
	if got := noticesOf(t, conn, "ERASE FROM rates WHERE id = 1"); !strings.Contains(got, "dropped table rates,") || strings.Contains(got, "backup") {
		t.Errorf("the notices are %q, want one about the dropped table rates", got)
	}
	awaitAnswer(t, conn, "SELECT string_agg(table_name, ' ') FROM system.dropped_tables", "rates")
	awaitAnswer(t, conn, `SELECT count(*) FROM system.jobs WHERE progress::text LIKE '%"dropped table rates"%'`, "1")
}

func TestRollbackAcrossRename(t *testing.T) {
	c := sharedCluster(t)
	conn := c.connect()
	run(t, conn, "CREATE TABLE former_name (id int, note text)", "INSERT INTO former_name VALUES (1, 'kept')",
		"ALTER TABLE former_name DROP note", "ALTER TABLE former_name RENAME TO later_name")
	c.do("POST", "/v1/tables/later_name/rollback?version=1", nil, nil)
	c.eventually("SELECT count(*) FROM later_name WHERE note = 'kept'", 1)
}
