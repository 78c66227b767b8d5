package node

import (
	"strings"
	"testing"
)

// checkLookUps joins a temporal table with many rows that look up what was true, and known, at their time: the same
// must come out when the table is joined as it is, where nothing tells which moments matter.
func checkLookUps(t *testing.T, n *Node) {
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
	for _, sql := range strings.Split(`CREATE TABLE ticks (k int, v int, vf date, vt date, KEY (k), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING;
PUT INTO ticks SELECT i % 50, i, DATE '2024-01-01' + i / 50 * 3, DATE '2024-01-01' + i / 50 * 3 + 3 FROM generate_series(0, 4999) AS g(i);
PUT INTO ticks SELECT i * 7 % 50, -i, DATE '2024-01-01' + i * 13 % 300, DATE '2024-01-01' + i * 13 % 300 + i % 40 FROM generate_series(1, 400) AS g(i) WHERE i % 40 > 0;
CREATE TABLE looks (n int, k int, day date, known int);
INSERT INTO looks SELECT i, CASE WHEN i % 9 > 0 THEN i % 55 END, DATE '2024-01-01' + i * 11 % 310, (SELECT max(commit) FROM system.commits) - i % 2 FROM generate_series(1, 400) AS g(i)`, ";\n") {
		ask(sql)
	}
	// The larger table is read where it lies once both are in files.
	for _, table := range []string{"ticks", "looks"} {
		post(t, n, "/tables/"+table+"/forceCommit", "")
	}
	awaitAnswer(t, conn, "SELECT count(*) FROM system.segments WHERE (table_name LIKE 'ticks%' OR table_name LIKE 'looks%') AND uri IS NOT NULL", "2")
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
	f("ASOF JOIN ticks AS t ON l.k = t.k AND l.day WITHIN t.VALID_TIME FOR SYSTEM_TIME AS OF VERSION (l.known)",
		"JOIN ticks FOR SYSTEM_TIME ALL AS t ON l.k = t.k AND l.day + 0 >= t.vf AND l.day + 0 < t.vt AND t._sys_from <= l.known AND coalesce(t._sys_to, 1000000) > l.known")
}
