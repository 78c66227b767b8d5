//go:build integration

package clustertest

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Ann is the person whose data the test erases. Her email address identifies her, and her rows
// contain the secret string.
const (
	ann    = "ann.Qz7Kx@example.org"
	secret = "Jv3Wp9Hs"
)

// erasure is the fixture of TestErasure: a cluster with tables of every kind, each with two
// replicas.
type erasure struct {
	*Cluster
	t     *testing.T
	topic *kgo.Client
}

// TestErasure erases a person from tables of every kind. Her data must be in no file, and must not
// return after restarts, a stream rewind or re-replication.
func TestErasure(t *testing.T) {
	t.Parallel()
	e := newErasure(t)
	e.fill()
	before := e.filesOfAnn()
	for _, kind := range []string{
		`server-\d/.*\.seg`, `controller-0/.*\.wal`, `controller-2/.*\.wal`,
		`s3/.*/segments/`, `s3/.*/state/`, `s3/.*/writes/`,
	} {
		if !slices.ContainsFunc(before, regexp.MustCompile(kind).MatchString) {
			t.Fatalf("the data to erase is not in %s, which makes the test vacuous; found only in %q", kind, before)
		}
	}

	// Writes and queries continue during the erasure. Key 1 gets partial upserts that would merge
	// with Ann's row.
	stop := background(t, e.runWorkload)
	began := time.Now()
	receipt, err := e.run("privacy", "erase", "--yes", "--refresh-views", "email="+ann)
	files := e.filesOfAnn()
	stop()
	if err != nil || len(files) > 0 {
		t.Fatalf("erase: %v; she is still in %q\n%s", err, files, receipt)
	}
	t.Logf("erased from %d files in %v", len(before), time.Since(began).Round(time.Second))
	left := map[string]string{
		"clicks": "1 bob old, 2 bob new, 3 bob own, 5 bob x", "seen": "1 bob old, 2 bob new, 3 bob own, 5 bob x",
		"latest": "2 bob new, 3 bob own", "first": "1 bob old, 3 bob own, 5 bob x", "parts": "1 later, 2 bob new, 3 bob own",
		"mixed": "2 bob new, 3 bob own", "notes": "2 bob own", "quotas FOR SYSTEM_TIME ALL FOR VALID_TIME ALL": "2 bob own",
	}
	e.expectAll(left)
	e.expect("SELECT string_agg(note, ' ' ORDER BY note) FROM quoted", "new old own x")

	// Ingestion now drops Ann's records (key 6). In upsert tables, her erased key 4 accepts a row
	// with an older timestamp, whereas Bob's key 3 still ignores such a row.
	for _, topic := range []string{"events", "changes"} {
		e.produce(topic, row(6, ann, secret, 9), row(4, "eve", "early", 0), row(3, "eve", "late", 0))
	}
	left["clicks"] = "1 bob old, 2 bob new, 3 bob own, 3 eve late, 4 eve early, 5 bob x"
	for _, table := range []string{"latest", "mixed", "parts"} {
		left[table] += ", 4 eve early"
	}
	left["first"] = "1 bob old, 3 bob own, 4 eve early, 5 bob x"
	delete(left, "seen") // this materialized view has not been refreshed, so skip it
	e.expectAll(left)

	e.rewind("clicks")
	for _, table := range []string{"latest", "parts", "notes"} {
		e.exec("ALTER TABLE " + table + " SET (replication = 3)")
	}
	e.expect("SELECT min(online_replicas) FROM system.segments WHERE table_name ~ '^(latest|parts|notes)'", "3")
	for _, p := range append(e.Role("controller"), e.Role("server")...) {
		e.Kill(t, p.Name)
	}
	// Delete one server's segment files, so that it must recover them. That must not bring the
	// erased data back.
	must(t, os.RemoveAll(filepath.Join(e.Dir, "server-0", "data", "segments")))
	e.script(t, "start", "controller-0", "controller-1", "controller-2", "server-0", "server-1", "server-2")
	e.reload(t)
	e.expectAll(left)
	if files := e.filesOfAnn(); len(files) > 0 {
		t.Errorf("the erased data reappeared in %q", files)
	}
}

