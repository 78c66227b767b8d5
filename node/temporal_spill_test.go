package node

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// TestTemporalKeysSpill queries a table whose key index exceeds both the cache and the memory
// limit, and checks that ERASE, a wipe and DROP TABLE free the index.
func TestTemporalKeysSpill(t *testing.T) {
	testutil.SlowUnlessRace(t)
	t.Parallel()
	c := newBatchClusterWith(t, func(cfg *Config) { cfg.CacheBytes = 1 << 10 })
	conn := c.connect()
	awaitSpilled := func(want bool) {
		t.Helper()
		testutil.Eventually(t, func() error {
			res, err := httpClient.Get("http://" + c.Addr("controller-addr") + "/metrics")
			if err != nil {
				return err
			}
			defer res.Body.Close()
			body, err := io.ReadAll(res.Body)
			_, value, found := strings.Cut(string(body), `alluvium_server_query_cache_spilled_bytes{kind="events"} `)
			if value, _, _ = strings.Cut(value, "\n"); !found || (value != "0") != want {
				return fmt.Errorf("spilled bytes: %q", value)
			}
			return err
		})
	}
	// The HISTORY query below fits in the memory limit only if its WHERE clause is pushed down to
	// the index of the temporal table's keys.
	runScript(t, conn, `
CREATE TABLE px (k bigint, f text, v int, vf date, vt date, KEY (k, f), PERIOD FOR VALID_TIME (vf, vt)) WITH SYSTEM VERSIONING
> CREATE TABLE

PUT INTO px SELECT i, 'f' || i % 1000, i, '2024-01-01', '2025-01-01' FROM generate_series(1, 150000) i
> INSERT 0 150000

SET memory_limit = '4MB'
> SET

SELECT count(*), max(vt) FROM px FOR VALID_TIME AS OF DATE '2024-06-01'
> 150000|2025-01-01

SELECT v FROM HISTORY(px) WHERE k = 140007
> 140007

SELECT v FROM HISTORY(px) WHERE 140007 = k AND f = 'f7'
> 140007

SELECT count(*) FROM HISTORY(px) WHERE k IN (9, 1, 9, -1)
> 2

SELECT count(*) FROM HISTORY(px) WHERE k = 1 OR k = 2
> 2

SELECT count(*) FROM HISTORY(px) WHERE f LIKE '%777'
> 150

RESET memory_limit
> RESET
`)
	awaitSpilled(true)
	if _, err := conn.Exec(t.Context(), "ERASE FROM px WHERE k = 7"); err != nil {
		t.Fatal(err)
	}
	awaitSpilled(false)
	awaitAnswer(t, conn, "SELECT count(*) FROM px", "149999")
	awaitSpilled(true)
	c.do("POST", "/v1/wipe", nil, nil)
	awaitSpilled(false)
	awaitAnswer(t, conn, "SELECT count(*) FROM px WHERE k > 1", "149998")
	awaitSpilled(true)
	runScript(t, conn, "DROP TABLE px\n> DROP TABLE")
	awaitSpilled(false)
}
