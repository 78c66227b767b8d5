package node

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// The view's star-tree would take many minutes to build.
func TestSlowViewDoesNotBlockOtherBuilds(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	conn := connect(t, startSecuredNode(t, nil))
	seal := func(table string) {
		run(t, conn, "INSERT INTO "+table+" SELECT i, 1 FROM generate_series(1, 20000) i", "ALTER TABLE "+table+" ADD z int")
	}
	awaitFile := func(table string) {
		t.Helper()
		awaitAnswer(t, conn, "SELECT sum(rows) FROM system.segments WHERE state = 'DURABLE' AND table_name LIKE '"+table+"%'", "20000")
	}
	run(t, conn, "CREATE TABLE slow (n int, k int)", "CREATE TABLE other (n int, k int)",
		"CREATE MATERIALIZED VIEW m WITH (refresh = live) AS SELECT k, sum(length(md5(repeat('x', 20000000 + n)))) FROM slow GROUP BY k")
	seal("slow")
	seal("other")
	awaitFile("other")
	awaitFile("slow") // without the tree
}
