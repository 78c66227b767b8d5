package node

import (
	"strings"
	"testing"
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
