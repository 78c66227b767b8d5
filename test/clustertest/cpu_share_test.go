//go:build integration

package clustertest

import (
	"context"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/retry"
)

// Under load, even a small query outlasts its grace period. It must not wait behind another user's scans.
func TestFloodOfScansDoesNotStallAnotherUser(t *testing.T) {
	a := &attack{standalone: &standalone{t: t, dir: t.TempDir(), basePort: reservePorts(t)}}
	t.Cleanup(a.kill)
	a.start()
	for _, sql := range []string{
		"CREATE TABLE numbers AS SELECT generate_series(1, 2000000::bigint) n", "GRANT SELECT ON numbers TO PUBLIC",
		"CREATE USER guest PASSWORD '" + Password + "'", "CREATE USER customer PASSWORD '" + Password + "'",
	} {
		_, err := a.ask(t.Context(), sql)
		must(t, err)
	}
	customer, err := a.login(t.Context(), "customer")
	must(t, err)
	defer customer.Close(context.Background())

	for name, scan := range map[string]string{
		"cheap rows":     "SELECT max(md5(md5(md5(n::text)))) FROM numbers",
		"expensive rows": "SELECT count(*) FROM numbers WHERE md5(repeat(n::text, 10000)) < 'a'",
	} {
		flood := func(ctx context.Context) {
			conn, err := a.login(ctx, "guest")
			if err != nil {
				a.fail(ctx, "login: %v", err)
				return
			}
			defer conn.Close(ctx)
			for ctx.Err() == nil && !conn.IsClosed() {
				conn.Exec(ctx, scan).Close() // the process may reject the scan
			}
		}
		start := a.cpuTime()
		stop := background(t, slices.Repeat([]func(context.Context){flood}, 100)...)
		for a.cpuTime()-start < stallTime && retry.Sleep(t.Context(), 100*time.Millisecond) {
		}
		start = a.cpuTime()
		query := "SELECT n % 1000, max(n::text || '" + name + "') FROM numbers WHERE n < 400000 GROUP BY 1"
		must(t, execWithin(t.Context(), customer, query))
		used := a.cpuTime() - start
		if t.Logf("%s: the process used %v of CPU time", name, used); used > stallTime*time.Duration(runtime.NumCPU()) {
			t.Errorf("%s: the query has stalled", name)
		}
		stop()
	}
}
