package node

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/internal/objstore/s3test"
	"github.com/alluviumdb/alluvium/internal/pages"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/security/audit"
)

// configure sets a cluster setting and waits until the broker has it.
func configure(t *testing.T, n *Node, conn *pgx.Conn, name, value string) {
	t.Helper()
	post(t, n, "/cluster/configs", fmt.Sprintf(`{%q: %q}`, name, value))
	awaitAnswer(t, conn, fmt.Sprintf("SELECT value FROM system.cluster_settings WHERE name = '%s'", name), value)
}

func quietNode(t *testing.T, change ...func(*Config)) (*Node, *pgx.Conn) {
	cfg := testConfig(t)
	for _, f := range change {
		f(&cfg)
	}
	n := start(t, cfg)
	return n, connect(t, n)
}

func TestAudit(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	n, auditor := quietNode(t)
	configure(t, n, auditor, audit.SettingEvents, "all")
	t.Run("page", func(t *testing.T) {
		conn := connect(t, n)
		for _, b := range pages.Blocks(readPage(t, "../docs/security/audit-log.md")) {
			if b.Kind != "sql" {
				continue
			}
			if got, err := answers(conn, b.Text); err != nil || !b.Matches(got) {
				t.Errorf("%s%s%v", b.Text, got, err)
			}
		}
	})
	t.Run("statements", func(t *testing.T) { auditedStatements(t, n, auditor) })
	t.Run("repeat", func(t *testing.T) { repeatedAnswers(t, n, auditor) })
	t.Run("refusals", func(t *testing.T) { auditedRefusals(t, n) })
}

func auditedStatements(t *testing.T, n *Node, auditor *pgx.Conn) {
	conn := connect(t, n)
	f := func(sql, want string) {
		t.Helper()
		last := one[int64](t, auditor, "SELECT seq FROM system.audit LIMIT 1")
		answer(conn, sql)
		got := answer(auditor, fmt.Sprintf(`SELECT concat_ws(' ', kind, action, outcome, code, rows, array_to_string(tables, ',')) FROM system.audit
			WHERE seq > %d AND session = %d ORDER BY seq`, last, conn.PgConn().PID()))
		if got = strings.ReplaceAll(got, " \n", "\n"); strings.TrimSpace(got) != want {
			t.Errorf("%s\n%s\nwant\n%s", sql, got, want)
		}
	}
	f("CREATE TABLE people (n int, name text)", "ddl CREATE TABLE begun people\nddl CREATE TABLE ok people")
	f("INSERT INTO people SELECT i, 'marker' FROM generate_series(1, 9000) i", "write INSERT begun people\nwrite INSERT ok 9000 people")
	f("SELECT count(*) FROM people", "query SELECT ok 1 people")
	f("SELECT * FROM people", "query SELECT begun people\nquery SELECT ok 9000 people")
	f("SELECT 1 / (n - n) FROM people", "query SELECT failed 22012 people")
	f("SELECT * FROM nowhere", "query SELECT failed 42P01 nowhere")
	f("SET application_name = x; SHOW timezone; BEGIN; COMMIT", "SELECT 0")
	f("PREPARE p(int) AS DELETE FROM people WHERE n = $1; EXECUTE p(5)",
		"write DELETE begun people\nwrite DELETE ok 1 people\nwrite COMMIT begun\nwrite COMMIT ok")
	f("BEGIN; DECLARE c CURSOR FOR SELECT n FROM people WHERE n < 3; FETCH ALL c; COMMIT", "query SELECT begun\nquery SELECT ok 2 people")
	f("COPY (SELECT n FROM people WHERE n < 3) TO STDOUT", "query COPY ok 2 people")
	f("BEGIN; DROP TABLE people; ROLLBACK", "ddl DROP TABLE begun people\nddl DROP TABLE ok people\nddl ROLLBACK ok")
	if _, err := conn.PgConn().CopyFrom(t.Context(), strings.NewReader("1\tmarker\n"), "COPY people FROM STDIN"); err != nil {
		t.Fatal(err)
	}
	script(t, conn, "SELECT 1 FROM people p(n, password) WHERE password = 'marker' LIMIT 1")
	answer(conn, "CREATE ROLE r LOGIN PASSWORD 'marker'; DROP ROLE r")
	answer(conn, "CREATE TABLE s (n int) WITH (stream.sasl_password = marker)")
	if got := answer(auditor,
		`SELECT count(*) FILTER (WHERE line LIKE '%mar' || 'ker%'), count(*) FILTER (WHERE action = 'COPY' AND kind = 'write' AND rows = 1),
		bool_or(kind = 'privileges'), bool_or(kind = 'audit_log'), bool_or(kind = 'login' AND action = 'postgres') FROM system.audit`); got != "0|1|t|t|t" {
		t.Errorf("%s\n%s", got, answer(auditor, "SELECT line FROM system.audit LIMIT 12"))
	}
	const bounded = "SELECT count(*), sum(seq) FROM system.audit WHERE seq%s BETWEEN 3 AND 20 AND at%s > now() - interval '1 hour' AND 9 <> seq"
	if got, want := answer(auditor, fmt.Sprintf(bounded, "", "")),
		answer(auditor, fmt.Sprintf(bounded, " % 1000000", "::text::timestamptz")); got != want || got != "17|198" {
		t.Errorf("with bounds %s, without %s", got, want)
	}
}

