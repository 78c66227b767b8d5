package node

import (
	"strconv"
	"strings"
	"testing"
)

// checkAsOfJoins compares as-of joins with equivalent joins that cannot prune by time.
func checkAsOfJoins(t *testing.T, n *Node, buckets int) {
	t.Helper()
	conn := connect(t, n)
	ask := func(sql string) string {
		t.Helper()
		got, err := answers(conn, sql)
		if err != nil {
			t.Fatalf("%s: %v", sql, err)
		}
		return got
	}
	for _, sql := range strings.Split(`CREATE TABLE ticks (k int, v int, vf date, vt date, KEY (k), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING WITH (buckets = `+
		strconv.Itoa(buckets)+`);
PUT INTO ticks SELECT i % 50, i, DATE '2024-01-01' + i / 50 * 3, DATE '2024-01-01' + i / 50 * 3 + 3 FROM generate_series(0, 4999) AS g(i);
PUT INTO ticks SELECT i * 7 % 50, -i, DATE '2024-01-01' + i * 13 % 300, DATE '2024-01-01' + i * 13 % 300 + i % 40 FROM generate_series(1, 400) AS g(i) WHERE i % 40 > 0;
CREATE TABLE looks (n int, k int, day date, known int);
INSERT INTO looks SELECT i, CASE WHEN i % 9 > 0 THEN i % 55 END, DATE '2024-01-01' + i * 11 % 310, (SELECT max(commit) FROM system.commits) - i % 2 FROM generate_series(1, 400) AS g(i)`, ";\n") {
		ask(sql)
	}
	// Seal the segments of both tables, so that the join reads the larger table directly from its
	// sealed segments.
	for _, table := range []string{"ticks", "looks"} {
		ask("SELECT count(*) FROM " + table) // the query blocks until the server has ingested all inserted rows
		post(t, n, "/tables/"+table+"/forceCommit", "")
	}
	awaitAnswer(t, conn,
		"SELECT count(*) FROM system.segments WHERE (table_name LIKE 'ticks%' OR table_name LIKE 'looks%') AND uri IS NOT NULL",
		strconv.Itoa(buckets+1))
	f := func(near, plain string) {
		t.Helper()
		for _, cols := range []string{"l.n, t.v", "l.n, t.v, t.vf, t.vt"} {
			near, plain := "SELECT "+cols+" FROM looks AS l "+near+" ORDER BY 1", "SELECT "+cols+" FROM looks AS l "+plain+" ORDER BY 1"
			if got, want := ask(near), ask(plain); got != want || want == "" {
				t.Errorf("%s:\n%s\n%s:\n%s", near, got, plain, want)
			}
		}
	}
	f("ASOF JOIN ticks AS t ON l.k = t.k AND l.day WITHIN t.VALID_TIME",
		"JOIN ticks AS t ON l.k = t.k AND l.day + 0 >= t.vf AND l.day + 0 < t.vt")
	var states []string
	for _, commit := range strings.Fields(ask("SELECT DISTINCT known FROM looks")) {
		states = append(states, "SELECT *, "+commit+" AS known FROM ticks FOR SYSTEM_TIME AS OF VERSION "+commit)
	}
	f("ASOF JOIN ticks AS t ON l.k = t.k AND l.day WITHIN t.VALID_TIME FOR SYSTEM_TIME AS OF VERSION (l.known)",
		"JOIN ("+strings.Join(states, " UNION ALL ")+") AS t ON l.k = t.k AND l.day + 0 >= t.vf AND l.day + 0 < t.vt AND t.known = l.known")
}

func TestBacktestIgnoresLaterCommits(t *testing.T) {
	conn := connect(t, sharedNode(t))
	script(t, conn,
		"CREATE TABLE bt_prices (id int, price int, day date, KEY (id), VALID_TIME FORWARD (day)) WITH SYSTEM VERSIONING",
		"PUT INTO bt_prices VALUES (1, 10, '2024-01-01')",
		"CREATE TABLE bt_trades (id int, day date, known timestamptz)",
		"INSERT INTO bt_trades SELECT id, '2024-01-11', _asserted_at FROM bt_prices",
		"PUT INTO bt_prices VALUES (1, 20, '2024-01-10')")
	const join = " FROM bt_trades t ASOF LEFT JOIN bt_prices p ON p.id = t.id AND t.day WITHIN p.VALID_TIME FOR SYSTEM_TIME AS OF t.known"
	runText(t, conn, sqlBlock("SELECT price, p.day, _valid_to, _sys_to_at IS NULL"+join, "10 | 2024-01-01 | infinity | t")+
		sqlBlock("SELECT count(price)"+join+" TOLERANCE '3 days'", "0")+
		sqlBlock("SELECT _sys_from_at = known FROM (SELECT known, _sys_from_at"+join+") x", "t"))
}

