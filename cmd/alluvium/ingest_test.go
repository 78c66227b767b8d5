package main

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/bench/data"
	"github.com/alluviumdb/alluvium/cmd/alluvium/loadcmd"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/testport"
)

// asProgram is the environment variable that makes the test binary run main, so that tests can
// start and kill real processes.
const asProgram = "ALLUVIUM_TEST_AS_PROGRAM"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		main()
		os.Exit(0)
	}
	// Most tests wait for other processes, so more of them than there are cores can run at once.
	// -parallel on the command line still wins.
	flag.Set("test.parallel", strconv.Itoa(2*runtime.GOMAXPROCS(0)))
	os.Exit(m.Run())
}

// httpClient has its own transport, because closing any httptest.Server closes connections of
// http.DefaultTransport that a parallel test is about to use. It reuses no connection, because
// tests kill the process at the other end.
var httpClient = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}

// installation is a standalone process with a temporary directory for its data and input files.
type installation struct {
	t     *testing.T
	dir   string
	addrs map[string]string
	proc  *exec.Cmd
	log   bytes.Buffer // output of all runs; read it only while the process is not running
}

const testPassword = "ingest-test"

func program(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, os.Args[0], args...)
	cmd.Env = append(os.Environ(), asProgram+"=1", "ALLUVIUM_ADMIN_PASSWORD="+testPassword, "ALLUVIUM_USER=admin", "ALLUVIUM_PASSWORD="+testPassword,
		"PRIVACY_KEY=a key of sixteen bytes or more")
	return cmd
}

// install starts a standalone Alluvium process. If the test fails, the end of the process's log is
// printed.
func install(t *testing.T) *installation {
	t.Helper()
	in := newInstallation(t)
	in.start()
	return in
}

// newInstallation returns an installation that has not started yet.
func newInstallation(t *testing.T) *installation {
	in := &installation{t: t, dir: t.TempDir(), addrs: map[string]string{}}
	for _, flag := range []string{"controller-addr", "raft-addr", "controller-grpc-addr", "broker-addr", "pg-addr", "server-addr", "server-http-addr"} {
		in.addrs[flag] = testport.Reserve(t)
	}
	t.Cleanup(func() {
		in.kill()
		if log := in.log.Bytes(); t.Failed() {
			const maxLogBytes = 8 << 10
			t.Logf("log of the standalone process:\n%s", log[max(0, len(log)-maxLogBytes):])
		}
	})
	return in
}

// start starts the process and waits until its controller, broker and server are ready.
func (in *installation) start(flags ...string) {
	in.t.Helper()
	args := append([]string{"standalone", "--data-dir", filepath.Join(in.dir, "data")}, flags...)
	for flag, addr := range in.addrs {
		args = append(args, "--"+flag, addr)
	}
	proc := program(context.Background(), args...)
	proc.Stdout, proc.Stderr = &in.log, &in.log
	if err := proc.Start(); err != nil {
		in.t.Fatal(err)
	}
	in.proc = proc
	for _, flag := range []string{"controller-addr", "broker-addr", "server-http-addr"} {
		testutil.Eventually(in.t, func() error {
			return rest.CheckHealth(in.t.Context(), httpClient, "http://"+in.addrs[flag]+"/health/readiness")
		})
	}
	// A server reports ready before it has registered with the controller. Wait for the
	// registration too, because no table can be created without it.
	api := &rest.Client{Address: "http://" + in.addrs["controller-addr"], User: "admin", Password: testPassword}
	api.HTTP.Transport = httpClient.Transport
	testutil.Eventually(in.t, func() error {
		var list struct{ Instances []string }
		err := api.Do(in.t.Context(), "GET", "/instances", nil, &list)
		if err == nil && !strings.Contains(fmt.Sprint(list.Instances), "Server_") {
			err = fmt.Errorf("no server among the instances %v", list.Instances)
		}
		return err
	})
}

// kill ends the process with SIGKILL.
func (in *installation) kill() {
	if in.proc != nil {
		in.proc.Process.Signal(syscall.SIGKILL)
		in.proc.Wait()
	}
}

const ordersConfig = `{"tableName":"orders","tableType":"OFFLINE","segmentsConfig":{"replication":"1"},
 "tableIndexConfig":{"invertedIndexColumns":["city"]}}`

