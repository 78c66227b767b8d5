package verify

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/security/attestation"
)

// TestReceipts verifies query receipts after the tables and views that they refer to have changed,
// and checks that each kind of bad input has its own error.
func TestReceipts(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	c := startCluster(t)
	for _, name := range []string{"erased", "expired", "dropped"} {
		c.run("CREATE TABLE " + name + " (id int" + versioned + "\nPUT INTO " + name + " VALUES (1, '2024-01-01'), (2, '2024-01-01')")
	}
	c.run(`
		CREATE TABLE px (id int, price numeric, f float8, r real, ok bool, note text, tags text[], span interval, doc jsonb, at timestamptz` +
		versioned + ` WITH (buckets = 4)
		PUT INTO px SELECT i, i * 1.50, i / 7.0, i, i % 2 = 0, nullif(i % 3, 0) || 'é', ARRAY['a', NULL, ''], '1 mon -2 days 3 s', '{"a": [1]}', '2024-01-01 10:00Z', '2024-01-01' FROM generate_series(1, 5000) i`)
	c.seal("px")
	c.run(`
		PUT INTO px (id, price, day) VALUES (1, -123456789012345678901234.5, '2024-01-01'), (2, 0.001, '2024-01-01')
		CREATE VIEW level AS SELECT sum(price) AS level, sum(f) AS f, max(at) AS at FROM px
		CREATE TAG 'close' ON px VALID_TIME '2024-01-02'
		SET timezone = 'Asia/Tokyo'`)
	valid := c.receipt("SELECT *, (SELECT count(author) FROM HISTORY(px)) FROM level FOR TAG 'close', px WHERE px.id < 4")
	erased, kept := c.receipt("SELECT * FROM erased"), c.receipt("SELECT * FROM erased FOR SYSTEM_TIME AS OF VERSION 1 WHERE id = 2")
	expired, dropped := c.receipt("SELECT * FROM expired"), c.receipt("SELECT * FROM dropped")
	c.run(`
		DROP TAG 'close'
		DROP VIEW level
		PUT INTO px (id, price, day) VALUES (3, 0, '2024-01-01')
		CREATE TAG 'close' ON px
		ALTER TABLE px DROP COLUMN note
		ALTER TABLE px RENAME TO renamed
		ERASE FROM erased WHERE id = 1
		DROP TABLE dropped
		ALTER TABLE expired RETAIN SYSTEM_TIME '1 second'`)
	testutil.Eventually(t, func() error {
		c.run("EXPIRE expired")
		if _, err := c.query("SELECT * FROM expired FOR SYSTEM_TIME AS OF VERSION 7"); err == nil {
			return errors.New("commit 7 has not expired")
		}
		return nil
	})
	opt := c.stop()
	expect := func(name string, opt Options, receipt []byte, want error) {
		t.Helper()
		opt.Receipt = receipt
		_, err := Run(t.Context(), opt)
		if t.Log(name, err); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", name, err, want)
		}
	}
	expect("valid", opt, valid, nil)
	expect("other key erased", opt, kept, nil)
	expect("erased", opt, erased, ErrErased)
	expect("expired", opt, expired, ErrExpired)
	expect("dropped", opt, dropped, ErrErased)
	expect("edited result", opt, bytes.Replace(valid, []byte(`"0.001"`), []byte(`"0.002"`), 1), ErrResultMismatch)
	expect("edited statement", opt, bytes.Replace(valid, []byte("close"), []byte("other"), 1), attestation.ErrBadSignature)
	stranger := Options{Store: opt.Store, Keys: attestation.PublicKeys{}}
	_, public := newKey(t)
	check(stranger.Keys.Add(public))
	expect("wrong key for a receipt", stranger, valid, attestation.ErrWrongKey)
	expect("wrong key for tables", stranger, nil, attestation.ErrWrongKey)

	t.Run("python", func(t *testing.T) { testPythonVerifier(t, opt, c.publicKey, valid) })

	f := newForger(t, opt, c.deep)
	truncated := f.attempt()
	truncated.records = slices.DeleteFunc(truncated.records, func(r *pb.SnapshotRecord) bool { return r.GetEntity().GetCommit().GetNumber() > 3 })
	truncated.write(0)
	expect("truncated before the checkpoint", opt, nil, ErrTruncated)
	check(os.RemoveAll(filepath.Join(c.deep, "heads")))
	expect("truncated before the receipt", opt, valid, ErrTruncated)
	f.attempt().write(0)
	expect("no signature", opt, nil, ErrUnsigned)
	expect("unsigned drop", opt, dropped, ErrUnsigned)
}