func newErasure(t *testing.T) *erasure {
	kafka, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "events", "changes"))
	must(t, err)
	t.Cleanup(kafka.Close)
	e := &erasure{Cluster: Up(t), t: t}
	e.topic, err = kgo.NewClient(kgo.SeedBrokers(kafka.ListenAddrs()...))
	must(t, err)
	t.Cleanup(e.topic.Close)
	must(t, e.Call(t.Context(), "POST", "/cluster/configs", []byte(`{"alluvium.snapshot.retention":"2s"}`), nil))
	streamed := func(name, topic, key, options string) {
		e.exec(fmt.Sprintf(`CREATE TABLE %s (k int %s, email text, note text, at bigint, gone boolean)
			WITH (replication = 2, stream = kafka, stream.topic = '%s', stream.brokers = '%s', stream.start = smallest%s)`,
			name, key, topic, kafka.ListenAddrs()[0], options))
	}
	const upsert = ", compare_by = at, deleted_by = gone, mode = "
	streamed("clicks", "events", "", "")
	streamed("first", "events", "PRIMARY KEY", ", mode = dedup")
	streamed("latest", "events", "PRIMARY KEY", upsert+"upsert")
	streamed("mixed", "events", "PRIMARY KEY", upsert+"upsert, stream.writable = true")
	streamed("parts", "changes", "PRIMARY KEY", upsert+"partial_upsert")
	e.exec(`CREATE TABLE notes (k int, email text, note text) WITH (replication = 2)`)
	e.exec(`CREATE TABLE quotas (k int, email text, note text, vf date, vt date, KEY (email), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING WITH (replication = 2)`)
	return e
}

// run runs an alluvium CLI command as the administrator.
func (e *erasure) run(args ...string) ([]byte, error) {
	cmd := exec.Command(filepath.Join(e.Root, "bin/alluvium"), append(args, "--controller", "http://"+e.Role("controller")[0].Addresses["http"])...)
	cmd.Env = append(os.Environ(), "ALLUVIUM_USER=admin", "ALLUVIUM_PASSWORD="+Password)
	return cmd.CombinedOutput()
}

// load batch-loads a file that contains one of Ann's rows.
func (e *erasure) load(table string) {
	file := filepath.Join(e.t.TempDir(), "rows.csv")
	must(e.t, os.WriteFile(file, []byte("k,email,note\n8,"+ann+","+secret+"\n"), 0o600))
	if out, err := e.run("ingest", "--table", table, file); err != nil {
		e.t.Fatalf("loading %s: %v\n%s", table, err, out)
	}
}

func row(k int, email, note string, at int) string {
	return fmt.Sprintf(`{"k":%d,"email":%q,"note":%q,"at":%d}`, k, email, note, at)
}

// fill writes rows for Ann and Bob. Key 1 passes from Bob to Ann, and key 2 from Ann to Bob. Key 3
// is Bob's and key 4 is Ann's. Ann deletes Bob's row with key 5. The first batch is sealed, and
// both batches end with a row of Ann's.
func (e *erasure) fill() {
	first := []string{row(1, "bob", "old", 1), row(3, "bob", "own", 1), row(5, "bob", "x", 1), row(2, ann, secret, 1), row(4, ann, secret, 1)}
	second := []string{row(2, "bob", "new", 2), row(1, ann, secret, 2), `{"k":5,"email":"` + ann + `","at":2,"gone":true}`, row(4, ann, secret+"2", 2)}
	e.produce("events", first...)
	e.produce("changes", first...)
	for _, table := range []string{"clicks", "first", "latest", "parts", "mixed"} {
		e.expect("SELECT count(*) FROM "+table, "5")
		must(e.t, e.Call(e.t.Context(), "POST", "/tables/"+table+"/forceCommit", nil, nil))
	}
	e.expect("SELECT count(*) FROM system.segments WHERE state = 'DURABLE'", "5")
	e.produce("events", second...)
	e.produce("changes", second...)
	e.exec(fmt.Sprintf(`INSERT INTO notes VALUES (1, '%s', '%s'), (2, 'bob', 'own')`, ann, secret))
	// This INSERT is too large for its rows to be stored inline in the Raft log.
	e.exec(fmt.Sprintf(`INSERT INTO notes SELECT 1, '%s', '%s' || i FROM generate_series(1, 20000) i`, ann, secret))
	e.exec(fmt.Sprintf(`INSERT INTO mixed VALUES (7, '%s', '%s', 1, false)`, ann, secret))
	e.exec(fmt.Sprintf(`PUT INTO quotas VALUES (1, '%s', '%s', '2024-01-01', NULL), (2, 'bob', 'own', '2024-01-01', NULL)`, ann, secret))
	e.expect("SELECT count(*) FROM clicks", "9")
	e.load("clicks")
	e.load("notes")
	e.exec(`CREATE MATERIALIZED VIEW seen AS SELECT k, email, note FROM clicks`)
	e.exec(`CREATE MATERIALIZED VIEW renamed AS SELECT email AS who, note FROM seen`)
	e.exec(`CREATE MATERIALIZED VIEW draft AS SELECT note FROM renamed`)
	e.exec(`ALTER MATERIALIZED VIEW draft RENAME TO quoted`)
	for _, table := range []string{"latest", "parts", "mixed"} {
		e.expect("SELECT note FROM "+table+" WHERE k = 4", secret+"2")
	}
	e.until("she is in the archive of the state", "true", func() string {
		return fmt.Sprint(slices.ContainsFunc(e.filesOfAnn(), func(path string) bool { return strings.Contains(path, "/state/") }))
	})
}

