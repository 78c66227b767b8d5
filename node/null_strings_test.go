package node

import "testing"

// A NULL has the dictionary ID of the first value, but must not take that value's memory.
func TestNullsBesideALongString(t *testing.T) {
	f := newRollupFixture(t)
	run(t, f.admin, "CREATE TABLE notes (n int, s text) WITH (inverted = s)",
		"INSERT INTO notes SELECT i, CASE i WHEN 1 THEN repeat('a', 1000000) WHEN 1500 THEN 'b' END FROM generate_series(1, 3000) i",
		"SET memory_limit = '64MB'")
	check := func() {
		t.Helper()
		for _, where := range []string{"true", "n % 10 < 2"} {
			f.want(f.admin, "SELECT sum(length(s || left(random()::text, 0))) FROM (SELECT s FROM notes WHERE "+where+" LIMIT 5000) t", "1000001")
		}
	}
	check()
	f.seal("notes")
	check()
}