// runPython runs the independent verifier, after replacing the first occurrence of a text in each file.
func runPython(t *testing.T, from, to string, files ...[]byte) ([]byte, error) {
	python, err := exec.LookPath("python3")
	if err != nil {
		t.Skip(err)
	}
	args := []string{"testdata/verify.py"}
	for _, data := range files {
		path := filepath.Join(t.TempDir(), "input")
		check(os.WriteFile(path, bytes.Replace(data, []byte(from), []byte(to), 1), 0o600))
		args = append(args, path)
	}
	return exec.Command(python, args...).CombinedOutput()
}

func testPythonVerifier(t *testing.T, opt Options, publicKey, receipt []byte) {
	var evidence bytes.Buffer
	opt.Export, opt.Tables = &evidence, []string{"renamed"}
	report := must(Run(t.Context(), opt))
	for _, tc := range []struct{ from, to, want string }{
		{"", "", fmt.Sprintf("verified %d commits and 5003 rows", report.Commits)},
		{`"author":"admin"`, `"author":"other"`, "does not match the root"},
		{`"7500.00"`, `"7500.0"`, "commit 4: the rows do not match"},
		{`"firstSeq":70368744177664`, `"firstSeq":0`, "commit 4: the rows do not match"},
		{`"name":"price"`, `"name":"cost"`, "the result does not match"},
		{`\"name\":\"note\"`, `\"name\":\"memo\"`, "a schema does not match"},
		{"Asia/Tokyo", "Asia/Seoul", "invalid signature"},
	} {
		out, err := runPython(t, tc.from, tc.to, publicKey, evidence.Bytes(), receipt)
		if !strings.Contains(string(out), tc.want) || (err == nil) != (tc.from == "") {
			t.Errorf("got %s (%v), want %s", out, err, tc.want)
		}
	}
}

// TestReceiptForStreamedTable recomputes a receipt without the table's stream. The table has a
// rejected record, and an unsealed block that is too large to be stored in the cluster state.
func TestReceiptForStreamedTable(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	broker, out := startKafka(t, "px")
	check(out.ProduceSync(t.Context(), kgo.StringRecord("invalid"), kgo.StringRecord(`{"id": 0, "meta": {"note": "a"}, "day": "2024-01-01"}`)).FirstErr())
	c := startCluster(t)
	c.run("CREATE TABLE px (id int, note text" + versioned +
		" WITH (buckets = 2, stream = kafka, stream.topic = 'px', stream.start = 'smallest', paths = 'note = $.meta.note', stream.brokers = '" +
		broker + "')")
	testutil.Eventually(t, func() error {
		if got, err := c.query("SELECT note FROM px"); got != "a" {
			return errors.Join(err, fmt.Errorf("got %q", got))
		}
		return nil
	})
	c.run("PUT INTO px SELECT i, md5(i::text), '2024-01-01' FROM generate_series(1, 50000) i")
	receipt := c.receipt("SELECT count(*), max(note) FROM px")
	opt := c.stop()
	opt.Receipt = receipt
	if r, err := Run(t.Context(), opt); err != nil || r.Tables[0].Verified != 50001 {
		t.Errorf("got %+v, %v", r, err)
	}
}

