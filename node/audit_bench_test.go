package node

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
)

// BenchmarkAudit runs point queries with and without audit logging. Clients and roles share the
// process.
func BenchmarkAudit(b *testing.B) {
	n := start(b, testConfig(b))
	conns := make([]*pgx.Conn, 32)
	for i := range conns {
		conns[i] = connect(b, n)
	}
	if got := answer(conns[0],
		"CREATE TABLE t (k int, v int); INSERT INTO t SELECT i % 1000, i FROM generate_series(1, 10000) i"); strings.Contains(got, "ERROR") {
		b.Fatal(got)
	}
	for i, mode := range [][4]string{
		{"off", "none", "strict", "-"}, {"excepted", "all", "strict", "admin"}, {"buffered", "all", "buffered", "-"},
		{"strict", "all", "strict", "-"},
	} {
		// The value is unique to each mode, so that the test can detect when the broker has applied
		// the settings.
		retention := fmt.Sprintf("%dd", i+1)
		res, err := httpClient.Post("http://"+n.Addr("controller-addr")+"/cluster/configs", "application/json", strings.NewReader(fmt.Sprintf(
			`{"alluvium.audit.events": %q, "alluvium.audit.mode": %q, "alluvium.audit.except_users": %q, "alluvium.audit.retention": %q}`,
			mode[1], mode[2], mode[3], retention)))
		if err != nil || res.Body.Close() != nil || res.StatusCode != http.StatusOK {
			b.Fatal(res, err)
		}
		awaitAnswer(b, conns[0], "SELECT value FROM system.cluster_settings WHERE name = 'alluvium.audit.retention'", retention)
		for _, clients := range []int{1, len(conns)} {
			b.Run(fmt.Sprintf("%s/clients=%d", mode[0], clients), func(b *testing.B) { runPointQueries(b, conns[:clients]) })
		}
	}
}

func runPointQueries(b *testing.B, conns []*pgx.Conn) {
	var asked atomic.Int64
	var wg sync.WaitGroup
	for _, conn := range conns {
		wg.Go(func() {
			for i := asked.Add(1); i <= int64(b.N); i = asked.Add(1) {
				if _, err := conn.PgConn().Exec(context.Background(), fmt.Sprint("SELECT count(*), sum(v) FROM t WHERE k = ", i%1000)).ReadAll(); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "queries/s")
}
