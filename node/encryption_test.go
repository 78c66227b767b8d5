package node

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/security/crypt"
	"github.com/alluviumdb/alluvium/security/keyring"
	"github.com/alluviumdb/alluvium/security/keyring/keyfake"
)

// marker is written to every row of the encrypted tables, so finding it in a file proves a
// plaintext leak.
const marker = "NOT-IN-CLEAR"

// withoutRows matches the files without an encryption header: identifiers, markers, credentials,
// and the Raft log, whose entries are encrypted individually.
var withoutRows = regexp.MustCompile(`^(LOCK|(deep-store/)?FORMAT|ENCRYPTED|cluster-secret|[^/]*\.pem|server/(CLUSTER|CLUSTER\.sum|DATA_DIR_ID)|controller/raft/([^/]+|log/.*|snapshots/.*/meta\.(json|sum)))$`)

// plaintextFiles returns the files below dir that contain the string marker or lack an encryption
// header. Searching for marker alone would miss plaintext that is compressed.
func plaintextFiles(t *testing.T, dir string) (found []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, _ error) error {
		// A read error means that path is a directory or has just been deleted.
		if raw, err := os.ReadFile(path); err == nil && len(raw) > 0 {
			name := filepath.ToSlash(path[len(dir)+1:])
			if bytes.Contains(raw, []byte(marker)) || !crypt.Encrypted(raw) && !withoutRows.MatchString(name) {
				found = append(found, name)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// secrets is a cluster with a SQL-written table and a stream upsert table, each with its own
// encryption key.
type secrets struct {
	*s3Cluster
	produce func(...*kgo.Record)
	// written and streamed count the rows added so far through SQL and through Kafka. Rows are
	// numbered from 1.
	written, streamed int64
}

func newSecrets(c *s3Cluster, key string) *secrets {
	c.conn = c.connect()
	c.post("/cluster/configs", `{"alluvium.tasks.MergeRollupTask":"off","alluvium.merge.age":"0s","alluvium.snapshot.retention":"0s",
		"alluvium.restore.window":"0"}`)
	kafka, produce := startKafkaTopics(c.t, "events")
	c.exec(fmt.Sprintf(`CREATE TABLE notes (n bigint, at timestamp, note text) WITH (time_column = 'at', encryption_key = '%s');
		CREATE TABLE events (n bigint PRIMARY KEY, note text) WITH (stream = kafka, stream.topic = events, stream.brokers = '%s', stream.start = smallest,
			mode = upsert, encryption_key = '%[1]s')`, key, kafka))
	return &secrets{s3Cluster: c, produce: produce}
}

// add writes rows by all three paths: a small INSERT (stored in the Raft log), a large INSERT
// (uploaded to the deep store) and Kafka.
func (s *secrets) add() {
	s.t.Helper()
	for _, rows := range []int64{1, 3000} {
		s.exec(fmt.Sprintf(`INSERT INTO notes SELECT i, '2024-01-01', '%s' || md5(i::text) FROM generate_series(%d, %d) i`,
			marker, s.written+1, s.written+rows))
		s.written += rows
	}
	var records []*kgo.Record
	for range 50 {
		s.streamed++
		records = append(records, &kgo.Record{Value: fmt.Appendf(nil, `{"n":%d,"note":"%s"}`, s.streamed, marker)})
	}
	s.produce(records...)
	s.awaitAllRows()
}

// awaitAllRows waits until all written and streamed rows are queryable.
func (s *secrets) awaitAllRows() {
	s.t.Helper()
	for table, n := range map[string]int64{"notes": s.written, "events": s.streamed} {
		s.eventually(fmt.Sprintf("SELECT sum(n)::bigint FROM %s WHERE note LIKE '%s%%'", table, marker), n*(n+1)/2)
	}
}

func (s *secrets) seal() {
	s.t.Helper()
	s.post("/tables/notes/forceCommit", ``)
	s.post("/tables/events/forceCommit", ``)
	s.eventually("SELECT sum(rows)::bigint FROM system.segments WHERE state = 'DURABLE' AND table_name NOT LIKE 'sales%'", s.written+s.streamed)
}

func (s *secrets) checkNoPlaintext(when string) {
	s.t.Helper()
	if found := plaintextFiles(s.t, s.cfg.DataDir); found != nil {
		s.t.Errorf("in clear %s: %v", when, found)
	}
}

// awaitLocked waits until both tables are locked because their encryption key is unavailable, and checks
// that the error messages say so.
func (s *secrets) awaitLocked(key, state string) {
	s.t.Helper()
	s.eventually(fmt.Sprintf("SELECT count(*) FROM system.keys WHERE key = '%s' AND state = '%s' AND locked_since IS NOT NULL", key, state), 2)
	conn := s.connect()
	for _, sql := range []string{"SELECT count(*) FROM notes", "SELECT * FROM events", "INSERT INTO notes VALUES (0, '2024-01-01')"} {
		if _, err := conn.Exec(s.t.Context(), sql); err == nil ||
			!strings.Contains(err.Error(), "has been locked since") || !strings.Contains(err.Error(), key) {
			s.t.Errorf("%s: %v", sql, err)
		}
	}
	if _, body := get(s.t, "http://"+s.Addr("controller-addr")+"/health"); !strings.Contains(body, "has been locked since") {
		s.t.Errorf("health: %s", body)
	}
	if status, body := s.try("PUT", "/tables/notes/state?state=enable", nil); status != http.StatusConflict {
		s.t.Errorf("an operator enables it: %d %s", status, body)
	}
	if _, body := s.try("GET", "/v1/keys", nil); !strings.Contains(string(body), `"`+state+`"`) {
		s.t.Errorf("keys: %s", body)
	}
	s.eventually("SELECT count(*) FROM sales", 0) // sales uses another key and stays readable
}

func TestEncryption(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	fake := keyfake.Start(t, "cluster", "first", "second")
	s := newSecrets(&s3Cluster{batchCluster: newBatchClusterWith(t, func(cfg *Config) {
		cfg.Encryption = Encryption{DecryptedBytes: 1, Config: keyring.Config{ClusterKey: "aws-kms:cluster", KMSEndpoint: fake.URL,
			Vault: keyring.Vault{Addr: fake.URL, Token: keyfake.Token}, CheckEvery: 50 * time.Millisecond}}
	})}, "aws-kms:first")
	runScript(t, s.conn, `
ALTER TABLE notes SET (encryption_key = 'aws-kms:none')
> ERROR 0A000

ALTER TABLE notes SET (encryption_key = 'first')
> ERROR 22023

SELECT o FROM pg_class, unnest(reloptions) o WHERE relname = 'notes' AND o LIKE 'encr%'
> encryption_key=aws-kms:first
`)
	s.post("/v1/keys/check", ``)
	s.exec(`CREATE TABLE empty (n int)`)
	if _, body := s.try("GET", "/v1/keys", nil); !strings.Contains(string(body), "empty_OFFLINE") {
		t.Errorf("a new table has no key: %s", body)
	}
	s.add()
	s.seal()
	s.add()
	s.until("a file is read in pieces, for lack of memory", func() (bool, any) {
		s.exec("SET result_cache = off")
		s.expectInt("SELECT count(DISTINCT note) FROM notes", s.written)
		_, metrics := get(t, "http://"+s.Addr("server-http-addr")+"/metrics")
		return !strings.Contains(metrics, "alluvium_server_decrypted_misses_total 0"), nil
	})
	s.checkNoPlaintext("while it runs")

	fake.Set("first", keyfake.Disabled)
	s.awaitLocked("aws-kms:first", "DISABLED")
	s.restart()
	s.awaitLocked("aws-kms:first", "DISABLED")
	fake.Set("first", keyfake.Enabled)
	s.awaitAllRows()

	s.conn = s.connect()
	s.exec(`ALTER TABLE events SET (encryption_key = 'vault:transit/second')`)
	s.seal()
	for _, table := range []string{"notes", "events"} {
		s.do("PUT", "/v1/tables/"+table+"/key", []byte(`{"key":"vault:transit/second"}`), nil)
	}
	s.eventually("SELECT count(*) FROM system.keys WHERE key = 'vault:transit/second'", 2) // wait until the broker sees the new key
	s.eventually(`SELECT count(*) FROM system.segments WHERE state IN ('ENDED', 'COMMITTED') OR state = 'CONSUMING'
		AND created_at < (SELECT max(changed_at) FROM system.table_versions v WHERE segments.table_name LIKE v.table_name || '%')`, 0)
	s.eventually("SELECT count(*) FROM system.keys WHERE key = 'aws-kms:first' AND segments > 0", 0)
	fake.Set("first", keyfake.Deleted)
	s.restart()
	s.awaitAllRows()
	s.Close()
	s.checkNoPlaintext("after all")

	cfg := s.cfg
	cfg.Encryption = Encryption{}
	if _, err := StartStandalone(context.Background(), cfg); err == nil || !strings.Contains(err.Error(), "--cluster-key is required") {
		t.Errorf("a start without the key: %v", err)
	}
}

// Views and clones become unreadable when their table's key does. Views follow a change of the
// table's key.
func TestEncryptionOfViews(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	fake := keyfake.Start(t, "cluster", "first", "second", "other", "chosen")
	c := &s3Cluster{batchCluster: newBatchClusterWith(t, func(cfg *Config) {
		cfg.Encryption.Config = keyring.Config{ClusterKey: "aws-kms:cluster", KMSEndpoint: fake.URL, CheckEvery: 50 * time.Millisecond}
	})}
	c.conn = c.connect()
	c.exec(`CREATE TABLE pay (n bigint) WITH (encryption_key = 'aws-kms:first'); INSERT INTO pay VALUES (1), (2);
		CREATE TABLE fee (n bigint) WITH (encryption_key = 'aws-kms:other'); INSERT INTO fee VALUES (1)`)
	c.exec(`CREATE VIEW plain AS SELECT n FROM pay; CREATE ROLE analyst; GRANT SELECT ON plain TO analyst; GRANT CREATE ON SCHEMA public TO analyst`)
	runScript(t, c.conn, `
SET SESSION AUTHORIZATION analyst
> SET

CREATE MATERIALIZED VIEW mine WITH (refresh = manual, encryption_key = 'aws-kms:chosen') AS SELECT n FROM plain
> ERROR 42501

CREATE MATERIALIZED VIEW stored WITH (refresh = manual) AS SELECT n FROM plain
> SELECT 2

RESET SESSION AUTHORIZATION
> RESET
`)
	c.exec(`CREATE MATERIALIZED VIEW nested WITH (refresh = manual) AS SELECT n FROM stored`)
	c.exec(`CREATE MATERIALIZED VIEW joined AS SELECT n FROM fee JOIN pay USING (n)`)
	c.exec(`CREATE MATERIALIZED VIEW chosen WITH (encryption_key = 'aws-kms:chosen') AS SELECT n FROM pay`)
	c.exec(`CREATE MATERIALIZED VIEW rollup WITH (refresh = live) AS SELECT n, count(*) FROM pay GROUP BY n`)
	c.exec(`CREATE TABLE copied AS SELECT n FROM pay`)
	c.post("/v1/tables/pay/clone", `{"name":"cloned"}`)
	c.post("/schemas", `{"schemaName":"pinot","dimensionFieldSpecs":[{"name":"n","dataType":"LONG"}]}`)
	c.post("/tables",
		`{"tableName":"pinot_OFFLINE","isMaterializedView":true,"task":{"taskTypeConfigsMap":{"MaterializedViewTask":{"definedSQL":"SELECT n FROM pay"}}}}`)
	c.eventually("SELECT count(*) FROM pinot", 2)
	const having = `SELECT string_agg(name, ' ' ORDER BY name) FROM (
		SELECT regexp_replace(table_name, '_.*', '') AS name FROM system.keys WHERE key = 'aws-kms:%s' AND (is_current OR segments > 0)) k`
	awaitAnswer(t, c.conn, fmt.Sprintf(having, "first"), "cloned nested pay pinot stored")
	awaitAnswer(t, c.conn, fmt.Sprintf(having, "other"), "fee joined")
	c.expectInt("SELECT count(*) FROM system.table_versions WHERE table_name LIKE 'stored%' AND version > 2", 0)

	following := []string{"stored", "nested", "joined", "chosen", "rollup", "cloned", "pinot"}
	fake.Set("first", keyfake.Disabled)
	for _, name := range following {
		awaitAnswer(t, c.conn, "SELECT count(*) FROM "+name, "ERROR 55000")
	}
	c.expectInt("SELECT count(*) FROM copied JOIN fee USING (n)", 1)
	fake.Set("first", keyfake.Enabled)
	for _, name := range append(following, "pay") {
		c.eventually("SELECT min(n) FROM "+name, 1)
	}

	c.exec(`DROP TABLE cloned; ALTER TABLE pay SET (encryption_key = 'aws-kms:second'); ALTER TABLE fee SET (encryption_key = '')`)
	awaitAnswer(t, c.conn, fmt.Sprintf(having, "second"), "joined nested pay pinot stored")
	awaitAnswer(t, c.conn, fmt.Sprintf(having, "chosen"), "chosen")
	c.exec(`ALTER TABLE pay SET (encryption_key = '')`)
	c.eventually("SELECT count(*) FROM system.keys WHERE is_current AND key NOT IN ('aws-kms:cluster', 'aws-kms:chosen')", 0)
}

// TestNoEncryption is the control for the encryption tests. Without a cluster key, the search for
// plaintext finds rows, and a table cannot be given a key.
func TestNoEncryption(t *testing.T) {
	t.Parallel()
	c := &s3Cluster{batchCluster: newBatchCluster(t)}
	c.conn = c.connect()
	c.exec(`INSERT INTO sales (city, ts) VALUES ('` + marker + `', '2024-01-01')`)
	if found := plaintextFiles(t, c.cfg.DataDir); len(found) == 0 {
		t.Error("the row is found in no file")
	}
	if _, err := c.conn.Exec(t.Context(),
		`CREATE TABLE t (n int) WITH (encryption_key = 'file:k')`); err == nil ||
		!strings.Contains(err.Error(), "--cluster-key") {
		t.Errorf("a table with a key: %v", err)
	}
	c.expectInt("SELECT count(*) FROM system.keys", 0)
}

// Key administrators and cluster operators have separate privileges.
func TestEncryptionRoles(t *testing.T) {
	t.Parallel()
	fake := keyfake.Start(t, "cluster", "k")
	n := startSecuredNode(t, func(cfg *Config) {
		cfg.Encryption.Config = keyring.Config{ClusterKey: "aws-kms:cluster", KMSEndpoint: fake.URL}
	})
	run(t, login(t, n, "admin"), "CREATE TABLE t (a int)", "CREATE USER op PASSWORD '"+testPassword+"'", "CREATE USER keeper PASSWORD '"+testPassword+"'",
		"GRANT alluvium_operator TO op", "GRANT alluvium_key_admin TO keeper", "ALTER TABLE t OWNER TO op")
	f := func(user, route, body string, want int, words string) {
		t.Helper()
		if status, said := callAs(t, n, "controller-addr", user, route, body); status != want || !strings.Contains(said, words) {
			t.Errorf("%s as %s: %d %s", route, user, status, said)
		}
	}
	const key, config = `{"key":"aws-kms:k"}`, `{"tableName":"t","tableType":"OFFLINE"%s}`
	f("op", "PUT /v1/tables/t/key", key, http.StatusForbidden, "KEYS")
	f("op", "PUT /tables/t", fmt.Sprintf(config, `,"encryptionConfig":`+key), http.StatusForbidden, "KEYS")
	f("keeper", "PUT /tables/t/state?state=disable", "", http.StatusForbidden, "OPERATE")
	f("keeper", "PUT /v1/tables/t/key", key, http.StatusOK, "")
	f("op", "PUT /tables/t", fmt.Sprintf(config, ""), http.StatusForbidden, "KEYS")
	f("op", "GET /v1/keys", "", http.StatusOK, "aws-kms:k")
	if got := answer(login(t, n, "op"), "ALTER TABLE t SET (encryption_key = 'aws-kms:cluster')"); got != "ERROR 42501" {
		t.Errorf("the owner changes the key: %s", got)
	}
	f("admin", "PUT /tables/t", fmt.Sprintf(config, ""), http.StatusOK, "switches from key aws-kms:k")
}

// Columns that do not fit in the memory for decrypted data are read block by block, by queries and by primary-key indexes.
func TestDecryptedMemoryOfVersionedTables(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	fake := keyfake.Start(t, "cluster")
	c := &s3Cluster{batchCluster: newBatchClusterWith(t, func(cfg *Config) {
		cfg.Encryption = Encryption{DecryptedBytes: 1, Config: keyring.Config{ClusterKey: "aws-kms:cluster", KMSEndpoint: fake.URL}}
	})}
	c.conn = c.connect()
	kafka, _ := startKafkaTopics(t, "events")
	c.exec("CREATE TABLE history (k int, s text, KEY (k)) WITH SYSTEM VERSIONING")
	c.exec(fmt.Sprintf(`CREATE TABLE events (k int PRIMARY KEY, s text)
		WITH (stream = kafka, stream.topic = events, stream.brokers = '%s', stream.writable = true, mode = partial_upsert)`, kafka))
	const rows = "SELECT i, md5(i::text) || md5((-i)::text) FROM generate_series(1, 200000) i"
	c.exec("PUT INTO history " + rows)
	c.exec("PUT INTO history VALUES (7, 'new')")
	c.sealEvents(c.conn, "history")
	c.exec("SET result_cache = off")
	c.until("the temporal table is read through the block cache", func() (bool, any) {
		c.expectInt("SELECT sum(length(s)) FROM history", 199_999*64+3)
		_, metrics := get(t, "http://"+c.Addr("server-http-addr")+"/metrics")
		return !strings.Contains(metrics, "alluvium_server_decrypted_misses_total 0"), nil
	})
	c.exec("INSERT INTO events " + rows)
	c.expectInt("SELECT count(*) FROM events", 200_000)
	c.post("/tables/events/forceCommit", "")
	c.eventually("SELECT coalesce(sum(rows), 0)::bigint"+durableSegmentsOf("events"), 200_000)
	c.exec("INSERT INTO events SELECT i, NULL FROM generate_series(1, 200000, 1000) i") // inherits s
	c.expectInt("SELECT sum(length(s)) FROM events", 200_000*64)
	c.expectInt("SELECT count(*) FROM events WHERE s = md5('1') || md5('-1')", 1)
	if _, metrics := get(t, "http://"+c.Addr("server-http-addr")+"/metrics"); !strings.Contains(metrics, "alluvium_server_decrypted_bytes 0\n") {
		t.Error("columns were decrypted beyond the limit")
	}
}
