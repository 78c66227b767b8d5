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

// Whatever happens to the sequences of the original table, those of a copy continue after the copied rows.
func TestCopiesHaveTheirOwnSequences(t *testing.T) {
	c := newS3Cluster(t)
	const create = `CREATE TABLE orders (id int GENERATED ALWAYS AS IDENTITY, "Line" serial, code text DEFAULT 'A' || nextval('"orders_Line_seq"'))`
	expectNewValues := func(table string) {
		t.Helper()
		c.eventually("SELECT count(*) FROM "+table, 2)
		c.exec("INSERT INTO " + table + " DEFAULT VALUES")
		c.expectInt(`SELECT least(count(DISTINCT id), count(DISTINCT "Line"), count(DISTINCT code)) FROM `+table, 3)
	}
	c.exec(create)
	c.exec(`INSERT INTO orders DEFAULT VALUES; INSERT INTO orders DEFAULT VALUES`)
	c.post("/v1/tables/orders/backup", `{"name":"b"}`)
	c.exec(`TRUNCATE orders RESTART IDENTITY`)
	c.post("/v1/backups/b/restore", `{"name":"restarted"}`)
	expectNewValues("restarted")

	c.exec(`INSERT INTO orders DEFAULT VALUES; INSERT INTO orders DEFAULT VALUES`)
	c.post("/v1/tables/orders/clone", `{"name":"twin"}`)
	c.exec(`SELECT setval('orders_id_seq', 1)`)
	expectNewValues("twin")

	c.exec(`DROP TABLE orders`)
	c.post("/v1/backups/b/restore", ``)
	expectNewValues("orders")
	c.exec(`DROP TABLE orders; CREATE TABLE late_id_seq (n int)`)
	c.exec(create)
	c.post("/v1/backups/b/restore", `{"name":"late"}`)
	expectNewValues("late")
	runScript(t, c.conn, `
SELECT pg_get_serial_sequence('late', 'id'), pg_get_serial_sequence('late', 'Line')
> public.late_id_seq1|public."late_Line_seq"
TRUNCATE late RESTART IDENTITY
> TRUNCATE TABLE
INSERT INTO late DEFAULT VALUES RETURNING id
> 1
DROP TABLE late
> DROP TABLE
SELECT to_regclass('late_id_seq1')
> NULL
`)
}

func TestCopiedSequencesAreNamedAfterTheirColumns(t *testing.T) {
	c := newS3Cluster(t)
	c.exec(`CREATE TABLE orders (code text, id serial, line serial, spare int);
		ALTER TABLE orders ALTER code SET DEFAULT 'A' || nextval('orders_id_seq');
		CREATE SEQUENCE numbers START 70 OWNED BY orders.spare;
		CREATE VIEW twin_id_seq AS SELECT 1;
		CREATE INDEX twin_line_seq ON orders (line)`)
	c.post("/v1/tables/orders/clone", `{"name":"twin"}`)
	c.post("/v1/tables/orders/backup", `{"name":"b"}`)
	c.exec(`DROP TABLE orders`)
	c.post("/v1/backups/b/restore", ``)
	c.eventually("SELECT count(*) FROM orders, twin", 0)
	runScript(t, c.conn, `
SELECT pg_get_serial_sequence('twin', c) FROM unnest(ARRAY['id', 'line', 'spare']) c
> public.twin_id_seq1
> public.twin_line_seq1
> public.twin_spare_seq
SELECT pg_get_serial_sequence('orders', 'spare'), nextval('numbers')
> public.numbers|70
`)
}

func TestCopiedSequenceFollowsItsTable(t *testing.T) {
	c := newS3Cluster(t)
	c.post("/cluster/configs", `{"alluvium.restore.window":"1h"}`)
	c.exec(`CREATE TABLE orders (id serial, line int GENERATED ALWAYS AS IDENTITY (CACHE 10), spare serial)`)
	c.exec(`INSERT INTO orders DEFAULT VALUES`)
	c.post("/v1/tables/orders/clone", `{"name":"twin"}`)
	c.eventually("SELECT count(*) FROM twin", 1)
	c.exec(`CREATE ROLE ann; ALTER TABLE twin OWNER TO ann; ALTER SEQUENCE twin_id_seq RENAME TO numbers`)
	c.exec(`ALTER TABLE twin ALTER line TYPE bigint; ALTER TABLE twin DROP spare`)
	c.exec(`DROP TABLE twin`)
	c.exec(`UNDROP TABLE twin`)
	c.eventually("SELECT count(*) FROM twin", 1)
	runScript(t, c.conn, `
INSERT INTO twin DEFAULT VALUES RETURNING id > 1, line > 10
> t|t
SELECT sequencename, sequenceowner FROM pg_sequences WHERE sequencename NOT LIKE 'orders%' ORDER BY 1
> numbers|ann
> twin_line_seq|ann
INSERT INTO orders DEFAULT VALUES RETURNING *
> 2|2|2
`)
}

