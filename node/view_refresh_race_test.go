package node

import (
	"sync"
	"testing"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// The query of a stored view can lose a column between the moment when a statement resolves the view and the moment
// when it plans the query.
func TestRefreshWhileColumnIsDropped(t *testing.T) {
	testutil.SlowUnlessRace(t)
	n := start(t, testConfig(t))
	alterer := connect(t, n)
	script(t, alterer, "CREATE TABLE t (k int, a int)", "INSERT INTO t VALUES (1, 1)")
	done := make(chan struct{})
	var wg sync.WaitGroup
	defer wg.Wait()
	defer close(done)
	for _, sql := range []string{"CREATE MATERIALIZED VIEW m WITH (refresh = manual) AS SELECT * FROM t", "REFRESH MATERIALIZED VIEW m"} {
		conn := connect(t, n)
		wg.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
				}
				if _, err := conn.Exec(t.Context(), sql); sqlState(err) == sqlerr.InternalError {
					t.Errorf("%s: %v", sql, err)
					return
				}
			}
		})
	}
	for i := 0; i < 40 && !t.Failed(); i++ {
		for _, sql := range []string{"ALTER TABLE t DROP a CASCADE", "ALTER TABLE t ADD IF NOT EXISTS a int", "DROP MATERIALIZED VIEW IF EXISTS m"} {
			if _, err := alterer.Exec(t.Context(), sql); sqlState(err) == sqlerr.InternalError {
				t.Errorf("%s: %v", sql, err)
			}
		}
	}
}