// TestReceiptSumsFloatsExactly adds values whose rounded sum is wrong in the order of their keys.
func TestReceiptSumsFloatsExactly(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	c.run(`
		CREATE TABLE p (k int PRIMARY KEY, f float8) WITH SYSTEM VERSIONING WITH (buckets = 2)
		INSERT INTO p VALUES (1, 1e300), (2, 1e100), (3, 5), (4, -1e300), (5, -1e100), (6, NULL)
		CREATE VIEW total AS SELECT sum(f) FROM p
		CREATE FUNCTION total_f() RETURNS float8 LANGUAGE sql AS 'SELECT sum(f) FROM p'
		RECEIPT FOR SELECT stddev(f) FROM p => 0A000`)
	for query, want := range map[string]string{
		"SELECT sum(f), avg(f), sum(DISTINCT f), sum(k::real), sum(f) FILTER (WHERE k = 6) FROM p": `[["5","1","5","21",null]]`,
		"SELECT *, total_f() FROM total":                                               `[["5","5"]]`,
		"SELECT sum(f) OVER (ORDER BY k) FROM p ORDER BY k DESC LIMIT 1":               `[["5"]]`,
		"SELECT sum(a.f) FROM p a, p b WHERE b.k < 3 GROUP BY ROLLUP (b.k) ORDER BY 1": `[["5"],["5"],["10"]]`,
		"SELECT sum(f + 'Infinity'), sum(f * 'Infinity'), sum(-5e-324::float8) FROM p": `[["Infinity","NaN","-3e-323"]]`,
	} {
		if got := c.receipt(query); !bytes.Contains(got, []byte(`"rows":`+want)) {
			t.Errorf("%s: got %s, want %s", query, got, want)
		}
	}
}

// TestReceiptForStandardSQL recomputes a receipt whose points in time are relative to the latest
// commit, after more commits.
func TestReceiptForStandardSQL(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	c := startCluster(t)
	c.run(`
		CREATE TABLE p (k int PRIMARY KEY, v int, s timestamptz GENERATED ALWAYS AS ROW START, e timestamptz GENERATED ALWAYS AS ROW END, PERIOD FOR SYSTEM_TIME (s, e)) WITH SYSTEM VERSIONING
		INSERT INTO p VALUES (1, 1), (2, 2), (3, 3)
		UPDATE p SET k = 4, v = 4 WHERE k = 2`)
	c.seal("p")
	c.run(`
		DELETE FROM p WHERE k = 3
		CREATE VIEW total AS SELECT sum(v) AS x FROM p
		CREATE TAG 'close'
		SELECT x, asserted_at = committed_at, h.author FROM HISTORY(total) h JOIN system.commits ON commit = sys_from ORDER BY commit => 6 t admin 8 t admin 5 t admin
		RECEIPT FOR SELECT * FROM p FOR SYSTEM_TIME AS OF VERSION (SELECT max(commit) FROM system.commits) => 55000
		RECEIPT FOR SELECT * FROM total FOR SYSTEM_TIME AS OF TAG (SELECT 'close' FROM p LIMIT 1) => 55000`)
	receipt := c.receipt(`SELECT * FROM total FOR SYSTEM_TIME AS OF VERSION (SELECT min(v) FROM p), p FOR SYSTEM_TIME ALL,
		HISTORY(total), DIFF(total, VERSION 1, PENDING) a, DIFF(p, VERSION 1, PENDING) b, DIFF(total, VERSION 1, TAG 'close') c`)
	c.run(`
		UPDATE p SET v = v + 1
		CREATE OR REPLACE VIEW total AS SELECT -sum(v) AS x FROM p`)
	opt := c.stop()
	opt.Receipt = receipt
	if _, err := Run(t.Context(), opt); err != nil {
		t.Error(err)
	}
}