// A hybrid table accepts SQL writes again once its REALTIME part is dropped.
func TestCopyOfHybridTableHasItsOwnSequences(t *testing.T) {
	c := newS3Cluster(t)
	c.exec(`CREATE TABLE orders (id serial, ts timestamp) WITH (time_column = ts)`)
	c.post("/tables?validationTypesToSkip=ALL", `{"tableName": "orders", "tableType": "REALTIME", "segmentsConfig": {"timeColumnName": "ts"},
		"tableIndexConfig": {"streamConfigs": {"streamType": "kafka", "stream.kafka.topic.name": "t", "stream.kafka.broker.list": "127.0.0.1:1"}}}`)
	c.post("/v1/tables/orders/clone", `{"name":"twin","sealedOnly":true,"waitSeconds":1}`)
	c.do("DELETE", "/tables/twin?type=realtime", nil, nil)
	c.exec(`DROP TABLE orders`)
	c.eventually("SELECT count(*) FROM pg_class WHERE relname = 'twin_id_seq'", 1)
	c.expectInt(`INSERT INTO twin (ts) VALUES (now()) RETURNING id::bigint`, 1)
}

// The REST API stores a default as it was written.
func TestCopyFindsSequenceInAnotherCase(t *testing.T) {
	c := newS3Cluster(t)
	c.exec(`CREATE TABLE orders (id serial)`)
	var doc json.RawMessage
	c.do("GET", "/schemas/orders", nil, &doc)
	c.do("PUT", "/schemas/orders", []byte(strings.Replace(string(doc), "public.orders_id_seq", "Orders_Id_Seq", 1)), nil)
	c.post("/v1/tables/orders/clone", `{"name":"twin"}`)
	c.eventually("SELECT count(*) FROM twin", 0)
	c.expectInt(`INSERT INTO twin DEFAULT VALUES RETURNING id::bigint`, 1)
	c.expectInt(`INSERT INTO orders DEFAULT VALUES RETURNING id::bigint`, 1)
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

// The controller cannot compute the values of existing rows either.
func TestOnlySQLAddsGenerationExpressions(t *testing.T) {
	c := newS3Cluster(t)
	c.exec(`CREATE TABLE t (a int, dropped int GENERATED ALWAYS AS (a + 1) STORED, freed int GENERATED ALWAYS AS (a + 2) STORED,
		kept int GENERATED ALWAYS AS (abs(a)) STORED)`)
	var document json.RawMessage
	c.do("GET", "/schemas/t", nil, &document)
	edited := strings.Replace(string(document), "abs(a)", "-a", 1)
	if status, body := c.try("PUT", "/schemas/t", []byte(edited)); status != http.StatusConflict || !strings.Contains(string(body), "generation expression") {
		t.Errorf("changing an expression: %d %s", status, body)
	}
	c.exec(`ALTER TABLE t DROP dropped, ALTER freed DROP EXPRESSION`)
	c.exec(`ALTER TABLE t RENAME a TO "B"`)
	c.exec(`INSERT INTO t ("B", freed) VALUES (1, 99)`)
	c.expectWarning("/v1/tables/t/rollback?version=1", ``, `the generation expression of column "dropped" is not restored`)
	c.eventually("SELECT count(*) FROM pg_attribute WHERE attname = 'dropped'", 1)
	runScript(t, c.conn, `
SELECT string_agg(attname, ', ') FROM pg_attribute WHERE attrelid = 't'::regclass AND attgenerated = 's'
> kept
`)
}

// If a rollback removed a unique index from the schema, the catalog would still list the index, but nothing would enforce it.
func TestOnlySQLDropsUniqueIndexes(t *testing.T) {
	c := newS3Cluster(t)
	c.exec(`CREATE TABLE t (a int)`)
	for _, key := range []string{"a", "abs(a)"} {
		c.exec(`CREATE UNIQUE INDEX one ON t (` + key + `)`)
		c.expectRejected("/v1/tables/t/rollback?version=1", ``, http.StatusConflict, "DROP INDEX")
		c.exec(`DROP INDEX one`)
		c.post("/v1/tables/t/rollback?version=1", ``)
	}
}

func TestCopiesListTheirUniqueIndexes(t *testing.T) {
	c := newS3Cluster(t)
	c.exec(`CREATE TABLE t (a int, b int); CREATE UNIQUE INDEX plain ON t (a); CREATE UNIQUE INDEX partial ON t (abs(b)) WHERE a > 0`)
	c.post("/v1/tables/t/backup", `{"name":"b"}`)
	c.post("/v1/tables/t/clone", `{"name":"twin"}`)
	c.eventually("SELECT count(*) FROM twin", 0)
	runScript(t, c.conn, `
SELECT indexdef FROM pg_indexes WHERE tablename = 'twin' ORDER BY 1
> CREATE UNIQUE INDEX twin_partial_idx ON public.twin USING btree (abs(b)) WHERE (a > 0)
> CREATE UNIQUE INDEX twin_plain_idx ON public.twin USING btree (a)
`)
	c.exec(`DROP INDEX twin_plain_idx, twin_partial_idx`)
	c.exec(`INSERT INTO twin VALUES (1, 1), (1, 1)`)
	c.exec(`DROP TABLE t`)
	c.post("/v1/backups/b/restore", ``)
	c.eventually("SELECT count(*) FROM pg_indexes WHERE indexname IN ('plain', 'partial')", 2)
}

func TestCopiesRenameTheKeysOfTheirSource(t *testing.T) {
	c := newS3Cluster(t)
	c.exec(`CREATE TABLE t (id int CONSTRAINT main PRIMARY KEY, a int, b int, UNIQUE (a, b))`)
	c.post("/v1/tables/t/backup", `{"name":"b"}`)
	c.post("/v1/tables/t/clone", `{"name":"twin"}`)
	c.eventually("SELECT count(*) FROM pg_indexes WHERE indexname IN ('twin_pkey', 'twin_a_b_key')", 2)
	c.exec(`DROP TABLE t`)
	c.post("/v1/backups/b/restore", ``)
	c.eventually("SELECT count(*) FROM pg_indexes WHERE indexname IN ('main', 't_a_b_key')", 2)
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
	c.post("/v1/tables/child/rollback?version=2", ``) // version 1 was not committed
	c.eventually("SELECT count(*) FROM pg_attribute WHERE attname = 'z'", 0)
	if _, err := c.conn.Exec(t.Context(), "INSERT INTO child VALUES (1)"); sqlState(err) != "23503" {
		t.Errorf("got %v, want a violation of the foreign key", err)
	}
}

func TestRestoreKeepsSequencesShared(t *testing.T) {
	c := newS3Cluster(t)
	c.exec(`CREATE SEQUENCE tickets START 100; CREATE SEQUENCE older START 500`)
	c.exec(`CREATE TABLE orders (ticket int DEFAULT nextval('tickets'))`)
	c.post("/v1/tables/orders/backup", `{"name":"b"}`)
	c.exec(`ALTER SEQUENCE tickets RENAME TO numbers; ALTER SEQUENCE older RENAME TO tickets`)
	c.post("/v1/backups/b/restore", `{"name":"former"}`)
	c.eventually("SELECT count(*) FROM former", 0)
	c.expectInt(`INSERT INTO former DEFAULT VALUES RETURNING ticket::bigint`, 100)
	c.expectInt(`INSERT INTO orders DEFAULT VALUES RETURNING ticket::bigint`, 101)

	c.exec(`ALTER SEQUENCE numbers RESTART`)
	c.expectWarning("/v1/backups/b/restore", `{"name":"restarted"}`, "sequence numbers has been set or altered")
	c.exec(`DROP TABLE orders, former, restarted; DROP SEQUENCE numbers`)
	c.expectWarning("/v1/backups/b/restore", ``, "sequence tickets has been dropped")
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
	c.expectWarning("/v1/tables/orders/rollback?version=2", ``, `the default of column "id" is not restored`)
	c.eventually("SELECT count(*) FROM pg_attribute WHERE attname = 'z'", 0)
	c.expectInt(`INSERT INTO orders DEFAULT VALUES RETURNING id::bigint`, 1)
}

func TestRollbackBindsNoOlderSequence(t *testing.T) {
	c := newS3Cluster(t)
	c.exec(`CREATE SEQUENCE older START 500; CREATE SEQUENCE tickets`)
	c.exec(`CREATE TABLE orders (id int DEFAULT nextval('tickets'), code text DEFAULT 'A' || nextval('tickets'))`)
	c.exec(`ALTER TABLE orders ADD z int`)
	c.exec(`ALTER SEQUENCE tickets RENAME TO numbers; ALTER SEQUENCE older RENAME TO tickets`)
	c.exec(`SELECT setval('tickets', 600)`)
	c.expectWarning("/v1/tables/orders/rollback?version=1", ``, `the default of column "code" is not restored`)
	c.eventually("SELECT count(*) FROM pg_attribute WHERE attname = 'z'", 0)
	c.expectInt(`INSERT INTO orders DEFAULT VALUES RETURNING id + substr(code, 2)::bigint`, 3)
}

// The controller cannot evaluate expressions again with the new type of a column.
func TestOnlySQLWidensConstrainedColumns(t *testing.T) {
	c := newS3Cluster(t)
	for _, sql := range []string{
		`ALTER TABLE t ADD g bigint GENERATED ALWAYS AS (a / 2) STORED`, `ALTER TABLE t ADD CHECK (a / 2 = 1)`, `CREATE UNIQUE INDEX ON t ((a % 2 = 0), (a / 2))`,
	} {
		c.exec(`CREATE TABLE t (a int, free real)`)
		c.exec(sql)
		var document json.RawMessage
		c.do("GET", "/schemas/t", nil, &document)
		edited := strings.Replace(string(document), `"INT"`, `"BIG_DECIMAL"`, 1)
		if status, body := c.try("PUT", "/schemas/t", []byte(edited)); status != http.StatusConflict || !strings.Contains(string(body), "existing rows may") {
			t.Errorf("after %s: %d %s", sql, status, body)
		}
		c.do("PUT", "/schemas/t", []byte(strings.NewReplacer(`"INT"`, `"LONG"`, `"FLOAT"`, `"DOUBLE"`).Replace(string(document))), nil)
		c.exec(`DROP TABLE t`)
	}
}