// orders generates rows with consecutive IDs, starting at next.
type orders struct{ next int64 }

func (o *orders) Schema() *schema.Schema {
	s := &schema.Schema{Name: "orders"}
	data.Fields(s, schema.Text, schema.Dimension, "city")
	data.Fields(s, schema.Int64, schema.Metric, "id")
	return s
}

func (o *orders) Next(n int, b *column.Batch) bool {
	data.Prepare(o.Schema(), b, n)
	for range n {
		w := data.Writer{B: b}
		w.Text(fmt.Sprint("city ", o.next%10))
		w.Long(o.next)
		o.next++
	}
	return true
}

// files writes n Parquet files with the given number of rows each, and returns their directory. The
// row IDs start at first. It also writes the table's schema and config files.
func (in *installation) files(folder string, n, rows int, first int64) string {
	in.t.Helper()
	dir := filepath.Join(in.dir, folder)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		in.t.Fatal(err)
	}
	src := &orders{next: first}
	for i := range n {
		var buf bytes.Buffer
		if err := data.WriteParquet(&buf, src.Schema(), src, rows); err != nil {
			in.t.Fatal(err)
		}
		in.write(filepath.Join(folder, fmt.Sprintf("part-%03d.parquet", i)), buf.Bytes())
	}
	doc, err := pinotconf.MarshalSchema(src.Schema())
	if err != nil {
		in.t.Fatal(err)
	}
	in.write("schema.json", doc)
	in.write("table.json", []byte(ordersConfig))
	return dir
}

func (in *installation) write(name string, content []byte) {
	in.t.Helper()
	if err := os.WriteFile(filepath.Join(in.dir, name), content, 0o644); err != nil {
		in.t.Fatal(err)
	}
}

// ingest returns the command that loads files into the table orders.
func (in *installation) ingest(args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	in.t.Cleanup(cancel)
	return program(ctx, append([]string{"ingest", "--controller", "http://" + in.addrs["controller-addr"], "--table", "orders",
		"--create", "--schema", filepath.Join(in.dir, "schema.json"), "--table-config", filepath.Join(in.dir, "table.json"),
		"--temp-dir", in.dir}, args...)...)
}

// run runs a command, checks its exit status and that its output matches each pattern, and returns
// the output.
func (in *installation) run(cmd *exec.Cmd, code int, want ...string) string {
	in.t.Helper()
	out, err := cmd.CombinedOutput()
	if got := cmd.ProcessState.ExitCode(); got != code {
		in.t.Fatalf("exit code %d, want %d: %v\n%s", got, code, err, out)
	}
	for _, w := range want {
		if !regexp.MustCompile(w).Match(out) {
			in.t.Errorf("output has no %q:\n%s", w, out)
		}
	}
	return string(out)
}

// count waits until the table orders has the given number of rows.
func (in *installation) count(rows int64) {
	in.t.Helper()
	testutil.Eventually(in.t, func() error {
		got, distinct, err := in.queryCounts()
		if err == nil && got != rows {
			err = fmt.Errorf("%d rows (%d distinct), want %d", got, distinct, rows)
		}
		return err
	})
}

func (in *installation) queryCounts() (rows, distinct int64, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	conn, err := pgx.Connect(ctx, "postgres://admin:"+testPassword+"@"+in.addrs["pg-addr"]+"/alluvium?sslmode=disable")
	if err != nil {
		return 0, 0, err
	}
	defer conn.Close(ctx)
	err = conn.QueryRow(ctx, "SELECT count(*), count(DISTINCT id) FROM orders").Scan(&rows, &distinct)
	return rows, distinct, err
}

type testLoad struct {
	ID       uint64 `json:"id"`
	Status   string `json:"status"`
	Segments int    `json:"segments"`
}

// loads returns the batch loads of the table orders, or nil if the request fails.
func (in *installation) loads() []testLoad {
	req, err := http.NewRequest("GET", "http://"+in.addrs["controller-addr"]+"/v1/tables/orders/loads", nil)
	if err != nil {
		in.t.Fatal(err)
	}
	req.SetBasicAuth("admin", testPassword)
	res, err := httpClient.Do(req)
	if err != nil {
		return nil
	}
	defer res.Body.Close()
	raw, err := io.ReadAll(res.Body)
	if err != nil {
		return nil
	}
	var doc struct {
		Loads []testLoad `json:"loads"`
	}
	json.Unmarshal(raw, &doc) // the table may not exist yet
	return doc.Loads
}

