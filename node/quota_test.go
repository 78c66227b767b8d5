package node

import (
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestQuotas(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	n, admin := quietNode(t)
	script(t, admin, "CREATE TABLE big (n int, s text)", "INSERT INTO big SELECT i, md5(i::text) FROM generate_series(1, 50000) i",
		"CREATE TABLE small (n int)", "INSERT INTO small VALUES (1)")
	f := func(user, sql, want string) {
		t.Helper()
		if got := answer(dial(t, "postgres://"+user+"@"+n.Addr("pg-addr")+"/alluvium?sslmode=disable"), sql); got != want {
			t.Errorf("%s: %s: %.100s, want %s", user, sql, got, want)
		}
	}
	const scan, groups = "SELECT count(*) FROM big WHERE s || 'x' <> 'y'", "SELECT count(*) FROM (SELECT DISTINCT s || n FROM big) d"
	for name, value := range map[string]string{
		"cpu": "user=c*; each=user; cpu=1ns/1d", "rate": "user=q; table=small; queries=2/1d", "bytes": "user=b; tenant=DefaultTenant; bytes=1KB/1d",
		"values": "user=v; values=1000/1d", "memory": "user=m; table=big; memory=256KB",
	} {
		configure(t, n, admin, "alluvium.quota."+name, value)
	}
	f("c1", scan, "50000")
	f("c1", scan, "ERROR 53400")
	f("c1", "INSERT INTO small SELECT n FROM big", "ERROR 53400")
	f("c1", "SELECT holder, measure, remaining < 0, rejected FROM system.quotas", "c1|cpu|t|2")
	f("c2", "SELECT count(*) FROM big WHERE s || 'z' <> 'y'", "50000")
	f("q", "SELECT count(*) FROM small a, small b", "1")
	f("q", "SELECT n FROM small", "1")
	f("q", "SELECT n FROM small", "ERROR 53400")
	f("q", scan, "50000")
	f("b", "SELECT n FROM small", "1")
	f("b", "SELECT count(*) FROM (SELECT s, row_number() OVER () r FROM (SELECT s FROM big LIMIT 100) a) b WHERE s || r <> ''", "100")
	f("b", "SELECT n FROM small", "ERROR 53400")
	f("v", "SELECT count(*) FROM big WHERE n % 7 + length(s) = 0", "0")
	f("v", scan, "ERROR 53400")
	f("m", groups, "ERROR 53200")
	f("other", groups, "50000")

	configure(t, n, admin, "alluvium.quota.disk", "table=big; storage=1KB")
	post(t, n, "/tables/big/forceCommit", "")
	awaitAnswer(t, admin, "INSERT INTO big VALUES (0, '')", "ERROR 53400") // the storage quota is exceeded
	script(t, admin, "INSERT INTO small VALUES (2)", "TRUNCATE big")
	awaitAnswer(t, admin, "INSERT INTO big VALUES (0, '')", "INSERT 0 1") // back below the storage quota
}

// A query that ends early, for example by an error or a timeout, is still charged to quotas,
// whether or not the server runs in the broker's process.
func TestQuotasChargeInterruptedQueries(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	t.Run("standalone", func(t *testing.T) {
		n := startSecuredNode(t, nil)
		chargedEarly(t, n, n)
	})
	t.Run("apart", func(t *testing.T) {
		nodes := startSeparateRoles(t, func(*Config) {})
		chargedEarly(t, nodes["controller"], nodes["broker"])
	})
}

func chargedEarly(t *testing.T, controller, broker *Node) {
	conn := login(t, broker, "admin")
	awaitAnswer(t, conn, "CREATE TABLE IF NOT EXISTS big (n int, s text)", "CREATE TABLE") // retry until a server is available for the table
	run(t, conn, "INSERT INTO big SELECT i, md5(i::text) FROM generate_series(1, 50000) i")
	for i, c := range []struct{ how, sql string }{
		{"an error", "SELECT sum(1 / (n - 49999)) FROM big"},
		{"a timeout", "BEGIN; SET LOCAL statement_timeout = '50ms'; SELECT count(*) FROM big WHERE n > 0 AND md5(repeat(s || n, 300)) = ''"},
		{"a cursor that is closed", "BEGIN; DECLARE c CURSOR FOR SELECT repeat(s, 8) FROM big; FETCH 1 FROM c; COMMIT"},
		{"a LIMIT at the broker", "SELECT repeat(s, 8), generate_series(1, n) FROM big LIMIT 1"},
	} {
		quota := fmt.Sprintf("user=admin; cpu=1ns/%dd", 365+i) // changing a quota resets its usage
		awaitText(t, "200", func() string {
			return httpResponse(t, tlsClient(nil), "POST", controller.URL("controller-addr")+"/cluster/configs",
				"Bearer "+testSecret, fmt.Sprintf(`{"alluvium.quota.q": %q}`, quota))
		})
		awaitAnswer(t, conn, "SELECT value FROM system.cluster_settings WHERE name = 'alluvium.quota.q'", quota)
		testutil.Eventually(t, func() error { // retry, because the timeout can fire before any work is done
			answer(conn, c.sql)
			answer(conn, "ROLLBACK")
			if err := checkAnswer(conn, "SELECT count(*) FROM system.quotas WHERE measure = 'cpu' AND remaining < 0", "1"); err != nil {
				return fmt.Errorf("work that ends by %s is not charged: %w", c.how, err)
			}
			return nil
		})
		if got := answer(conn, "SELECT count(*) FROM big"); got != "ERROR 53400" {
			t.Errorf("after %s: %s", c.how, got)
		}
	}
}