// runWorkload writes and queries until ctx ends. No query may fail or see a replaced row.
func (e *erasure) runWorkload(ctx context.Context) {
	for at := 3; ctx.Err() == nil; at++ {
		var old, kept int
		err := e.Query(e.t.Context(), `SELECT count(*) FILTER (WHERE note IN ('old', 'x', '`+secret+`') AND k <> 1 OR note = 'old'),
			count(*) FILTER (WHERE email = 'bob') FROM latest`, &old, &kept)
		if err != nil || old > 0 || kept != 2 {
			e.Errorf(e.t, "%d rows that were replaced, %d of Bob's 2: %v", old, kept, err)
		}
		record := &kgo.Record{Topic: "changes", Value: fmt.Appendf(nil, `{"k":1,"at":%d,"note":"later"}`, at)}
		if err := e.topic.ProduceSync(e.t.Context(), record).FirstErr(); err != nil {
			e.Errorf(e.t, "producing: %v", err)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// rewind re-ingests a table's stream and waits for the new segments.
func (e *erasure) rewind(table string) {
	var was string
	must(e.t, e.Query(e.t.Context(), "SELECT min(_segment) FROM "+table, &was))
	must(e.t, e.Call(e.t.Context(), "POST", "/tables/"+table+"/pauseConsumption", nil, nil))
	e.until("rewinding", "<nil>", func() string {
		return fmt.Sprint(e.Call(e.t.Context(), "POST", "/tables/"+table+"/resumeConsumption?consumeFrom=smallest", nil, nil))
	})
	e.expect("SELECT count(*) FROM "+table+" WHERE _segment = '"+was+"'", "0")
}

// filesOfAnn lists the cluster's files, including logs, that contain Ann's address or secret,
// either verbatim or zstd-compressed.
func (e *erasure) filesOfAnn() (names []string) {
	z, err := zstd.NewReader(nil)
	must(e.t, err)
	defer z.Close()
	filepath.WalkDir(e.Dir, func(path string, _ fs.DirEntry, _ error) error {
		data, _ := os.ReadFile(path) // the file may have been deleted concurrently
		if plain, _ := z.DecodeAll(data, nil); len(plain) > 0 {
			data = plain
		}
		if bytes.Contains(data, []byte(ann)) || bytes.Contains(data, []byte(secret)) {
			names = append(names, strings.TrimPrefix(path, e.Dir))
		}
		return nil
	})
	return names
}

func (e *erasure) produce(topic string, records ...string) {
	e.t.Helper()
	for _, r := range records {
		must(e.t, e.topic.ProduceSync(e.t.Context(), &kgo.Record{Topic: topic, Value: []byte(r)}).FirstErr())
	}
}

func (e *erasure) exec(sql string) {
	e.t.Helper()
	conn, err := connect(e.t.Context(), e.Role("broker")[0].Addresses["pg"])
	must(e.t, err)
	defer conn.Close(e.t.Context())
	if _, err := conn.Exec(e.t.Context(), sql); err != nil {
		e.t.Fatalf("%s: %v", sql, err)
	}
}

func (e *erasure) expectAll(rows map[string]string) {
	e.t.Helper()
	for table, want := range rows {
		e.expect("SELECT string_agg(concat_ws(' ', k, email, note), ', ' ORDER BY k, email) FROM "+table, want)
	}
}

func (e *erasure) expect(query, want string) {
	e.t.Helper()
	e.until(query, want, func() (got string) {
		if err := e.Query(e.t.Context(), "SELECT coalesce(("+query+")::text, '')", &got); err != nil {
			return err.Error()
		}
		return got
	})
}

func (e *erasure) until(what, want string, tell func() string) {
	e.t.Helper()
	until(e.t, fmt.Sprintf("%s gives %q", what, want), func() error {
		if got := tell(); got != want {
			return fmt.Errorf("it gives %q", got)
		}
		return nil
	})
}
