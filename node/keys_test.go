package node

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// A primary key is enforced across concurrent writers and all write paths.
func TestPrimaryKey(t *testing.T) {
	n := sharedNode(t)
	conn := connect(t, n)
	ctx := context.Background()
	f := func(sql, wantState string, args ...any) {
		t.Helper()
		if _, err := conn.Exec(ctx, sql, args...); sqlState(err) != wantState {
			t.Errorf("%s: %v, want SQLSTATE %q", sql, err, wantState)
		}
	}
	all := func(want string) {
		t.Helper()
		if got := one[string](t, conn, "SELECT coalesce(string_agg(id || who || n, ',' ORDER BY id, who), '') FROM keyed"); got != want {
			t.Errorf("rows %s, want %s", got, want)
		}
	}
	f("CREATE TABLE keyed (id bigint, who text, n int, PRIMARY KEY (id, who))", "")
	f("INSERT INTO keyed VALUES (1, 'a', 1), (1, 'b', 1), (2, 'a', 1)", "")
	f("INSERT INTO keyed VALUES (3, 'a', 1), (1, 'b', 2)", "23505")
	f("INSERT INTO keyed VALUES (3, 'a', 1), (3, 'a', 2)", "23505")
	f("INSERT INTO keyed SELECT id, who, 9 FROM keyed", "23505")
	f("INSERT INTO keyed (id, n) VALUES (3, 1)", "23502")
	f("UPDATE keyed SET id = 1 WHERE id = 2", "23505")
	f("UPDATE keyed SET id = id + 1", "")
	all("2a1,2b1,3a1")
	f("INSERT INTO keyed VALUES (2, 'a', 5), (4, 'a', 5), (4, 'a', 6) ON CONFLICT DO NOTHING", "")
	all("2a1,2b1,3a1,4a5")
	f("INSERT INTO keyed AS k VALUES (2, 'a', 5), (5, 'a', $1) ON CONFLICT (who, id) DO UPDATE SET n = k.n + excluded.n + $2", "", 7, 100)
	all("2a106,2b1,3a1,4a5,5a7")
	f("INSERT INTO keyed VALUES (2, 'a', 5), (3, 'a', 5) ON CONFLICT (id, who) DO UPDATE SET n = 0 WHERE keyed.id = 3", "")
	all("2a106,2b1,3a0,4a5,5a7")
	f("INSERT INTO keyed VALUES (2, 'a', 5), (2, 'a', 5) ON CONFLICT (id, who) DO UPDATE SET n = 0", "21000")
	f("INSERT INTO keyed VALUES (2, 'a', 5) ON CONFLICT (id) DO NOTHING", "42P10")
	if got := one[int32](t, conn, "INSERT INTO keyed VALUES (2, 'a', 5) ON CONFLICT (id, who) DO UPDATE SET n = excluded.n RETURNING n"); got != 5 {
		t.Errorf("RETURNING gives %d", got)
	}

	f("BEGIN", "")
	f("DELETE FROM keyed WHERE id > 2", "")
	f("INSERT INTO keyed VALUES (3, 'a', 8)", "")
	f("SAVEPOINT s", "")
	f("INSERT INTO keyed VALUES (3, 'a', 8)", "23505")
	f("ROLLBACK TO s", "")
	f("COMMIT", "")
	all("2a5,2b1,3a8")

	f(`MERGE INTO keyed k USING (VALUES (2, 'a', 50), (2, 'b', 0), (3, 'a', NULL), (7, 'x', 1), (8, 'y', 2)) v(id, who, n) ON k.id = v.id AND k.who = v.who
 WHEN MATCHED AND v.n = 0 THEN DELETE WHEN MATCHED AND v.n IS NULL THEN DO NOTHING WHEN MATCHED THEN UPDATE SET n = k.n + v.n
 WHEN NOT MATCHED AND v.id > 7 THEN DO NOTHING WHEN NOT MATCHED THEN INSERT (who, id, n) VALUES (v.who, v.id, '9')`, "")
	all("2a55,3a8,7x9")
	f("MERGE INTO keyed k USING (VALUES (2), (2)) v(id) ON k.id = v.id WHEN MATCHED THEN DELETE", "21000")
	f("MERGE INTO keyed k USING (VALUES (2)) v(id) ON false WHEN NOT MATCHED THEN INSERT VALUES (2, 'a', 1)", "23505")
	f("SET memory_limit = '16MB'", "")
	f("INSERT INTO keyed SELECT g, 'm', 0 FROM generate_series(1, 400000) g ON CONFLICT DO NOTHING", "53200")
	f("RESET memory_limit", "")
	other := connect(t, n)
	f("BEGIN ISOLATION LEVEL REPEATABLE READ", "")
	all("2a55,3a8,7x9")
	if _, err := other.Exec(ctx, "INSERT INTO keyed VALUES (9, 'z', 1)"); err != nil {
		t.Error(err)
	}
	f("SAVEPOINT s", "")
	f("INSERT INTO keyed VALUES (9, 'z', 2)", "23505") // a unique violation, although the other row is not in the snapshot
	f("ROLLBACK TO s", "")
	f("INSERT INTO keyed VALUES (3, 'a', 4) ON CONFLICT (id, who) DO UPDATE SET n = excluded.n", "")
	f("INSERT INTO keyed VALUES (9, 'z', 2) ON CONFLICT (id, who) DO UPDATE SET n = excluded.n", "40001")
	f("ROLLBACK", "")
	all("2a55,3a8,7x9,9z1")
	f("CREATE TABLE loose (id bigint, who text)", "")
	f("INSERT INTO loose VALUES (1, 'a'), (1, 'b')", "")
	f("ALTER TABLE loose ADD PRIMARY KEY (id)", "23505")
	f("ALTER TABLE loose ADD CONSTRAINT loose_pkey PRIMARY KEY (id, who)", "")
	f("INSERT INTO loose VALUES (1, 'a')", "23505")
	f("ALTER TABLE loose DROP CONSTRAINT loose_pkey", "")
	f("INSERT INTO loose VALUES (1, 'a')", "")
	f("CREATE TEMP TABLE own (id int PRIMARY KEY, n int)", "")
	f("INSERT INTO own VALUES (1, 1)", "")
	f("INSERT INTO own VALUES (1, 2)", "23505")
	f("INSERT INTO own VALUES (1, 2), (2, 2) ON CONFLICT (id) DO UPDATE SET n = excluded.n", "")
	if got := one[int64](t, conn, "SELECT sum(n) FROM own"); got != 4 {
		t.Errorf("the temporary table has the sum %d", got)
	}
}

