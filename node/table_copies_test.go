package node

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"
)

func TestCloneOfLiveViewIsRejected(t *testing.T) {
	c := newS3Cluster(t)
	c.exec(`CREATE TABLE calls (at timestamptz, units int) WITH (time_column = at, retention = '30 days')`)
	c.exec(`CREATE MATERIALIZED VIEW daily WITH (retention = '2 years') AS SELECT time_bucket('1 day', at, 'UTC'), sum(units) FROM calls GROUP BY 1`)
	for _, kind := range []string{"clone", "branch"} {
		c.expectRejected("/v1/tables/daily/"+kind, `{"name":"twin"}`, http.StatusBadRequest, "cannot "+kind+" live materialized view")
	}
}

// expectWarning sends a request that must succeed with a warning that contains want.
func (c *s3Cluster) expectWarning(path, body, want string) {
	c.t.Helper()
	var res struct{ Warnings []string }
	if c.do("POST", path, []byte(body), &res); !strings.Contains(strings.Join(res.Warnings, "\n"), want) {
		c.t.Errorf("%s %s: got the warnings %q, want %q", path, body, res.Warnings, want)
	}
}

func TestRestoreOmitsForeignKeysToOtherTables(t *testing.T) {
	c := newS3Cluster(t)
	c.exec(`CREATE TABLE teams (id int PRIMARY KEY)`)
	c.exec(`CREATE TABLE staff (id int PRIMARY KEY, boss int REFERENCES staff, team int REFERENCES teams ON DELETE CASCADE)`)
	c.exec(`INSERT INTO teams VALUES (1); INSERT INTO staff VALUES (1, NULL, 1)`)
	c.post("/v1/tables/staff/backup", `{"name":"b"}`)
	c.exec(`DELETE FROM teams`)
	c.expectWarning("/v1/backups/b/restore", `{"name":"former"}`, "foreign key staff_team_fkey to teams (id) is not copied")
	c.eventually("SELECT count(*) FROM former", 1)
	runScript(t, c.conn, `
SELECT conname FROM pg_constraint WHERE contype = 'f' AND conrelid = 'former'::regclass
> staff_boss_fkey
`)
	c.exec(`DROP TABLE staff, teams`)
	c.post("/v1/backups/b/restore", ``)
	c.eventually("SELECT count(*) FROM staff", 1)
}

// A table that is created under the name of a dropped one reuses its sequence names, and starts at 1 again.
func TestRestoreAvoidsSequenceOfAnotherTable(t *testing.T) {
	c := newS3Cluster(t)
	const create = `CREATE TABLE orders (id int GENERATED ALWAYS AS IDENTITY, "Line" serial, item text)`
	c.exec(create)
	c.exec(`INSERT INTO orders (item) VALUES ('tea'), ('cake')`)
	c.post("/v1/tables/orders/backup", `{"name":"b"}`)
	c.post("/v1/backups/b/restore", `{"name":"sharing"}`)
	c.eventually("SELECT count(*) FROM sharing", 2)
	c.expectInt(`INSERT INTO sharing (item) VALUES ('jam') RETURNING id::bigint`, 3)

	c.exec(`DROP TABLE sharing; DROP TABLE orders`)
	c.expectWarning("/v1/backups/b/restore", `{"name":"early"}`, `CREATE SEQUENCE "public"."early_id_seq"`)
	c.exec(create)
	c.expectWarning("/v1/backups/b/restore", `{"name":"late"}`, `CREATE SEQUENCE "public"."late_Line_seq"`)
	for _, table := range []string{"early", "late"} {
		c.eventually("SELECT count(*) FROM "+table, 2)
		insert := "INSERT INTO " + table + ` (item) VALUES ('jam') RETURNING id::bigint + "Line"`
		if _, err := c.conn.Exec(t.Context(), insert); sqlState(err) != "42P01" {
			t.Errorf("%s without its sequences: %v", table, err)
		}
		c.exec("CREATE SEQUENCE " + table + `_id_seq START 3; CREATE SEQUENCE "` + table + `_Line_seq" START 30`)
		c.expectInt(insert, 33)
	}
}

