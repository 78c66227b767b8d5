package node

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// purgeExpiredHistory purges a table's expired history and waits for completion.
func purgeExpiredHistory(t *testing.T, n *Node, conn *pgx.Conn, table string) {
	t.Helper()
	post(t, n, "/tables/"+table+"/forceCommit", "")
	begin := func() {
		res, err := httpClient.Post("http://"+n.Addr("controller-addr")+"/v1/tasks",
			"application/json", strings.NewReader(`{"type": "ExpireHistoryTask", "table": "`+table+`"}`))
		if err != nil {
			t.Fatal(err)
		}
		defer res.Body.Close()
		if body, _ := io.ReadAll(res.Body); res.StatusCode != http.StatusOK && res.StatusCode != http.StatusConflict {
			t.Fatalf("ExpireHistoryTask: %s: %s", res.Status, body)
		}
	}
	begin()
	testutil.Eventually(t, func() error {
		err := checkAnswer(conn, "SELECT EXISTS (SELECT FROM system.commits WHERE removed_rows > 0 AND '"+table+"' = ANY (tables))", "t")
		if err != nil {
			begin()
		}
		return err
	})
}

// catchUp repeats the model's current state for each commit that did not change the table.
func (m *temporalModel) catchUp() {
	for head := int(one[int64](m.t, m.conn, "SELECT max(commit) FROM system.commits")); m.first+len(m.commits)-1 < head; {
		m.commits = append(m.commits, m.now())
	}
}

// checkKnown queries the table as of every commit. Retained and tagged commits must match the
// model. Expired commits must fail, except for key 1, which is under a legal hold.
func (m *temporalModel) checkKnown(tagged int) {
	m.t.Helper()
	for at := range m.commits {
		query := fmt.Sprintf("SELECT k, v, vf, vt FROM world FOR SYSTEM_TIME AS OF VERSION %d", m.first+at)
		if m.first+at >= m.horizon || at == tagged {
			m.compare(query, m.commits[at])
		} else if got, err := answers(m.conn, query); got != "ERROR TM006\n" {
			m.t.Errorf("%s, with the horizon %d: %s %v", query, m.horizon, got, err)
		}
		held := [worldKeys][worldDays]int{1: m.commits[at][1]}
		m.compare(query+" WHERE k = 1", held)
	}
	if got, _ := answers(m.conn, "SELECT count(*) FROM HISTORY(world) WHERE sys_from < "+fmt.Sprint(m.horizon)); got != "0\n" {
		m.t.Errorf("HISTORY returns rows from before the retention horizon: %s", got)
	}
}

// TestTemporalHistoryRetention checks that retained history is unchanged and expired history is
// inaccessible, before and after the purge and a restart.
func TestTemporalHistoryRetention(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	n := start(t, testConfig(t))
	page := readBitemporalPages(t)
	_, page, _ = strings.Cut(page, "\n## History retention")
	runText(t, connect(t, n), page)
	m := checkWorld(t, n, 5, 24)
	tagged := len(m.commits) / 3
	m.exec(fmt.Sprintf("CREATE TAG 'kept' ON world AT VERSION %d", m.first+tagged), "")
	m.exec("CREATE HOLD one ON world WHERE k = 1 REASON 'test'", "")
	m.exec("DROP TABLE world", "TM007")
	m.exec("DROP TABLE world CASCADE", "TM007")
	m.exec("ALTER TABLE world RETAIN SYSTEM_TIME '1 second'", "")
	awaitAnswer(t, m.conn, "SELECT max(committed_at) < now() - interval '1 second' FROM system.commits", "t")
	m.exec("EXPIRE world", "")
	// Replace the one-second retention, so that the background expiry does not remove the history
	// that the rest of the test writes.
	m.exec("ALTER TABLE world RETAIN SYSTEM_TIME '10 years'", "")
	m.horizon = int(one[int64](t, m.conn, "SELECT max(from_commit) FROM system.lineage WHERE kind = 'horizon' AND table_name = 'world'"))
	m.catchUp()
	for range 12 {
		m.step()
	}
	m.checkKnown(tagged)
	purgeExpiredHistory(t, n, m.conn, "world")
	m.catchUp()
	m.checkKnown(tagged)
	m.exec(fmt.Sprintf("CREATE TAG 'late' ON world AT VERSION %d", m.first+1), "TM006")
	check := func() {
		if got, err := answers(m.conn, "VERIFY world"); err != nil || strings.Contains(got, "not match") ||
			strings.Contains(got, "verif") || !strings.Contains(got, "removed rows") {
			t.Errorf("VERIFY: %v\n%s", err, got)
		}
	}
	check()
	checkValidTimeRetention(t, m.conn)
	m.checkTimesOfRows(tagged)
	checkHeldByOldName(t, m.conn)
	n = restart(t, n)
	m.conn = connect(t, n)
	awaitAnswer(t, m.conn, "SELECT count(*) >= 0 FROM world", "t")
	m.checkKnown(tagged)
	check()
}