// When clients insert the same key concurrently, exactly one succeeds.
func TestPrimaryKeyRaces(t *testing.T) {
	testutil.SlowUnlessRace(t)
	n := sharedNode(t)
	conn := connect(t, n)
	ctx := context.Background()
	if _, err := conn.Exec(ctx, "CREATE TABLE raced (id int PRIMARY KEY, n int)"); err != nil {
		t.Fatal(err)
	}
	const clients, keys = 6, 15
	var done atomic.Int32
	var wg sync.WaitGroup
	for c := range clients {
		own := connect(t, n)
		wg.Go(func() {
			for k := range keys {
				_, err := own.Exec(ctx, "INSERT INTO raced VALUES ($1, 1)", k)
				switch state := sqlState(err); state {
				case "":
					done.Add(1)
				case "23505", "40001":
				default:
					t.Errorf("client %d: %v", c, err)
				}
				for { // retry after serialization failures, so that every increment counts
					_, err := own.Exec(ctx, "INSERT INTO raced VALUES (1000, 1) ON CONFLICT (id) DO UPDATE SET n = raced.n + 1")
					if err == nil {
						break
					}
					if sqlState(err) != "40001" {
						t.Errorf("client %d: %v", c, err)
						return
					}
				}
			}
		})
	}
	wg.Wait()
	got := one[string](t, conn, "SELECT count(*) || ' ' || count(DISTINCT id) || ' ' || max(n) FROM raced")
	if want := fmt.Sprintf("%d %d %d", keys+1, keys+1, clients*keys); got != want || done.Load() != keys {
		t.Errorf("rows, keys and the counter: %s, want %s; %d inserts were done, want %d", got, want, done.Load(), keys)
	}
}