// awaitStaged waits until a load has staged at least n segments.
func (in *installation) awaitStaged(n int) {
	in.t.Helper()
	testutil.Eventually(in.t, func() error {
		loads := in.loads()
		if !slices.ContainsFunc(loads, func(l testLoad) bool { return l.Segments >= n }) {
			return fmt.Errorf("no load with %d segments: %v", n, loads)
		}
		return nil
	})
}

// killIngest runs the ingest command until it has staged n segments, and kills it. A proxy holds
// back all later uploads, so the load cannot finish before the kill.
func (in *installation) killIngest(n int, args ...string) {
	in.t.Helper()
	controller := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: in.addrs["controller-addr"]})
	controller.Transport = httpClient.Transport
	var uploads atomic.Int64
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut && strings.Contains(r.URL.Path, "/segments/") && uploads.Add(1) > int64(n) {
			// Drain the body: net/http detects a client disconnect only after the body has been
			// read.
			io.Copy(io.Discard, r.Body)
			<-r.Context().Done()
			return
		}
		controller.ServeHTTP(w, r)
	}))
	defer proxy.Close()
	cmd := in.ingest(append([]string{"--controller", proxy.URL}, args...)...)
	if err := cmd.Start(); err != nil {
		in.t.Fatal(err)
	}
	defer cmd.Wait()
	defer cmd.Process.Kill()
	in.awaitStaged(n)
}

func TestIngest(t *testing.T) {
	t.Parallel()
	in := install(t)
	dir := in.files("first", 3, 1000, 0)
	in.run(in.ingest(dir), 0, "table orders created", `loaded 3,000 rows in \d+ segments?, [\d.]+ kB, [\d.]+ s, [\d,]+ rows/s`)
	in.count(3000)
	in.run(in.ingest(dir), 0, "nothing to do: load \\d+ already loaded these files")
	in.count(3000)
	in.run(in.ingest(filepath.Join(dir, "*.parquet"), "--again"), 0, "loaded 3,000 rows")
	in.count(6000)
	second := in.files("second", 2, 500, 10_000)
	in.run(in.ingest("--replace", "--yes", second), 0, "loaded 1,000 rows in \\d+ segments?, replacing \\d+")
	in.count(1000)
	in.run(in.ingest("--replace", "--yes", dir), 0, "loaded 3,000 rows") // the earlier load was replaced, so the files are loaded again
	in.run(in.ingest(second, "--again"), 0, "loaded 1,000 rows")
	in.run(in.ingest("--replace", "--yes", dir), 0, "loaded 3,000 rows") // the table has changed since the same replacement
	in.count(3000)

	table := func(args ...string) *exec.Cmd {
		return program(t.Context(), append([]string{"table"}, append(args, "--controller", "http://"+in.addrs["controller-addr"])...)...)
	}
	in.run(table("list"), 0, "orders +TABLE")
	in.run(table("describe", "orders"), 0, `"tableType": "OFFLINE"`)
	in.run(table("verify", "orders"), 1, "has no stream")
	for range 2 { // Standard input is never skipped as already loaded.
		piped := program(t.Context(), "ingest", "--controller", in.addrs["controller-addr"], "--table", "piped", "--create", "-")
		piped.Stdin = strings.NewReader("id,name\n1,a\n2,b\n")
		in.run(piped, 0, "loaded 2 rows")
	}
	in.run(table("delete", "orders", "--yes"), 0, "deleted")
}

