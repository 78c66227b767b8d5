package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/cmd/alluvium/loadcmd"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// ingestInferred returns an ingest command that creates the table orders with a schema inferred
// from the files.
func (in *installation) ingestInferred(args ...string) *exec.Cmd {
	return program(in.t.Context(), append([]string{"ingest", "--controller", "http://" + in.addrs["controller-addr"], "--table", "orders",
		"--create", "--temp-dir", in.dir}, args...)...)
}

// Rerunning a command loads only the new files in a directory.
func TestIngestSkipsLoadedFiles(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	in := install(t)
	if err := os.Mkdir(filepath.Join(in.dir, "f"), 0o755); err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(in.dir, "f")
	in.write("f/1.csv", []byte("id\n1\n2\n"))
	in.run(in.ingestInferred(dir), 0, "loaded 2 rows")
	in.write("f/2.csv", []byte("id\n3\n"))
	in.run(in.ingestInferred(dir), 0, "1 of 2 files that are already loaded", "loaded 1 row in")
	in.count(3)
	if err := os.Chtimes(filepath.Join(dir, "1.csv"), time.Now(), time.Now()); err != nil {
		t.Fatal(err)
	}
	in.run(in.ingestInferred(dir), 0, "nothing to do: 2 earlier runs already loaded these files")
	in.write("f/1.csv", []byte("id\n1\n2\n4\n"))
	in.run(in.ingestInferred(dir), 0, "1.csv has changed since it was loaded", "loaded 3 rows")
	in.count(6)
}

// If the types inferred from a sample do not fit, they are inferred again from all rows. If the
// first load fails, its table is removed.
func TestIngestReinfersTypes(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	in := install(t)
	var b strings.Builder
	b.WriteString("id,at\n")
	for range 25_000 {
		b.WriteString("1,2024-01-01\n")
	}
	b.WriteString("1.5,\n")
	in.write("a.csv", []byte(b.String()))
	path := filepath.Join(in.dir, "a.csv")
	in.run(in.ingestInferred(path), 0, "inferred from a sample do not fit", "loaded 25,001 rows")
	in.count(25_001)

	in.run(program(t.Context(), "table", "delete", "orders", "--yes", "--controller", "http://"+in.addrs["controller-addr"]), 0, "deleted")
	in.write("c.json", []byte(strings.Repeat(`{"id":1}`, 25_000)+`{"id":2,"late":3}`))
	in.run(in.ingestInferred(filepath.Join(in.dir, "c.json")), 0, `inferred from a sample do not fit .*"late"`, "loaded 25,001 rows")

	in.run(program(t.Context(), "table", "delete", "orders", "--yes", "--controller", "http://"+in.addrs["controller-addr"]), 0, "deleted")
	in.write("b.csv", []byte("id\n"+strings.Repeat("1\n", 25_000)+"2,3\n"))
	in.run(in.ingestInferred(filepath.Join(in.dir, "b.csv")), 1, "the new table was removed")
	in.run(program(t.Context(), "table", "list", "--controller", "http://"+in.addrs["controller-addr"]), 0, `^(?s:[^_]*)$`)
}

// A table is never replaced unless the same run has created it, even if its definition was inferred.
func TestIngestKeepsExistingTable(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	in := install(t)
	in.write("a.csv", []byte("id,secret\n1,x\n"))
	in.write("table.json", []byte(`{"tableName":"orders","tableType":"OFFLINE","description":"Proposed from the table's first files.",
		"segmentsConfig":{"replication":"1"},"tableIndexConfig":{},"tenants":{},"metadata":{}}`))
	in.write("schema.json", []byte(`{"schemaName":"orders","dimensionFieldSpecs":[{"name":"id","dataType":"LONG"}]}`))
	in.run(program(t.Context(), "apply", "-f", filepath.Join(in.dir, "schema.json"), "-f", filepath.Join(in.dir, "table.json"),
		"--controller", "http://"+in.addrs["controller-addr"]), 2, "created")
	in.run(in.ingestInferred("--lenient", filepath.Join(in.dir, "a.csv")), 0, "already exists; its definition is unchanged", "loaded 1 row")
}