// checkTimesOfRows tests as-of joins in which each probe row supplies its own system time. A join
// must fail if it needs expired history, and otherwise match the model. It also checks that DIFF
// works from a tagged commit, which is exempt from expiry.
func (m *temporalModel) checkTimesOfRows(tagged int) {
	m.t.Helper()
	m.exec("CREATE TABLE probes (n int, k int, known bigint, at timestamptz)", "")
	m.exec(fmt.Sprintf("INSERT INTO probes SELECT c.commit, k, c.commit, c.committed_at FROM system.commits c, generate_series(0, 5) k WHERE c.commit >= %d",
		m.first), "")
	for _, time := range []string{"VERSION (p.known)", "p.at"} {
		for _, kind := range []string{"ASOF JOIN", "ASOF LEFT JOIN"} {
			join := fmt.Sprintf("FROM probes p %s world w ON p.k = w.k AND DATE '2024-01-05' + 0 * p.n WITHIN w.VALID_TIME FOR SYSTEM_TIME AS OF %s",
				kind, time)
			if got, _ := answers(m.conn, "SELECT count(*) "+join); got != "ERROR TM006\n" {
				m.t.Errorf("%s: %s", join, got)
			}
			// The join must also fail for a key that has no rows, because the key might have had
			// rows in the expired history.
			if got, _ := answers(m.conn, "SELECT count(*) "+join+" WHERE p.k = 5"); got != "ERROR TM006\n" {
				m.t.Errorf("%s of a key without rows: %s", join, got)
			}
			want := ""
			for at := max(m.horizon-m.first, 0); at < len(m.commits); at++ {
				for k := range worldKeys {
					if v := m.commits[at][k][4]; v != 0 {
						want += fmt.Sprintf("%d | %d | %d\n", m.first+at, k, v)
					}
				}
			}
			got, err := answers(m.conn,
				fmt.Sprintf("SELECT p.n, p.k, w.v %s WHERE p.known >= %d AND p.known <= %d AND w.v IS NOT NULL ORDER BY 1, 2",
					join, m.horizon, m.first+len(m.commits)-1))
			if got != want {
				m.t.Errorf("%s: %v\n%s\nwant\n%s", join, err, got, want)
			}
		}
	}
	all := one[int64](m.t, m.conn, "SELECT count(*) FROM probes")
	beside := fmt.Sprintf(`SELECT count(*) FROM probes p LEFT JOIN (SELECT q.n, q.k FROM probes q ASOF JOIN world w
		ON q.k = w.k AND DATE '2024-01-05' WITHIN w.VALID_TIME FOR SYSTEM_TIME AS OF VERSION (q.known) WHERE q.known >= %d) x USING (n, k)`, m.horizon)
	if got, err := answers(m.conn, beside); got != fmt.Sprintln(all) {
		m.t.Errorf("%s: %s %v, want %d", beside, got, err, all)
	}
	was, now := m.commits[tagged], m.now()
	changed := 0
	for k := range was {
		for d := range was[k] {
			if was[k][d] != now[k][d] {
				changed++
			}
		}
	}
	days := "SELECT coalesce(sum(least(valid_to, '" + januaryDay(worldDays) + "') - valid_from), 0) FROM DIFF(world, TAG 'kept', now())"
	if got, err := answers(m.conn, days); got != fmt.Sprintln(changed) {
		m.t.Errorf("DIFF from a tag finds %s changed days, %v, want %d", got, err, changed)
	}
	if got, err := answers(m.conn, "SELECT count(*) FROM DIFF(world, TAG 'kept', TAG 'kept')"); got != "0\n" {
		m.t.Errorf("DIFF of a tag and itself: %s %v", got, err)
	}
}

// checkValidTimeRetention checks that EXPIRE hides the periods that are older than the table's
// valid-time retention.
func checkValidTimeRetention(t *testing.T, conn *pgx.Conn) {
	for _, q := range [][2]string{
		{`CREATE TABLE facts (k int, v text, vf date, vt date, KEY (k), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING RETAIN VALID_TIME '10 years';
			PUT INTO facts VALUES (1, 'a', '2000-01-01', '2001-01-01'), (1, 'b', '2001-01-01', NULL), (2, 'c', '2002-01-01', '2003-01-01')`, ""},
		{"SELECT v, vf FROM facts ORDER BY v", "a | 2000-01-01\nb | 2001-01-01\nc | 2002-01-01\n"},
		{"EXPIRE facts", ""},
		{"SELECT v, vf > now() - interval '11 years' FROM facts", "b | t\n"},
		{"SELECT v FROM facts FOR VALID_TIME AS OF '2002-06-01'", "ERROR TM006\n"},
		{"SELECT v FROM facts FOR VALID_TIME AS OF CURRENT_DATE", "b\n"},
		{"SELECT sum(rows) FROM (SELECT 1 AS rows FROM facts FOR SYSTEM_TIME EVENTS) x", "3\n"},
	} {
		if got, err := answers(conn, q[0]); got != q[1] && q[1]+"x" != "x" || err != nil && !strings.HasPrefix(q[1], "ERROR") {
			t.Errorf("%s: %s %v\nwant %s", q[0], got, err, q[1])
		}
	}
}

// checkHeldByOldName checks that a legal hold survives renaming its key column.
func checkHeldByOldName(t *testing.T, conn *pgx.Conn) {
	got, _ := answers(conn, `CREATE TABLE renamed (k int, vf date, vt date, KEY (k), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING;
		PUT INTO renamed SELECT i, '2020-01-01', NULL FROM generate_series(0, 49) i;
		CREATE HOLD "case" ON renamed WHERE k = 30 REASON 'test';
		ALTER TABLE renamed RENAME k TO id;
		ERASE FROM renamed WHERE id < 40`)
	if got != "ERROR TM007\n" {
		t.Errorf("ERASE of a key that is held by its old name: %s", got)
	}
}