// A new file in a directory must not commit the old ones again, which would revert later corrections.
func TestIngestDirectoryIntoTemporalTable(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	in := install(t)
	address := "postgres://admin:" + testPassword + "@" + in.addrs["pg-addr"] + "/alluvium?sslmode=disable"
	conn, err := pgx.Connect(t.Context(), address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(context.Background())
	execute := func(sql string) {
		t.Helper()
		if _, err := conn.Exec(t.Context(), sql); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(want string) {
		t.Helper()
		var got string
		if err := conn.QueryRow(t.Context(), "SELECT string_agg(v, ' ' ORDER BY k) FROM px").Scan(&got); err != nil || got != want {
			t.Errorf("got %q, want %q; error: %v", got, want, err)
		}
	}
	dir := t.TempDir()
	add := func(k int) {
		if err := os.WriteFile(filepath.Join(dir, fmt.Sprint(k, ".csv")), fmt.Appendf(nil, "k,v,vf,vt\n%d,file,2024-01-01,\n", k), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	load := func(args ...string) *exec.Cmd {
		return program(t.Context(), append([]string{"ingest", "--controller", "http://" + in.addrs["controller-addr"], "--sql", address, "--table", "px", dir}, args...)...)
	}
	execute("CREATE TABLE px (k int, v text, vf date, vt date, KEY (k), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING")
	add(1)
	in.run(load(), 0, "committed 1 row ")
	execute("UPDATE px SET v = 'corrected'")
	add(2)
	in.run(load(), 0, "skipping 1 of 2 files", "committed 1 row ")
	in.run(load(), 0, "nothing to do")
	expect("corrected file")
	in.run(load("--again"), 0, "committed 2 rows")
	expect("file file")

	// Standard input has no file to remember, so a user without OPERATE gets no warning.
	execute("CREATE USER loader PASSWORD '" + testPassword + "'; GRANT SELECT, INSERT, UPDATE, DELETE ON px TO loader")
	piped := program(t.Context(), "ingest", "--controller", "http://"+in.addrs["controller-addr"], "--sql", in.addrs["pg-addr"],
		"--user", "loader", "--table", "px", "--format", "csv", "-")
	piped.Stdin = strings.NewReader("k,v,vf,vt\n3,piped,2024-01-01,\n")
	in.run(piped, 0, `\Acommitted 1 row `)
}

// TestIngestIntoTemporalTable checks that the files form one commit, and that a rerun does not
// commit them again.
func TestIngestIntoTemporalTable(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	in := install(t)
	in.write("a.csv", []byte("k,v,vf,vt\n1,\"a\tb\\c\",2024-01-01,2024-02-01\n1,,2024-02-01,\n"))
	in.write("b.jsonl", []byte(`{"k":2,"v":"line\none","vf":"2024-01-01","other":1}`+"\n"))
	address := "postgres://admin:" + testPassword + "@" + in.addrs["pg-addr"] + "/alluvium?sslmode=disable"
	conn, err := pgx.Connect(t.Context(), address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(context.Background())
	if _, err := conn.Exec(t.Context(),
		"CREATE TABLE px (k int, v text, vf date, vt date, KEY (k), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING"); err != nil {
		t.Fatal(err)
	}
	load := func(args ...string) *exec.Cmd {
		return program(t.Context(), append([]string{"ingest", "--controller", "http://" + in.addrs["controller-addr"], "--sql", address, "--table", "px",
			filepath.Join(in.dir, "a.csv"), filepath.Join(in.dir, "b.jsonl")}, args...)...)
	}
	in.run(load("--replace", "--yes"), 1, "--replace does not apply")
	in.run(load("--message", "it's a file"), loadcmd.ExitSkipped, "committed 3 rows as commit 1, ", "skipped: .*other")
	in.run(load("--lenient"), 0, `nothing to do: load \d+ already loaded these files \(3 rows\)`)
	respelled := load("--lenient")
	respelled.Dir, respelled.Args[len(respelled.Args)-3] = in.dir, "./a.csv"
	in.run(respelled, 0, `nothing to do: load \d+ already loaded these files \(3 rows\)`)
	var got string
	const ask = "SELECT string_agg(concat_ws('|', k, v, vf, vt), ';' ORDER BY k, vf) || (SELECT string_agg(commit || message || rows, '') FROM system.commits) FROM px"
	if err := conn.QueryRow(t.Context(), ask).Scan(&got); err != nil ||
		got != "1|a\tb\\c|2024-01-01|2024-02-01;1|2024-02-01|infinity;2|line\none|2024-01-01|infinity1it's a file3" {
		t.Errorf("%q, %v", got, err)
	}
	if _, err := conn.Exec(t.Context(), `CREATE TABLE other (k int, twice int NOT NULL GENERATED ALWAYS AS (2 * k) STORED, v text, vf date, vt date,
		s timestamptz GENERATED ALWAYS AS ROW START, e timestamptz GENERATED ALWAYS AS ROW END, PERIOD FOR SYSTEM_TIME (s, e),
		KEY (k), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING`); err != nil {
		t.Fatal(err)
	}
	in.run(load("--lenient", "--table", "other"), 0, "committed 3 rows as commit 2, ")
	if err := conn.QueryRow(t.Context(), "SELECT sum(twice)::text FROM other WHERE s < e").Scan(&got); err != nil || got != "8" {
		t.Errorf("generated columns: %q, %v", got, err)
	}
	// Another table's commit must not make the files look loaded, even if it has taken their token.
	if _, err := conn.Exec(t.Context(), "CREATE TABLE third (k int, v text, vf date, vt date, KEY (k), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING"); err != nil {
		t.Fatal(err)
	}
	if err := conn.QueryRow(t.Context(), `SELECT regexp_replace(token, '[0-9]+$', table_id::text) FROM system.commits, system.tables
		WHERE commit = 2 AND table_name = 'third'`).Scan(&got); err != nil {
		t.Fatal(err)
	}
	if _, err := conn.Exec(t.Context(), "BEGIN; PUT INTO px VALUES (9, '', '2024-01-01', NULL); COMMIT TOKEN '"+got+"'"); err != nil {
		t.Fatal(err)
	}
	in.run(load("--lenient", "--table", "third"), 1, "already used by commit 3")
	in.write("c.csv", []byte("k,v,vf,vt\n"))
	in.run(program(t.Context(), "ingest", "--controller", "http://"+in.addrs["controller-addr"], "--sql", address,
		"--table", "px", filepath.Join(in.dir, "c.csv")), 0, "no rows")

	in.write("a.csv", []byte("k,v,vf,vt\n3,,2024-01-01,\nx,,2024-01-01,\n"))
	for range 2 { // the second run commits nothing, so it logs nothing
		in.run(load("--key", "once"), loadcmd.ExitSkipped, "skipped: .*a.csv")
	}
	testutil.Eventually(t, func() error {
		err := conn.QueryRow(t.Context(), "SELECT string_agg(offset_text || ' ' || reason, ';') FROM system.ingestion_errors").Scan(&got)
		if err != nil || !strings.Contains(got, "a.csv, row 2 k: ") || strings.Contains(got, ";") {
			return fmt.Errorf("rejected rows: %q, error %w", got, err)
		}
		return nil
	})
	if _, err := conn.Exec(t.Context(), "CREATE USER loader PASSWORD '"+testPassword+"'"); err != nil {
		t.Fatal(err)
	}
	client, err := rest.NewLoadClient(&rest.Client{Address: "http://" + in.addrs["controller-addr"], User: "loader", Password: testPassword})
	if err != nil {
		t.Fatal(err)
	}
	for _, privilege := range []string{"SELECT", "INSERT"} {
		if _, err := conn.Exec(t.Context(), "GRANT "+privilege+" ON px TO loader"); err != nil {
			t.Fatal(err)
		}
		err := client.LogRejected(t.Context(), "px", rest.RejectedRows{Count: 10, First: []rest.RejectedRow{{Reason: "invalid"}}})
		if rest.HasStatus(err, http.StatusForbidden) != (privilege == "SELECT") {
			t.Errorf("with %s: %v", privilege, err)
		}
	}
	res, err := httpClient.Get("http://admin:" + testPassword + "@" + in.addrs["controller-addr"] + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if metrics, _ := io.ReadAll(res.Body); !strings.Contains(string(metrics), `alluvium_records_rejected_total{partition="file",table="px"} 11`) {
		t.Error("the metric does not count 11 rows")
	}
}

func TestIngestErrors(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	in := install(t)
	dir := in.files("files", 1, 10, 0)
	f := func(want string, args ...string) {
		t.Helper()
		if out := in.run(in.ingest(args...), 1, want); strings.Contains(out, "panic") {
			t.Errorf("%v: %s", args, out)
		}
	}
	f("no such file", filepath.Join(dir, "none.parquet"))
	f("unknown file format", "--format", "xml", dir)
	f("--replace must be", "--replace=yesterday", dir)
	f("no time column", "--replace=2024-01-01..2024-01-02", "--yes", dir)
	f("single byte", "--csv-delimiter", "ab", dir)
	f("cannot be used with --key", "--key", "k", "--again", dir)
	f("not a valid address", "--controller", "ftp://localhost", dir)
	in.run(program(t.Context(), "ingest", "--controller", "http://"+in.addrs["controller-addr"], "--table", "nobody", dir), 1, "use --create")
}

// A file that is corrupt in the middle fails the load, and no rows of the other files become
// visible.
func TestIngestOfACorruptFile(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	in := install(t)
	dir := in.files("files", 8, 2000, 0)
	bad := filepath.Join(dir, "part-005.parquet")
	raw, err := os.ReadFile(bad)
	if err != nil {
		t.Fatal(err)
	}
	for i := len(raw) / 4; i < len(raw)/2; i++ {
		raw[i] ^= 0xa5 // the footer stays intact, so only reading rows fails
	}
	if err := os.WriteFile(bad, raw, 0o644); err != nil {
		t.Fatal(err)
	}
	in.run(in.ingest("--rows-per-segment", "1000", "--workers", "1", dir), 1, regexp.QuoteMeta(bad), "nothing was published", "the new table was removed")
	if loads := in.loads(); len(loads) > 0 {
		t.Errorf("left are %v", loads)
	}
	if err := os.Remove(bad); err != nil {
		t.Fatal(err)
	}
	in.run(in.ingest("--rows-per-segment", "1000", dir), 0, "loaded 14,000 rows")
	in.count(14_000)
}

// Rerunning a killed command resumes its load.
func TestIngestResumesAfterKill(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	in := install(t)
	dir := in.files("files", 24, 4000, 0)
	args := []string{"--rows-per-segment", "2000", "--workers", "1", dir}
	in.killIngest(4, args...)
	if loads := in.loads(); len(loads) != 1 || loads[0].Status != "OPEN" {
		t.Fatalf("the load was over before the kill: %v", loads)
	}
	in.count(0)
	in.run(in.ingest(args...), 0, `resuming load \d+: \d+ segments?`, "loaded 96,000 rows in 48 segments")
	in.count(96_000)
	if left, _ := filepath.Glob(filepath.Join(in.dir, "alluvium-ingest-*")); len(left) > 0 {
		t.Errorf("temporary directories remain: %v", left)
	}
}

// After a table is altered, files are not loaded twice and a load does not mix segments of both
// definitions.
func TestIngestOfAChangedTable(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	in := install(t)
	dir := in.files("files", 24, 4000, 0)
	args := []string{"--rows-per-segment", "2000", "--workers", "1", dir}
	in.killIngest(2, args...)
	in.putTable(strings.Replace(ordersConfig, `{"inv`, `{"bloomFilterColumns":["city"],"inv`, 1))
	in.run(in.ingest(args...), 0, `was altered after load \d+ started`, "loaded 96,000 rows in 48 segments")
	in.putTable(ordersConfig)
	in.run(in.ingest(args...), 0, "nothing to do")
	in.count(96_000)
}

// putTable changes the config of the table, and the file that ingest passes as --table-config.
func (in *installation) putTable(config string) {
	in.t.Helper()
	c := &rest.Client{Address: "http://" + in.addrs["controller-addr"], User: "admin", Password: testPassword}
	in.write("table.json", []byte(config))
	if err := c.Do(in.t.Context(), "PUT", "/tables/orders", []byte(config), nil); err != nil {
		in.t.Fatal(err)
	}
}

// A running command retries and completes when the controller, broker and server are killed and
// restarted.
func TestIngestSurvivesClusterRestart(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	in := install(t)
	dir := in.files("files", 24, 4000, 0)
	cmd := in.ingest("--rows-per-segment", "2000", "--workers", "1", dir)
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	for _, n := range []int{3, 20} {
		in.awaitStaged(n)
		in.kill()
		in.start()
	}
	if err := cmd.Wait(); err != nil {
		t.Fatalf("%v\n%s", err, &out)
	}
	in.count(96_000)
	in.kill()
	in.start()
	in.count(96_000)
}
