//go:build integration

package clustertest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
)

// TestAuditSurvivesKills kills processes during queries and DDL. Every returned result and every
// created view must have an audit entry, and the hash chain must be intact.
func TestAuditSurvivesKills(t *testing.T) {
	t.Parallel()
	c, ctx, kills := Up(t), context.Background(), scale(3, 30)
	rng := rand.New(rand.NewPCG(uint64(time.Now().UnixNano()), 3))
	until(t, "the audit is on", func() error {
		return c.Call(ctx, "POST", "/cluster/configs", []byte(`{"alluvium.audit.events": "all"}`), nil)
	})
	until(t, "there is a table", func() error {
		return execOne(ctx, c, rng, "CREATE TABLE IF NOT EXISTS t (n int) WITH (replication = 2)")
	})
	until(t, "it has a row", func() error { return execOne(ctx, c, rng, "INSERT INTO t VALUES (1)") })
	for _, b := range c.Role("broker") {
		until(t, b.Name+" knows both", func() error { return queryOne(ctx, b.Addresses["pg"], "SELECT n FROM t LIMIT 1", new(int)) })
	}

	asking, stop := context.WithCancel(ctx)
	defer stop()
	answered := make([][]string, 6)
	var count atomic.Int64
	var wg sync.WaitGroup
	for i := range answered {
		wg.Go(func() { answered[i] = queryUntil(asking, c, i, &count) })
	}
	for i := range kills {
		waitProgress(t, &count, 200, recoveryTimeout)
		victim := auditVictim(c, rng, i)
		t.Logf("kill %d: %s after %d answers", i+1, victim, count.Load())
		c.Kill(t, victim)
		c.Start(t, victim)
	}
	waitProgress(t, &count, 200, recoveryTimeout)
	stop()
	wg.Wait()
	checkAuditLog(t, c, slices.Concat(answered...))
}

// auditVictim picks the process to kill in round i. It cycles through the roles, and prefers the
// leader among the controllers.
func auditVictim(c *Cluster, rng *rand.Rand, i int) string {
	all := c.Role([]string{"broker", "controller", "server"}[i%3])
	var cluster struct{ Leader string }
	if c.Call(context.Background(), "GET", "/v1/status", nil, &cluster) == nil {
		if at := slices.IndexFunc(all, func(p Process) bool { return p.Instance == cluster.Leader }); at >= 0 {
			return all[at].Name
		}
	}
	return all[rng.IntN(len(all))].Name
}

// queryUntil sends unique statements until ctx ends, and returns the successful ones.
func queryUntil(ctx context.Context, c *Cluster, client int, count *atomic.Int64) (done []string) {
	var conn *pgx.Conn
	for n := 0; ctx.Err() == nil; n++ {
		sql := fmt.Sprintf("SELECT count(*) FROM t WHERE n <> %d", n*10+client)
		if client == 0 && n%5 == 0 {
			sql = fmt.Sprintf("CREATE VIEW v%d AS SELECT 1", n)
		}
		var err error
		if brokers := c.Role("broker"); conn == nil {
			conn, err = connect(ctx, brokers[(client+n)%len(brokers)].Addresses["pg"])
		}
		if err == nil {
			_, err = conn.PgConn().Exec(ctx, sql).ReadAll()
		}
		if err == nil {
			done = append(done, sql)
			count.Add(1)
			continue
		}
		if conn != nil {
			conn.Close(context.Background())
		}
		conn = nil
		time.Sleep(20 * time.Millisecond)
	}
	if conn != nil {
		conn.Close(context.Background())
	}
	return done
}

func checkAuditLog(t *testing.T, c *Cluster, answered []string) {
	texts := func(sql string) (out []string) {
		until(t, sql+" succeeds", func() (err error) {
			out, err = Texts(context.Background(), c.Role("broker")[0].Addresses["pg"], sql)
			return err
		})
		return out
	}
	entries := map[string]int{}
	for _, sql := range texts("SELECT statement FROM system.audit WHERE outcome = 'ok' AND kind IN ('query', 'ddl')") {
		entries[sql]++
	}
	for _, sql := range answered {
		if entries[sql] != 1 {
			c.Errorf(t, "%s was answered, and has %d entries", sql, entries[sql])
		}
	}
	if unheard := texts(`SELECT viewname::text FROM pg_views WHERE schemaname = 'public' AND 'CREATE VIEW ' || viewname || ' AS SELECT 1' NOT IN
		(SELECT statement FROM system.audit WHERE kind = 'ddl' AND outcome = 'begun')`); len(unheard) > 0 {
		c.Errorf(t, "no entry tells of %v", unheard)
	}
	until(t, "the chain is whole", func() error {
		cmd := exec.Command(filepath.Join(c.Root, "bin", "alluvium"), "audit", "verify", "--controller", "http://"+c.Role("controller")[0].Addresses["http"])
		cmd.Env = c.env
		out, err := cmd.CombinedOutput()
		if err != nil || !strings.HasPrefix(string(out), "Entries 1 to ") {
			return fmt.Errorf("%s%w", out, err)
		}
		t.Logf("%d answers; %s", len(answered), out)
		return nil
	})
}