// Skipped input is reported and reflected in the exit status.
func TestIngestReportsSkippedInput(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	in := install(t)
	dir := in.files("f", 1, 10, 0)
	in.write("f/extra.json", []byte(`{"id":11,"city":"x","discount":5}`))
	in.write("f/notes.txt", []byte("hello"))
	in.run(in.ingest(dir), loadcmd.ExitSkipped, "loaded 11 rows", `skipped: .*notes.txt`, `skipped: column "discount"`, "--lenient")
	in.count(11)
	in.run(in.ingest("--again", "--lenient", dir), 0, "loaded 11 rows", `skipped: column "discount"`)
}

// In every file format, an invalid value causes only its own row to be skipped. With --replace,
// input without any valid row must leave the existing rows in place.
func TestIngestSkipsInvalidRows(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	in := install(t)
	dir, beyond, across := in.files("f", 2, 100, 0), in.files("beyond", 1, 20, 1<<31), in.files("across", 2, 50, 1<<31-70)
	in.write("schema.json", []byte(
		`{"schemaName":"orders","enableColumnBasedNullHandling":true,"dimensionFieldSpecs":[{"name":"id","dataType":"INT","notNull":true},
		{"name":"city","dataType":"STRING"},{"name":"price","dataType":"DOUBLE"}]}`))
	in.write("f/a.json", []byte(`{"id":1,"city":"a\u0000"} {"id":2,"price":1e505} {"city":"x"} {"id":3}`))
	in.write("f/b.csv", []byte("id,price\n4,1e505\n,1\n5,1\n"))
	in.run(in.ingest(dir), loadcmd.ExitSkipped, "loaded 202 rows", `skipped: .*a.json, row 1: .*\\u0000`,
		`a.json, row 2: .*1e505`, `a.json, row 3: .*NOT NULL`, `b.csv, row 2, column "id"`)
	in.count(202)

	in.run(in.ingest("--replace", "--yes", beyond), 1, "no row matches the table", "nothing was published")
	in.count(202)
	in.run(in.ingest("--replace", "--yes", "--rows-per-segment", "40", across), loadcmd.ExitSkipped,
		"loaded 70 rows", `part-001.parquet, row 21, column "id"`, "20 more rows")
	in.count(70)
}

// With --table-config, ingest can add an OFFLINE part to an existing REALTIME table. If the OFFLINE
// table already exists, the config must match it.
func TestIngestChecksSchemaAndConfig(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	in := install(t)
	const columns = `{"schemaName":"orders","dimensionFieldSpecs":[{"name":"id","dataType":"INT"}],
		"dateTimeFieldSpecs":[{"name":"ts","dataType":"LONG","format":"1:MILLISECONDS:EPOCH","granularity":"1:MILLISECONDS"}]}`
	const offline = `{"tableName":"orders","tableType":"OFFLINE","segmentsConfig":{"timeColumnName":"ts","replication":"1"}}`
	c := &rest.Client{Address: "http://" + in.addrs["controller-addr"], User: "admin", Password: testPassword}
	call := func(method, path, body string) error { return c.Do(t.Context(), method, path, []byte(body), nil) }
	if err := call("POST", "/tableConfigs?validationTypesToSkip=ALL", `{"tableName":"orders","schema":`+columns+`,"realtime":{"tableName":"orders",
		"tableType":"REALTIME","segmentsConfig":{"timeColumnName":"ts"},"tableIndexConfig":{"streamConfigs":{"streamType":"kafka",
		"stream.kafka.topic.name":"orders","stream.kafka.broker.list":"127.0.0.1:1"}}}}`); err != nil {
		t.Fatal(err)
	}
	in.write("schema.json", []byte(columns))
	in.write("table.json", []byte(offline))
	in.write("bad.json", []byte(`{"id":`))
	in.write("good.json", []byte(`{"id":1,"ts":1767254400000}`))

	in.run(in.ingest(filepath.Join(in.dir, "bad.json")), 1, "orders_OFFLINE created", "the new table was removed")
	if err := call("GET", "/tables/orders_REALTIME", ""); err != nil {
		t.Fatalf("the failed load removed the REALTIME table: %v", err)
	}
	good := filepath.Join(in.dir, "good.json")
	in.run(in.ingest(good), 0, "orders_OFFLINE created", "loaded 1 row in")
	in.run(in.ingest(good), 0, "nothing to do")

	in.write("table.json", []byte(strings.Replace(offline, `"1"`, `"2"`, 1)))
	in.run(in.ingest(good), 1, "exists with a different config")
	in.write("table.json", []byte(offline))
	in.write("schema.json", []byte(strings.Replace(columns, "INT", "LONG", 1)))
	in.run(in.ingest(good), 1, "exists with a different schema")
}
