package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

func TestVerifyIsChargedForCommits(t *testing.T) {
	t.Parallel()
	conn := connect(t, start(t, testConfig(t)))
	script(t, conn, "CREATE TABLE t (k int, KEY (k)) WITH SYSTEM VERSIONING WITH (buckets = 128)")
	for range 100 {
		script(t, conn, "PUT INTO t SELECT generate_series(1, 400)")
	}
	script(t, conn, "SET memory_limit = '5MB'")
	if got, _ := answers(conn, "VERIFY t FROM 1 TO 100"); got != "ERROR 53200\n" {
		t.Errorf("VERIFY of 12,000 commit entries in 5 MB: %.100s", got)
	}
	if got, err := answers(conn, "VERIFY t FROM 1 TO 2"); strings.Count(got, "ok") != 2 {
		t.Errorf("VERIFY of two commits: %s %v", got, err)
	}
}

// Each rollback can add a range to the rows that are visible at all later commits, so the lists of
// these ranges take memory in proportion to the square of the number of rollbacks.
func TestRollbacksAreCharged(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	const rollbacks = 400
	conn := connect(t, start(t, testConfig(t)))
	script(t, conn, `CREATE TABLE t (k int, day date, until date, KEY (k), PERIOD FOR VALID_TIME (day, until)) WITH SYSTEM VERSIONING
		RETAIN SYSTEM_TIME FOREVER VALID_TIME '1 year' WITH (buckets = 1)`)
	const put = "PUT INTO t VALUES (%d, '2000-01-01', NULL)"
	for i := range rollbacks {
		script(t, conn, fmt.Sprintf(put, i))
		version, _ := answers(conn, "SELECT max(_commit) FROM t")
		script(t, conn, fmt.Sprintf(put, -1), "ROLLBACK TABLE t TO VERSION "+version)
	}
	script(t, conn, "CREATE TABLE probes AS SELECT k, day, _commit AS version FROM t")
	// The join looks up keys only in its larger input.
	script(t, conn, "PUT INTO t SELECT i, '2000-01-01', NULL FROM generate_series(1000, 5000) i")
	f := func(tooLittle, query string) {
		t.Helper()
		script(t, conn, "SET memory_limit = '"+tooLittle+"'")
		if got, _ := answers(conn, query); got != "ERROR 53200\n" {
			t.Errorf("%s in %s: %.100s", query, tooLittle, got)
		}
		script(t, conn, "SET memory_limit = '4MB'", query)
	}
	f("1MB", "SELECT count(*) FROM t FOR SYSTEM_TIME ALL WHERE k = 0")
	f("1MB", "EXPIRE t DRY RUN")
	// The join needs a further list for each probe.
	f("2MB", "SELECT count(*) FROM probes p ASOF JOIN t ON p.k = t.k AND p.day WITHIN t.VALID_TIME FOR SYSTEM_TIME AS OF VERSION (p.version)")
}
