package node

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/alluviumdb/alluvium/internal/pages"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/node/demo"
)

// answers runs statements and returns their results, one line per row.
func answers(conn *pgx.Conn, sql string) (string, error) {
	return pages.RunSQL(context.Background(), conn.PgConn(), sql)
}

// runPage runs the SQL blocks of a Markdown page and compares the results with the following
// blocks.
func runPage(t *testing.T, conn *pgx.Conn, path string) {
	t.Helper()
	runText(t, conn, readPage(t, path))
}

func readPage(t *testing.T, path string) string {
	t.Helper()
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

// readBitemporalPages concatenates the pages whose SQL examples run before testdata/temporal.md.
func readBitemporalPages(t *testing.T) string {
	t.Helper()
	const prefix = "../docs/querying/bitemporal"
	return readPage(t, prefix+".md") + readPage(t, prefix+"-restatements.md") + readPage(t, prefix+"-sql2011.md")
}

func runText(t *testing.T, conn *pgx.Conn, page string) {
	t.Helper()
	for _, b := range pages.Blocks(page) {
		if b.Kind != "sql" {
			continue
		}
		if got, err := answers(conn, b.Text); got != b.Want {
			t.Errorf("%s%s%v\nwant\n%s", b.Text, got, err, b.Want)
		}
	}
}

// temporalModel is a naive model of a temporal table: the value of each key on each day at each commit, or
// 0.
type temporalModel struct {
	t       *testing.T
	conn    *pgx.Conn
	rng     *rand.Rand
	first   int // number of the last commit before the test's first write
	commits [][worldKeys][worldDays]int
	log     []string
	horizon int // the oldest retained commit
}

const worldKeys, worldDays = 4, 10

func januaryDay(n int) string { return fmt.Sprintf("2024-01-%02d", n+1) }

func (m *temporalModel) now() [worldKeys][worldDays]int { return m.commits[len(m.commits)-1] }

func (m *temporalModel) exec(sql, state string) {
	m.t.Helper()
	m.log = append(m.log, sql)
	if _, err := m.conn.Exec(context.Background(), sql); sqlState(err) != state {
		m.t.Fatalf("%s\n%v, want SQLSTATE %q", strings.Join(m.log, ";\n"), err, state)
	}
}

// span returns a random non-empty range of days [from, to).
func (m *temporalModel) span() (from, to int) {
	from = m.rng.IntN(worldDays)
	return from, from + 1 + m.rng.IntN(worldDays-from)
}

// step writes to the table and records the new state in the model.
func (m *temporalModel) step() {
	next := m.now()
	set := func(key, from, to, value int) {
		for d := from; d < to; d++ {
			next[key][d] = value
		}
	}
	switch from, to := m.span(); m.rng.IntN(8) {
	case 0, 1, 2: // later rows of a batch win
		var rows []string
		for range 1 + m.rng.IntN(4) {
			key, value := m.rng.IntN(worldKeys), 1+m.rng.IntN(5)
			from, to := m.span()
			end := "'" + januaryDay(to) + "'"
			if to == worldDays {
				end = []string{end, "NULL", "'infinity'"}[m.rng.IntN(3)]
			}
			rows = append(rows, fmt.Sprintf("(%d, %d, '%s', %s)", key, value, januaryDay(from), end))
			set(key, from, to, value)
		}
		m.exec("PUT INTO world VALUES "+strings.Join(rows, ", "), "")
	case 3:
		key, state := m.rng.IntN(worldKeys), ""
		if slices.ContainsFunc(next[key][from:to], func(v int) bool { return v != 0 }) {
			state = "TM001"
		}
		m.exec(fmt.Sprintf("INSERT INTO world VALUES (%d, 9, '%s', '%s')", key, januaryDay(from), januaryDay(to)), state)
		if state != "" {
			return
		}
		set(key, from, to, 9)
	case 4, 5:
		below, changed := 1+m.rng.IntN(5), false
		deletes := m.rng.IntN(2) == 0
		for k := range next {
			for d := from; d < to; d++ {
				if v := next[k][d]; v != 0 && v <= below {
					changed = true
					if next[k][d] = v + 10; deletes {
						next[k][d] = 0
					}
				}
			}
		}
		portion := fmt.Sprintf("world FOR PORTION OF VALID_TIME FROM '%s' TO '%s'", januaryDay(from), januaryDay(to))
		if deletes {
			m.exec(fmt.Sprintf("DELETE FROM %s WHERE v <= %d", portion, below), "")
		} else {
			m.exec(fmt.Sprintf("UPDATE %s SET v = v + 10 WHERE v <= %d", portion, below), "")
		}
		if !changed {
			return // no row matched, so there is no commit to add to the model
		}
	case 6:
		back := m.rng.IntN(len(m.commits))
		if back == 0 {
			return
		}
		if m.first+back < m.horizon {
			m.exec(fmt.Sprintf("ROLLBACK TABLE world TO VERSION %d", m.first+back), "TM006")
			return
		}
		m.exec(fmt.Sprintf("ROLLBACK TABLE world TO VERSION %d", m.first+back), "")
		next = m.commits[back]
	case 7: // writes are visible only to their transaction until it commits
		m.exec("BEGIN", "")
		key := m.rng.IntN(worldKeys)
		m.exec(fmt.Sprintf("PUT INTO world VALUES (%d, 3, '%s', '%s')", key, januaryDay(from), januaryDay(to)), "")
		set(key, from, to, 3)
		m.compare("SELECT k, v, vf, vt FROM world", next)
		if m.rng.IntN(2) == 0 {
			m.exec("ROLLBACK", "")
			return
		}
		m.exec("COMMIT MESSAGE 'm'", "")
	}
	m.commits = append(m.commits, next)
}

// compare runs a query that returns keys, values and valid periods, and compares each key's value
// on each day with want.
func (m *temporalModel) compare(query string, want [worldKeys][worldDays]int) {
	m.t.Helper()
	got, err := answers(m.conn, query)
	if err != nil {
		m.t.Fatalf("%s\n%s: %v", strings.Join(m.log, ";\n"), query, err)
	}
	var have [worldKeys][worldDays]int
	for line := range strings.Lines(got) {
		f := strings.Split(strings.TrimSpace(line), " | ")
		k, _ := strconv.Atoi(f[0])
		v, _ := strconv.Atoi(f[1])
		for d := range worldDays {
			if f[2] <= januaryDay(d) && (januaryDay(d) < f[3] || f[3] == "infinity") {
				if have[k][d] != 0 {
					m.t.Fatalf("%s\n%s: key %d has two values on %s:\n%s", strings.Join(m.log, ";\n"), query, k, januaryDay(d), got)
				}
				have[k][d] = v
			}
		}
	}
	if have != want {
		m.t.Fatalf("%s\n%s\nhas %v\nnot %v", strings.Join(m.log, ";\n"), query, have, want)
	}
}

// check compares as-of queries with the model, both over all valid time and on single days.
func (m *temporalModel) check() {
	m.t.Helper()
	m.compare("SELECT k, v, vf, vt FROM world", m.now())
	at := max(m.rng.IntN(len(m.commits)), m.horizon-m.first)
	version := fmt.Sprintf("FOR SYSTEM_TIME AS OF VERSION %d", m.first+at)
	m.compare("SELECT k, v, vf, vt FROM world "+version, m.commits[at])
	d := m.rng.IntN(worldDays)
	var want [worldKeys][worldDays]int
	for k := range want {
		want[k][d] = m.commits[at][k][d]
	}
	m.compare(fmt.Sprintf("SELECT k, v, date '%s', date '%s' FROM world %s FOR VALID_TIME AS OF '%s'",
		januaryDay(d), januaryDay(d+1), version, januaryDay(d)), want)
}

// checkWorld applies random writes to a new temporal table and compares query results with the
// model.
func checkWorld(t *testing.T, n *Node, seed uint64, steps int) *temporalModel {
	m := &temporalModel{t: t, conn: connect(t, n), rng: rand.New(rand.NewPCG(seed, 7)), commits: make([][worldKeys][worldDays]int, 1)}
	m.exec("DROP TABLE IF EXISTS world", "")
	m.exec("CREATE TABLE world (k int, v int, vf date, vt date, KEY (k), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING PARTITION BY (week(vf))", "")
	m.first = int(one[int64](t, m.conn, "SELECT coalesce(max(commit), 0) FROM system.commits"))
	for i := range steps {
		m.step()
		if i%3 == 0 {
			m.check()
		}
		if i%17 == 11 {
			post(t, n, "/tables/world/forceCommit", "")
		}
	}
	for at := range m.commits {
		m.compare(fmt.Sprintf("SELECT k, v, vf, vt FROM world FOR SYSTEM_TIME AS OF VERSION %d", m.first+at), m.commits[at])
	}
	return m
}

// checkTemporalForUpdate checks that FOR UPDATE on a temporal table conflicts with concurrent writes.
func checkTemporalForUpdate(t *testing.T, n *Node) {
	a, b := connect(t, n), connect(t, n)
	for _, write := range []string{"PUT INTO g VALUES (5, 2, '2024-01-01', NULL, 1)", "INSERT INTO trades VALUES ('XS9', '2024-01-01', 1)"} {
		for _, other := range []bool{false, true} {
			if _, err := answers(a, "BEGIN; SELECT * FROM g WHERE k = 5 FOR UPDATE; "+write); err != nil {
				t.Fatal(err)
			}
			want := ""
			if other {
				want = "40001"
				if _, err := answers(b, "PUT INTO g VALUES (5, 3, '2024-01-01', NULL, 1)"); err != nil {
					t.Fatal(err)
				}
			}
			if _, err := answers(a, "COMMIT"); sqlState(err) != want {
				t.Errorf("%s, while others wrote: %v; %v, want %q", write, other, err, want)
			}
		}
	}
}

// checkSnapshot checks that SHOW SNAPSHOT reports the session's snapshot.
func checkSnapshot(t *testing.T, n *Node) {
	conn := connect(t, n)
	head := one[int64](t, conn, "SELECT max(commit) FROM system.commits")
	for set, want := range map[string]string{
		"RESET system_time": fmt.Sprint(" | ", head, " | AT | "),
		"SET VALID_TIME = DATE '2024-03-05'; SET SYSTEM_TIME = VERSION 2": " | 2 | AT | DATE '2024-03-05'",
	} {
		at := "AT"
		got, err := answers(conn, set+"; SHOW SNAPSHOT")
		if f := strings.Split(got, " | "); len(f) == 4 {
			f[2], at = at, f[2]
			got = strings.Join(f, " | ")
		}
		if err != nil || got != want+"\n" || !strings.HasPrefix(at, "20") {
			t.Errorf("%s: %s at %s, %v, want %s", set, got, at, err, want)
		}
		if _, err := answers(conn, "RESET system_time; RESET valid_time"); err != nil {
			t.Fatal(err)
		}
	}
}

// checkCopies tests COPY TO in Iceberg format. Exporting a table as of a version before its first
// commit must fail. Partitioning by day must write one file per UTC day, whatever the session's
// time zone.
func checkCopies(t *testing.T, conn *pgx.Conn, dir string) {
	const early = "COPY prices FOR SYSTEM_TIME AS OF VERSION 1 TO 'file://%s/prices' (FORMAT iceberg)"
	if got, _ := answers(conn, fmt.Sprintf(early, dir)); got != "ERROR TM005\n" {
		t.Errorf("a copy of prices before its first commit: %s", got)
	}
	// A table without commits must not replace an earlier export with an empty snapshot.
	const create, export = "CREATE TABLE replaced (k int, KEY (k)) WITH SYSTEM VERSIONING", "COPY replaced TO 'file://%s/replaced' (FORMAT iceberg)"
	script(t, conn, create, "PUT INTO replaced VALUES (1)", fmt.Sprintf(export, dir), "DROP TABLE replaced", create)
	expectAnswer(t, conn, fmt.Sprintf(export, dir), "ERROR 55000")
	script(t, conn, "DROP TABLE replaced")
	if _, err := answers(conn, fmt.Sprintf(`SET TIME ZONE 'Asia/Tokyo'; CREATE TABLE hours (id int PRIMARY KEY, at timestamptz);
		INSERT INTO hours SELECT i, timestamptz '2024-01-01 00:00+00' + i * 7 %% 48 * interval '1 hour' FROM generate_series(1, 100) i;
		COPY hours TO 'file://%s/hours' (FORMAT iceberg, PARTITION_BY ('day(at)')); RESET TIME ZONE`, dir)); err != nil {
		t.Fatal(err)
	}
	if files, err := os.ReadDir(dir + "/hours/data"); err != nil || len(files) != 2 {
		t.Errorf("two days are %d files, %v", len(files), err)
	}
}

// runIndices runs the SQL in the README of examples/benchmark-indices. It seals the segments with
// the initial data before the example corrects that data. It returns the README's last section,
// whose queries must give the same results whenever they are rerun.
func runIndices(t *testing.T, n *Node) (auditor string) {
	conn := connect(t, n)
	parts := strings.Split(readPage(t, "../examples/benchmark-indices/README.md"), "\n## ")
	for i, part := range parts {
		runText(t, conn, part)
		switch {
		case strings.HasPrefix(part, "The feed"):
			var feed bytes.Buffer
			if err := demo.WriteIndices(&feed, demo.NewIndexFeed(200)); err != nil {
				t.Fatal(err)
			}
			if _, err := conn.PgConn().CopyFrom(context.Background(), &feed, "COPY feed (record) FROM STDIN"); err != nil {
				t.Fatal(err)
			}
		case strings.HasPrefix(part, "The base file"), i == len(parts)-1:
			post(t, n, "/tables/constituents/forceCommit", "")
		}
	}
	return parts[len(parts)-1]
}

func TestTemporal(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	cfg := testConfig(t)
	cfg.CopyDir = t.TempDir()
	n := start(t, cfg)
	runText(t, connect(t, n), readBitemporalPages(t))
	runPage(t, connect(t, n), "testdata/temporal.md")
	checkTemporalForUpdate(t, n)
	checkSnapshot(t, n)
	auditor := runIndices(t, n)
	runText(t, connect(t, n), auditor)
	m := checkWorld(t, n, 1, 40)

	n = restart(t, n) // a restart must not change the history
	m.conn = connect(t, n)
	testutil.Eventually(t, func() error { // retry until the server has loaded its segments
		_, err := answers(m.conn, "SELECT count(*) FROM rates; SELECT count(*) FROM world; SELECT count(*) FROM constituents")
		return err
	})
	runText(t, m.conn, auditor)
	for at := range m.commits {
		m.compare(fmt.Sprintf("SELECT k, v, vf, vt FROM world FOR SYSTEM_TIME AS OF VERSION %d", m.first+at), m.commits[at])
	}
	if got, err := answers(m.conn,
		"VERIFY rates; VERIFY g; VERIFY cols; VERIFY world; VERIFY constituents"); err != nil ||
		strings.Count(got, "ok") != strings.Count(got, "\n") || got == "" {
		t.Errorf("VERIFY: %v\n%s", err, got)
	}
	runText(t, m.conn, strings.ReplaceAll(readPage(t, "../docs/querying/iceberg.md"), "s3://lake", "file://"+cfg.CopyDir))
	checkCopies(t, m.conn, cfg.CopyDir)
	runPage(t, m.conn, "../docs/operations/burst-cost.md")
	runPage(t, m.conn, "../docs/operations/buckets.md")
	checkAsOfJoins(t, n, 1)
	checkStream(t, n)
}
