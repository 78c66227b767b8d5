package node

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// TestWritesToBuckets runs the same statements on a table with one bucket and on a table with several
// buckets on two servers. Results and errors must be equal.
func TestWritesToBuckets(t *testing.T) {
	testutil.SlowUnlessRace(t)
	t.Parallel()
	deep := "file://" + t.TempDir()
	n := startSecuredNode(t, func(cfg *Config) { cfg.DeepStore = deep })
	cfg := testConfig(t)
	requirePassword(&cfg)
	cfg.DeepStore, cfg.Controllers = deep, []string{n.Addr("controller-grpc-addr")}
	second, err := StartServer(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(second.Close)
	awaitReady(t, second)
	conn, other := connect(t, n), connect(t, n)
	for name, buckets := range map[string]int{"one": 1, "six": 6} {
		script(t, conn, fmt.Sprintf(`CREATE TABLE %s (k int PRIMARY KEY, v int) WITH (buckets = %d);
			CREATE TABLE %[1]s_child (k int REFERENCES %[1]s ON DELETE CASCADE) WITH (buckets = %[2]d)`, name, buckets))
	}
	compare := func(statements ...string) {
		t.Helper()
		var got [2]string
		for i, table := range []string{"one", "six"} {
			for _, sql := range statements {
				session := conn
				sql, concurrent := strings.CutPrefix(sql, "other: ")
				if concurrent {
					session = other
				}
				got[i] += answer(session, strings.ReplaceAll(sql, "@", table)) + "\n"
			}
		}
		if got[0] != got[1] {
			t.Fatalf("%s\nwith one bucket:\n%s\nwith six:\n%s", strings.Join(statements, "\n"), got[0], got[1])
		}
	}
	rng := rand.New(rand.NewPCG(1, 2))
	writes := []string{
		"INSERT INTO @ VALUES (#, 0)",
		"INSERT INTO @ SELECT g, 1 FROM generate_series(#, # + 5) g ON CONFLICT (k) DO UPDATE SET v = @.v + 1",
		"INSERT INTO @_child SELECT k FROM @ WHERE k % 7 = # % 7",
		"UPDATE @ SET v = v + 1 WHERE k % 3 = # % 3",
		"DELETE FROM @ WHERE ctid IN (SELECT ctid FROM @ WHERE k BETWEEN # AND # + 2)",
		"MERGE INTO @ USING generate_series(#, # + 3) g ON k = g WHEN MATCHED THEN DELETE WHEN NOT MATCHED THEN INSERT VALUES (g, 2)",
	}
	write := func() string { return strings.ReplaceAll(writes[rng.IntN(len(writes))], "#", fmt.Sprint(rng.IntN(30))) }
	const read = "SELECT k, v, (SELECT count(*) FROM @_child c WHERE c.k = @.k) FROM @ ORDER BY k"
	for round := range 18 {
		level := []string{"READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"}[round%3]
		concurrent := []string{read, write()}[round%2]
		compare(write(), "BEGIN ISOLATION LEVEL "+level, read, "other: "+concurrent, read, write(), write(), read, "COMMIT", read)
	}
	compare("BEGIN", "SELECT k FROM @ WHERE k % 2 = 0 ORDER BY k FOR UPDATE", "other: SELECT k FROM @ ORDER BY k FOR UPDATE SKIP LOCKED", "COMMIT")
	compare("ALTER TABLE @ ALTER v TYPE text", read, "TRUNCATE @, @_child", "INSERT INTO @ VALUES (1, 'a')", read)
}