// The controller cannot check rows, so neither a rollback, an edit nor a clone's config may add a constraint.
func TestOnlySQLAddsConstraints(t *testing.T) {
	c := newS3Cluster(t)
	c.exec(`CREATE TABLE t (id int PRIMARY KEY, code int UNIQUE, n int CHECK (n > 0), kept int CHECK (kept > 0))`)
	var original json.RawMessage
	c.do("GET", "/schemas/t", nil, &original)
	c.exec(`ALTER TABLE t DROP CONSTRAINT t_code_key, DROP CONSTRAINT t_n_check`)
	c.exec(`INSERT INTO t VALUES (1, 7, -1), (2, 7, -1)`)
	if status, body := c.try("PUT", "/schemas/t", original); status != http.StatusConflict || !strings.Contains(string(body), "existing rows may violate it") {
		t.Errorf("adding constraints to the schema: %d %s", status, body)
	}
	c.exec(`ALTER TABLE t RENAME kept TO renamed`)
	c.expectWarning("/v1/tables/t/rollback?version=1", ``, `constraint "t_code_key" is not restored`)
	c.eventually("SELECT count(*) FROM pg_attribute WHERE attname = 'kept'", 1)
	runScript(t, c.conn, `
SELECT string_agg(conname, ', ' ORDER BY conname) FROM pg_constraint WHERE conrelid = 't'::regclass
> t_kept_check, t_pkey
`)

	const enforced, want = `{"tableName":"loose","tableType":"OFFLINE","uniqueKey":true}`, "uniqueKey cannot be enabled"
	c.exec(`ALTER TABLE t DROP CONSTRAINT t_pkey`)
	c.expectRejected("/v1/tables/t/rollback", ``, http.StatusConflict, "existing rows may violate it")
	c.post("/schemas", `{"schemaName":"loose","dimensionFieldSpecs":[{"name":"id","dataType":"INT"}],"primaryKeyColumns":["id"]}`)
	c.post("/tables", `{"tableName":"loose","tableType":"OFFLINE"}`)
	if status, body := c.try("PUT", "/tables/loose", []byte(enforced)); status != http.StatusConflict || !strings.Contains(string(body), want) {
		t.Errorf("enabling uniqueKey: %d %s", status, body)
	}
	c.expectRejected("/v1/tables/loose/clone", `{"name":"twin","tableConfig":`+enforced+`}`, http.StatusConflict, want)
}

func TestConfigWithoutUniqueKeyIsRejected(t *testing.T) {
	c := newS3Cluster(t)
	c.exec(`CREATE TABLE t (id int)`)
	c.exec(`ALTER TABLE t ADD PRIMARY KEY (id)`)
	var document json.RawMessage
	c.do("GET", "/schemas/t", nil, &document)
	const config, want = `{"tableName":"t","tableType":"OFFLINE"}`, "uniqueKey cannot be omitted"
	for path, body := range map[string]string{
		"/tables/t":       config,
		"/tableConfigs/t": `{"tableName":"t","schema":` + string(document) + `,"offline":` + config + `}`,
	} {
		if status, body := c.try("PUT", path, []byte(body)); status != http.StatusConflict || !strings.Contains(string(body), want) {
			t.Errorf("%s: %d %s", path, status, body)
		}
	}
	c.expectRejected("/v1/tables/t/clone", `{"name":"twin","tableConfig":`+config+`}`, http.StatusConflict, want)

	c.post("/v1/tables/t/rollback", ``) // removes the key together with its enforcement
	c.eventually("SELECT count(*) FROM pg_constraint WHERE conname = 't_pkey'", 0)
}

func TestRollbackKeepsForeignKeyToRenamedTable(t *testing.T) {
	c := newS3Cluster(t)
	c.exec(`CREATE TABLE parent (id int PRIMARY KEY); CREATE TABLE child (a int REFERENCES parent)`)
	c.exec(`ALTER TABLE child ADD z int`)
	c.exec(`ALTER TABLE parent RENAME id TO k; ALTER TABLE parent RENAME TO renamed`)
	c.post("/v1/tables/child/rollback?version=1", ``)
	c.eventually("SELECT count(*) FROM pg_attribute WHERE attname = 'z'", 0)
	if _, err := c.conn.Exec(t.Context(), "INSERT INTO child VALUES (1)"); sqlState(err) != "23503" {
		t.Errorf("got %v, want a violation of the foreign key", err)
	}
}