func TestOwnWritesKeepTheirOrderAcrossAlter(t *testing.T) {
	conn := connect(t, sharedNode(t))
	script(t, conn,
		"CREATE TABLE own_facts (id int, vf date, vt date, KEY (id), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING",
		"PUT INTO own_facts VALUES (1, '2024-01-02', '2024-01-06')",
		"CREATE TABLE own_rows (id int)",
		"BEGIN",
		"DELETE FROM own_facts",
		"ALTER TABLE own_facts ADD n int",
		"PUT INTO own_facts VALUES (1, '2024-01-01', 'infinity', 7)",
		"INSERT INTO own_rows VALUES (1)",
		"ALTER TABLE own_rows ADD n int",
		"INSERT INTO own_rows VALUES (2, 7)")
	mustAnswer(t, conn, "SELECT concat_ws(' ', vf, vt, n) FROM own_facts", "2024-01-01 infinity 7")
	mustAnswer(t, conn, "SELECT count(DISTINCT ctid) FROM own_rows", "2")
}

// sqlBlock returns a statement and its expected rows in the format of runText.
func sqlBlock(sql string, rows ...string) string {
	return "```sql\n" + sql + ";\n```\n```\n" + strings.Join(rows, "\n") + "\n```\n"
}

func TestValidTimeEvery(t *testing.T) {
	conn := connect(t, sharedNode(t))
	script(t, conn,
		"CREATE TABLE ev_members (id text, shares int, vf date, vt date, KEY (id), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING",
		"CREATE TABLE ev_prices (id text, price int, day date, KEY (id), VALID_TIME FORWARD (day)) WITH SYSTEM VERSIONING",
		"CREATE TABLE ev_names (id text, name text)",
		"CREATE VIEW ev_view AS SELECT * FROM ev_prices",
		"PUT INTO ev_members VALUES ('A', 100, '2024-03-01', '2024-03-02'), ('A', 200, '2024-03-02', NULL)",
		"PUT INTO ev_prices VALUES ('A', 10, '2024-03-01'), ('A', 5, '2024-03-02')")
	const days = " FOR VALID_TIME FROM '2024-03-01' TO '2024-03-03'"
	daily := func(from string, rows ...string) string {
		return sqlBlock("SELECT valid_time::date, sum(shares * price) FROM ev_members m"+days+from+" GROUP BY VALID_TIME EVERY '1 day' ORDER BY 1", rows...)
	}
	const first, second = "2024-03-01 | 1000", "2024-03-02 | 1000"
	runText(t, conn, daily(", ev_prices p"+days+" WHERE p.id = m.id", first, second)+
		daily(" JOIN ev_prices USING (id) LEFT JOIN ev_names USING (id)", first, second)+
		daily(" JOIN ev_prices FOR VALID_TIME BETWEEN '2024-03-02' AND '2024-03-09' USING (id)", second)+
		daily(" JOIN ev_prices FOR VALID_TIME AS OF '2024-03-01' USING (id)", first, "2024-03-02 | 2000")+
		daily(" LEFT JOIN ev_prices USING (id)", "ERROR 0A000")+
		daily(" JOIN (SELECT *, _valid_from, _valid_to FROM ev_prices) p USING (id)", first, second)+
		daily(" JOIN (SELECT * FROM ev_prices) p USING (id)", "ERROR 0A000")+
		sqlBlock("WITH p AS (SELECT * FROM ev_prices) SELECT count(*) FROM ev_members"+days+
			" JOIN p USING (id) GROUP BY VALID_TIME EVERY '1 day'", "ERROR 0A000")+
		daily(" JOIN ev_view USING (id)", "ERROR 0A000")+
		daily(" JOIN ev_view"+days+" USING (id)", "ERROR 0A000")+
		sqlBlock("SELECT valid_time::date FROM ev_members FOR VALID_TIME FROM '2024-03-31' TO '2024-06-01' GROUP BY VALID_TIME EVERY '1 month' ORDER BY 1",
			"2024-03-31", "2024-04-30", "2024-05-31"))
}

// FOR SYSTEM_TIME AS OF a timestamp must return the same rows in every transaction, even if the
// transaction's snapshot is older than that timestamp.
func TestSystemTimeIsRepeatableAcrossSnapshots(t *testing.T) {
	n := sharedNode(t)
	reader, writer := connect(t, n), connect(t, n)
	script(t, writer,
		"CREATE TABLE rp_prices (id int, price int, day date, KEY (id), VALID_TIME FORWARD (day)) WITH SYSTEM VERSIONING",
		"PUT INTO rp_prices VALUES (1, 1, '2024-01-01')")
	script(t, reader, "BEGIN ISOLATION LEVEL REPEATABLE READ", "SELECT * FROM rp_prices")
	script(t, writer, "PUT INTO rp_prices VALUES (1, 2, '2024-01-01')")
	past := "SELECT price FROM rp_prices FOR SYSTEM_TIME AS OF timestamptz '" + one[string](t, writer, "SELECT clock_timestamp()::text") + "'"
	runText(t, reader, sqlBlock(past, "2")+sqlBlock("SELECT price FROM rp_prices", "1"))
	script(t, reader, "COMMIT")
	script(t, writer, "PUT INTO rp_prices VALUES (1, 3, '2024-01-01')")
	runText(t, reader, sqlBlock(past, "2"))
}