func repeatedAnswers(t *testing.T, n *Node, auditor *pgx.Conn) {
	conn := connect(t, n)
	script(t, conn, "CREATE TABLE rates (k int, v float8, vf date, vt date, KEY (k), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING",
		"PUT INTO rates SELECT i, i / 7.0, '2024-01-01', NULL FROM generate_series(1, 100) i", "SET timezone = 'Asia/Tokyo'",
		"CREATE TABLE plain (n int)", "INSERT INTO plain VALUES (1)")
	var entries []int64
	var answered []string
	note := func(rows string) {
		entries = append(entries, one[int64](t, auditor, "SELECT seq FROM system.audit WHERE result_hash IS NOT NULL AND tables <> '{}' LIMIT 1"))
		answered = append(answered, rows)
	}
	for _, sql := range []string{
		"SELECT k, v, now()::text FROM rates WHERE k = 7",
		"SELECT count(*) FROM rates FOR SYSTEM_TIME ALL",
		"SELECT sum(n) FROM plain, rates",
	} {
		note(answer(conn, sql))
	}
	note(fmt.Sprint(one[int64](t, conn, "SELECT count(*) FROM rates WHERE k > $1 AND vf < $2", 90, "2025-01-01")))
	res, err := httpClient.Post("http://"+n.Addr("broker-addr")+"/query/sql",
		"application/json", strings.NewReader(`{"sql": "SELECT k FROM rates ORDER BY k"}`))
	if err != nil {
		t.Fatal(err)
	}
	res.Body.Close()
	note("1\n2\n3\n4\n5\n6\n7\n8\n9\n10")
	script(t, conn, "PUT INTO rates VALUES (7, 0, '2024-01-01', NULL), (0, 0, '2024-01-01', NULL), (200, 0, '2024-01-01', NULL)",
		"INSERT INTO plain VALUES (5)")
	for i, seq := range entries {
		if got := answer(auditor, fmt.Sprint("REPEAT AUDIT ", seq)); got != answered[i] {
			t.Errorf("entry %d: %s, was %s\n%s", seq, got, answered[i], answer(auditor, fmt.Sprint("SELECT line FROM system.audit WHERE seq = ", seq)))
		}
	}
	note(answer(conn, "SELECT pg_try_advisory_xact_lock(n) FROM plain"))
	expectAnswer(t, auditor, fmt.Sprint("REPEAT AUDIT ", entries[len(entries)-1]), "ERROR 55000")
	script(t, conn, "ERASE FROM rates WHERE k = 7")
	for sql, want := range map[string]string{
		fmt.Sprint("REPEAT AUDIT ", entries[0]): "ERROR 55000", "REPEAT AUDIT 1": "ERROR 55000", "REPEAT AUDIT 999999": "ERROR 42704",
		"SELECT DISTINCT statement FROM system.audit WHERE kind = 'erasure'": "ERASE FROM rates WHERE k = ?",
	} {
		if got := answer(auditor, sql); got != want {
			t.Errorf("%s: %s, want %s", sql, got, want)
		}
	}
}

func auditedRefusals(t *testing.T, n *Node) {
	post(t, n, "/users", `{"username":"root","password":"of the root","role":"ADMIN"}`)
	res, err := httpClient.Post("http://root:of%20the%20root@"+n.Addr("controller-addr")+"/users",
		"application/json", strings.NewReader(`{"username":"ann","password":"ann's own","role":"USER"}`))
	if err != nil {
		t.Fatal(err)
	}
	res.Body.Close()
	url := func(user string) string {
		return "postgres://" + user + "@" + n.Addr("pg-addr") + "/alluvium?sslmode=disable"
	}
	root := dial(t, url("root:of%20the%20root"))
	awaitAnswer(t, root, "SELECT count(*) FROM pg_roles WHERE rolname = 'ann'", "1")
	if _, err := pgx.Connect(t.Context(), url("eve:guess")); err == nil {
		t.Fatal("eve logged in with invalid credentials")
	}
	ann := dial(t, url("ann:ann's%20own"))
	for _, sql := range []string{"SELECT count(*) FROM system.audit", "REPEAT AUDIT 1", "DROP TABLE plain"} {
		if got := answer(ann, sql); got != "ERROR 42501" {
			t.Errorf("%s: %s", sql, got)
		}
	}
	const want = "eve|login|postgres\nann|query|SELECT\nann|query|REPEAT AUDIT\nann|ddl|DROP TABLE"
	if got := answer(root,
		"SELECT user_name, kind, action FROM system.audit WHERE outcome = 'denied' AND user_name IN ('ann', 'eve') ORDER BY seq"); got != want {
		t.Errorf("%s\nwant\n%s", got, want)
	}

	script(t, root, "GRANT alluvium_auditor TO ann", "ALTER TABLE plain OWNER TO ann")
	if got := answer(ann,
		"SELECT statement FROM system.audit WHERE action = 'GRANT' AND kind = 'privileges' AND outcome = 'ok'"); got != "GRANT alluvium_auditor TO ann" {
		t.Errorf("an auditor reads: %s", got)
	}
	quotasOfRoles(t, n, root, ann)
}