func TestRestoreNamesSequenceOfRenamedColumn(t *testing.T) {
	c := newS3Cluster(t)
	c.exec(`CREATE TABLE orders (id serial); ALTER TABLE orders RENAME id TO number`)
	c.post("/v1/tables/orders/backup", `{"name":"b"}`)
	c.exec(`DROP TABLE orders`)
	long := strings.Repeat("t", 60)
	c.expectWarning("/v1/backups/b/restore", `{"name":"`+long+`"}`, `CREATE SEQUENCE "public"."`+long[:52]+`_number_seq"`)
}

func TestRestoreKeepsSequencesShared(t *testing.T) {
	c := newS3Cluster(t)
	c.exec(`CREATE SEQUENCE ticket_seq`)
	c.exec(`CREATE TABLE orders (id serial, ticket int DEFAULT nextval('ticket_seq'::regclass)); ALTER TABLE orders ADD line int DEFAULT nextval('orders_id_seq')`)
	c.post("/v1/tables/orders/backup", `{"name":"b"}`)
	c.exec(`DROP TABLE orders; DROP SEQUENCE ticket_seq; CREATE TABLE former_id_seq (n int)`)
	c.expectWarning("/v1/backups/b/restore", `{"name":"former"}`, `CREATE SEQUENCE "public"."former_id_seq1"`)
	c.eventually("SELECT count(*) FROM former", 0)
	c.exec(`CREATE SEQUENCE former_id_seq1 START 10; CREATE SEQUENCE ticket_seq START 100`)
	c.expectInt(`INSERT INTO former DEFAULT VALUES RETURNING id::bigint + line + ticket`, 121)
}

// The names in an earlier definition may have passed to other relations.
func TestRollbackRestoresNoStaleName(t *testing.T) {
	c := newS3Cluster(t)
	c.exec(`CREATE TABLE parent (id int PRIMARY KEY); CREATE TABLE child (a int)`)
	c.exec(`ALTER TABLE child ADD CONSTRAINT fk FOREIGN KEY (a) REFERENCES parent NOT VALID`)
	c.exec(`ALTER TABLE child DROP CONSTRAINT fk`)
	c.exec(`DROP TABLE parent; CREATE TABLE parent (id int PRIMARY KEY)`)
	c.expectWarning("/v1/tables/child/rollback", ``, `constraint "fk" is not restored`)

	c.exec(`CREATE TABLE orders (id serial)`)
	c.exec(`ALTER TABLE orders ADD z int`)
	c.exec(`ALTER SEQUENCE orders_id_seq RENAME TO numbers`)
	c.exec(`CREATE SEQUENCE orders_id_seq START 100`)
	c.expectWarning("/v1/tables/orders/rollback?version=1", ``, `the default of column "id" is not restored`)
	c.eventually("SELECT count(*) FROM pg_attribute WHERE attname = 'z'", 0)
	c.expectInt(`INSERT INTO orders DEFAULT VALUES RETURNING id::bigint`, 1)
}

func TestRestartIdentityOfClonedTable(t *testing.T) {
	c := newS3Cluster(t)
	c.exec(`CREATE TABLE orders (id int GENERATED ALWAYS AS IDENTITY)`)
	c.exec(`INSERT INTO orders DEFAULT VALUES`)
	c.post("/v1/tables/orders/clone", `{"name":"twin"}`)
	c.eventually("SELECT count(*) FROM twin", 1)
	runScript(t, c.conn, `
TRUNCATE orders RESTART IDENTITY
> ERROR 2BP01
INSERT INTO twin DEFAULT VALUES RETURNING id
> 2
TRUNCATE orders, twin RESTART IDENTITY
> TRUNCATE TABLE
INSERT INTO twin DEFAULT VALUES RETURNING id
> 1
`)
}
