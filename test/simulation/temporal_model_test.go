package simulation

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/segment/temporal/temporaltest"
)

// commitsPerHistory is the number of random commits per table. They take about a minute of virtual
// time.
const commitsPerHistory = 12

// temporalModel is a background test of temporal tables with several hash buckets. It writes a
// history (a random sequence of commits) to one table after another, and compares each table with
// the reference model while faults occur and buckets move between servers.
type temporalModel struct {
	c         *cluster
	cancel    context.CancelFunc
	finishing atomic.Bool
	done      chan struct{}
	verified  int // number of tables that were fully checked; read only after done is closed
}

func startTemporalModel(ctx context.Context, c *cluster, seed uint64) *temporalModel {
	ctx, cancel := context.WithCancel(ctx)
	m := &temporalModel{c: c, cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(m.done)
		for n := uint64(0); ctx.Err() == nil && !c.t.Failed() && (m.verified == 0 || !m.finishing.Load()); n++ {
			// Run the history in its own goroutine, because modelConn abandons a history by exiting
			// the goroutine.
			var history sync.WaitGroup
			history.Go(func() { m.runHistory(ctx, fmt.Sprint("model", n), seed+n) })
			history.Wait()
		}
	}()
	return m
}

func (m *temporalModel) runHistory(ctx context.Context, table string, seed uint64) {
	t, conn := m.c.t, &modelConn{ctx: ctx, c: m.c}
	defer conn.disconnect()
	tab := temporaltest.NewTable(t, conn, table, seed, conn.retryable, "replication = 2", fmt.Sprint("buckets = ", 2+seed%3))
	for commit := uint64(1); commit <= commitsPerHistory; commit++ {
		tab.Step(t)
		if commit%4 == 0 {
			if err := m.c.Call(ctx, "POST", "/tables/"+table+"/forceCommit", nil, nil); err != nil {
				m.c.log.Info("could not seal the model's table", "err", err)
			}
		}
		if !m.finishing.Load() {
			retry.Sleep(ctx, 5*time.Second)
		}
		tab.Check(t, 1+rand.N(commit))
	}
	tab.CheckAll(t)
	m.verified++
}

// finish completes the current history and returns the number of verified histories, which is at
// least one. The cluster must be healthy.
func (m *temporalModel) finish() int {
	m.finishing.Store(true)
	select {
	case <-m.done:
	case <-time.After(3 * time.Minute):
		m.c.t.Fatal("the temporal model makes no progress")
	}
	return m.verified
}

func (m *temporalModel) abort() {
	m.cancel()
	<-m.done
}

// modelConn is a linearizable session that reconnects, to either broker, after every error.
type modelConn struct {
	ctx  context.Context
	c    *cluster
	conn *pgx.Conn
}

// unrepeatable matches the statements of a history that have no idempotency token. If one of them
// fails, it may still take effect at any later time, so the history is abandoned.
var unrepeatable = regexp.MustCompile(`^(ROLLBACK TABLE|COMMIT MESSAGE|CREATE|DROP)`)

func (m *modelConn) Exec(_ context.Context, sql string, _ ...any) (tag pgconn.CommandTag, err error) {
	if err := m.connect(); err != nil {
		return tag, err
	}
	if tag, err = m.conn.Exec(m.ctx, sql); err != nil && unrepeatable.MatchString(sql) && m.retryable(err) {
		runtime.Goexit()
	}
	return tag, err
}

func (m *modelConn) Query(_ context.Context, sql string, _ ...any) (pgx.Rows, error) {
	if err := m.connect(); err != nil {
		return nil, err
	}
	return m.conn.Query(m.ctx, sql)
}

func (m *modelConn) connect() error {
	if m.conn != nil {
		return nil
	}
	brokers := m.c.role("broker")
	cfg, err := pgx.ParseConfig("postgres://admin:" + password + "@" + brokers[rand.N(len(brokers))].addr(pgPort) +
		"/alluvium?sslmode=disable&connect_timeout=10&default_query_exec_mode=exec&read_consistency=linearizable")
	if err != nil {
		return err
	}
	cfg.DialFunc = m.c.client.dialContext
	cfg.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil }
	m.conn, err = pgx.ConnectConfig(m.ctx, cfg)
	return err
}

func (m *modelConn) disconnect() {
	if m.conn != nil {
		m.conn.PgConn().Conn().Close()
		m.conn = nil
	}
}

// retryable reports whether a fault can explain err, and then prepares for a retry. It ends the
// history's goroutine once the simulation is over.
func (m *modelConn) retryable(err error) bool {
	m.c.log.Info("a statement of the temporal model failed", "err", err)
	m.disconnect()
	if !retry.Sleep(m.ctx, time.Second) {
		runtime.Goexit()
	}
	var failed *pgconn.PgError
	if !errors.As(err, &failed) {
		return true
	}
	// Besides the transient SQLSTATE classes, accept TokenReused. If the first attempt of a DELETE
	// has committed, the retry matches different rows, so it is rejected as a different write with
	// the same idempotency token.
	return failed.Code == sqlerr.TokenReused || slices.Contains([]string{"08", "40", "53", "55", "57", "58"}, failed.Code[:2])
}

// moveBuckets drains a server until it holds no segment, and then lets it rejoin. The automatic
// rebalance moves buckets back to it while the first faults occur.
func (c *cluster) moveBuckets(ctx context.Context) {
	servers := c.role("server")
	m := servers[c.rng.IntN(len(servers))]
	conn, err := c.Connect(ctx, 0)
	must(c.t, err)
	defer conn.Close()
	awaitSegments := func(tables string, want bool) {
		c.eventually(func() error {
			res, err := conn.Exec(ctx,
				fmt.Sprintf("SELECT segment_name FROM system.segments WHERE table_name ~ '^(%s)' AND '%s' = ANY (servers)",
					tables, serverID(m)))
			if err == nil && len(res.Rows) > 0 != want {
				err = fmt.Errorf("%s has the segments %q", m.name, res.Text)
			}
			return err
		})
	}
	awaitSegments("model", true)
	rejoin := c.drain(ctx, m)
	awaitSegments("model|quotes|prices", false)
	rejoin()
}