// quotasOfRoles tests role quotas. The users root and ann must already exist.
func quotasOfRoles(t *testing.T, n *Node, root, ann *pgx.Conn) {
	call := func(path, body string) {
		res, err := httpClient.Post("http://root:of%20the%20root@"+n.Addr("controller-addr")+path, "application/json", strings.NewReader(body))
		if err != nil || res.Body.Close() != nil || res.StatusCode != http.StatusOK {
			t.Fatal(path, res, err)
		}
	}
	call("/cluster/configs", `{"alluvium.quota.q": "role=alluvium_auditor; queries=1/1d; storage=1"}`)
	call("/tables/plain/forceCommit", "")
	awaitAnswer(t, root, "INSERT INTO plain VALUES (1)", "ERROR 53400") // the table exceeds the auditor role's storage quota
	script(t, root, "INSERT INTO people VALUES (1)", "SELECT * FROM plain", "SELECT * FROM plain")
	script(t, ann, "SELECT * FROM plain")
	if got := answer(ann, "SELECT * FROM plain"); got != "ERROR 53400" {
		t.Errorf("the second query of an auditor: %s", got)
	}
}

// receivedAuditLog is the audit log as a sink received it.
type receivedAuditLog struct {
	mu sync.Mutex
	v  audit.Verifier
}

func (log *receivedAuditLog) add(t *testing.T, line []byte) {
	log.mu.Lock()
	defer log.mu.Unlock()
	if _, err := log.v.Add(line); err != nil {
		t.Error(err)
	}
}

// checkComplete returns an error unless the receiver has all entries up to seq.
func (log *receivedAuditLog) checkComplete(seq uint64) error {
	log.mu.Lock()
	defer log.mu.Unlock()
	if log.v.First.Seq != 1 || log.v.Last.Seq < seq {
		return fmt.Errorf("the receiver has entries %d to %d, want 1 to %d", log.v.First.Seq, log.v.Last.Seq, seq)
	}
	return nil
}

func TestAuditLogExport(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	s3 := s3test.Start(t, "logs")
	kafka, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(3, "trail"))
	if err != nil {
		t.Fatal(err)
	}
	defer kafka.Close()
	n, conn := quietNode(t, func(c *Config) { c.S3Endpoint = s3.URL })
	configure(t, n, conn, audit.SettingEvents, "ddl")
	script(t, conn, "CREATE TABLE a (n int)")
	var bySyslog, byKafka receivedAuditLog
	post(t, n, "/cluster/configs",
		fmt.Sprintf(`{"alluvium.audit.send.siem": "syslog+tcp://%s", "alluvium.audit.send.bus": "kafka://%s/trail", "alluvium.audit.send.vault": "s3://logs/audit"}`,
			syslogInto(t, &bySyslog), kafka.ListenAddrs()[0]))
	awaitText(t, "audit/", func() string { return fmt.Sprint(s3.Keys("logs", "audit/")) })
	if key := s3.Keys("logs", "audit/")[0]; !strings.Contains(key, "/00000000000000000001-") {
		t.Error(key)
	}
	script(t, conn, "DROP TABLE a")
	last := uint64(one[int64](t, conn, "SELECT max(seq) FROM system.audit WHERE action = 'DROP TABLE'"))
	testutil.Eventually(t, func() error { return bySyslog.checkComplete(last) })
	cl, err := kgo.NewClient(kgo.SeedBrokers(kafka.ListenAddrs()...), kgo.ConsumeTopics("trail"))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	for byKafka.checkComplete(last) != nil {
		if cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) { byKafka.add(t, r.Value) }); ctx.Err() != nil {
			t.Fatalf("Kafka has the entries up to %d of %d", byKafka.v.Last.Seq, last)
		}
	}
	n.Close() // stop the node before the sinks that it writes to
}

// syslogInto starts a syslog receiver and returns its address.
func syslogInto(t *testing.T, log *receivedAuditLog) net.Addr {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	t.Cleanup(func() { l.Close(); wg.Wait() })
	wg.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			for in, size := bufio.NewReader(conn), int64(0); ; {
				var message bytes.Buffer
				if _, err := fmt.Fscan(in, &size); err != nil {
					break
				}
				if _, err := io.CopyN(&message, in, 1+size); err != nil {
					break
				}
				log.add(t, message.Bytes())
			}
			conn.Close()
		}
	})
	return l.Addr()
}