// TestReceiptForCapturedChanges recomputes the history of a table that a Debezium topic fills.
func TestReceiptForCapturedChanges(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	broker, out := startKafka(t, "notes")
	for i, event := range []string{
		`"c", "after": {"id": 1, "body": "a"}`, `"u", "after": {"id": 1, "body": "b"}`, `"t"`,
		`"c", "after": {"id": 2, "body": "c"}`, `"d", "before": {"id": 2}`, `"c", "after": {"id": 3, "body": "d"}`,
	} {
		check(out.ProduceSync(t.Context(), kgo.StringRecord(fmt.Sprintf(`{"source": {"ts_ms": 1, "txId": %d}, "op": %s}`, i+1, event))).FirstErr())
	}
	c := startCluster(t)
	c.run("CREATE TABLE notes (id int PRIMARY KEY, body text, s timestamptz GENERATED ALWAYS AS ROW START, e timestamptz GENERATED ALWAYS AS ROW END, PERIOD FOR SYSTEM_TIME (s, e)) " +
		"WITH SYSTEM VERSIONING WITH (stream = kafka, stream.topic = 'notes', stream.start = 'smallest', stream.decoder = debezium, " +
		"stream.commit_rows = 1, stream.brokers = '" +
		broker + "')")
	testutil.Eventually(t, func() error {
		if got, err := c.query("SELECT body, isfinite(e) FROM HISTORY(notes) WHERE s = asserted_at ORDER BY 1"); got != "a t b t c t d f" {
			return errors.Join(err, fmt.Errorf("got %q", got))
		}
		return nil
	})
	receipt := c.receipt("SELECT * FROM HISTORY(notes)")
	opt := c.stop()
	opt.Receipt = receipt
	if _, err := Run(t.Context(), opt); err != nil {
		t.Error(err)
	}
}

// startKafka starts a broker with a topic of one partition. It returns its address and a producer for the topic.
func startKafka(t *testing.T, topic string) (broker string, producer *kgo.Client) {
	kafka := must(kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, topic)))
	t.Cleanup(kafka.Close)
	broker = kafka.ListenAddrs()[0]
	producer = must(kgo.NewClient(kgo.SeedBrokers(broker), kgo.DefaultProduceTopic(topic)))
	t.Cleanup(producer.Close)
	return broker, producer
}

func TestReceiptRejectsProcessorDependentResults(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	c.run("CREATE TABLE g (id int, decay float8 GENERATED ALWAYS AS (exp(vt - vf)) STORED, " +
		"vf date, vt date, PERIOD FOR valid (vf, vt), PRIMARY KEY (id, valid WITHOUT OVERLAPS)) WITH SYSTEM VERSIONING")
	c.run(`
		CREATE TABLE p (k int PRIMARY KEY, f float8, stored float8 GENERATED ALWAYS AS (exp(f)) STORED) WITH SYSTEM VERSIONING
		INSERT INTO p VALUES (1, 2)
		CREATE VIEW v AS SELECT sin(f) FROM p
		CREATE FUNCTION grow(x float8) RETURNS float8 LANGUAGE sql AS 'SELECT exp(x)'
		SELECT *, grow(1) FROM v
		RECEIPT FOR SELECT exp(f) FROM p => 0A000
		RECEIPT FOR SELECT k FROM p WHERE f < 2 ^ 0.3::float8 => 0A000
		RECEIPT FOR SELECT ||/ f FROM p => 0A000
		RECEIPT FOR SELECT * FROM v => 0A000
		RECEIPT FOR SELECT grow(f) FROM p => 0A000
		RECEIPT FOR SELECT decay FROM g => 0A000
		RECEIPT FOR SELECT st_distance(st_point(f, f), st_point(0, 0)) FROM p => 0A000
		RECEIPT FOR SELECT approx_percentile(f, 0.5) FROM p => 0A000
		RECEIPT FOR SELECT anomaly_score(f) OVER (ORDER BY k) FROM p => 0A000
		RECEIPT FOR SELECT k FROM p TABLESAMPLE BERNOULLI (50) REPEATABLE (1) => 0A000`)
	c.receipt("SELECT stored, sqrt(f) * f + 1, exp(f::numeric), f::numeric ^ 0.3 FROM p")
	c.receipt("SELECT id FROM g")
}

// A receipt's query is planned in a catalog of its own, which holds the definitions of all temporal tables and their views.
func TestReceiptPaysForItsCatalog(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	c := startCluster(t)
	c.run("CREATE TABLE px (id int" + versioned + "\nPUT INTO px VALUES (1, '2024-01-01')\nSET memory_limit = '16MB'")
	c.receipt("SELECT id FROM px")
	c.run("RESET memory_limit")
	for i := range 4 {
		c.run(fmt.Sprintf("CREATE VIEW large%d AS SELECT id, '%s' FROM px", i, strings.Repeat("x", 300_000)))
	}
	c.run("SET memory_limit = '16MB'\nRECEIPT FOR SELECT id FROM px => 53200")
}
