package burst

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/alluviumdb/alluvium/bench/report"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/node/demo"
)

// peakDuration is how long the autoscaling schedule requests additional servers. It spans several
// of the controller's scaling recommendations, which are 15 seconds apart.
const peakDuration = 45 * time.Second

// Autoscale streams records at a constant rate while an autoscaling schedule grows the cluster from
// one server to the largest of o.Servers and shrinks it again. It reports the longest pause in the
// ingestion of any stream partition, and the queries that failed.
func Autoscale(ctx context.Context, w io.Writer, env Env, o Options) error {
	if err := o.check(); err != nil {
		return err
	}
	machine, peak := report.Machine(), slices.Max(o.Servers)
	if peak < 2 || o.Buckets < peak || o.Rate < 10*o.Partitions {
		return errors.New("autoscaling needs at least two servers, a bucket for each server, and ten records per second for each partition")
	}
	s, err := openStream(ctx, env, o.Stream, o.Partitions)
	if err != nil {
		return err
	}
	defer s.close()
	c, err := env.Start(ctx, 1, o.Cores)
	if err != nil {
		return err
	}
	defer c.Close()
	conn, err := c.Connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	if err := errors.Join(s.produce(o.Indices, o.Indices), s.createTable(ctx, conn, o.Buckets)); err != nil {
		return err
	}
	if err := s.awaitIngested(ctx, conn); err != nil {
		return err
	}

	start, scaler := time.Now(), &autoscaler{cluster: c, conn: conn}
	var queries queryStats
	group, groupCtx := safego.NewGroup(ctx)
	load, stopLoad := context.WithCancel(groupCtx)
	defer stopLoad()
	group.Start(func() error { return s.produceAtRate(load, o) })
	group.Start(func() error { return queries.run(load, c, o.Indices*demo.Constituents) })
	group.Start(func() error {
		defer stopLoad()
		return scaler.run(groupCtx, peak)
	})
	if err := group.Wait(); err != nil {
		return err
	}
	if err := s.awaitIngested(ctx, conn); err != nil {
		return err
	}
	var pause float64
	if err := conn.QueryRow(ctx, longestPauseQuery, start).Scan(&pause); err != nil {
		return err
	}
	return errors.Join(queries.firstErr, report.WriteAll(w,
		fmt.Appendf(nil,
			"%s. Scaled from 1 to %d servers of %g cores each and back, while ingesting %d rows/s into %d buckets from %s.\n\n"+
				"| Rows | Scale out s | Scale in s | Longest ingestion pause s | Queries | Failed | Slowest ms |\n"+
				"|--:|--:|--:|--:|--:|--:|--:|\n| %d | %.1f | %.1f | %.2f | %d | %d | %.0f |\n",
			machine, peak, o.Cores, o.Rate*demo.Constituents, o.Buckets, s.name,
			s.rows, scaler.out.Seconds(), scaler.in.Seconds(), pause, queries.count, queries.failed, report.Millis(queries.slowest))))
}

// longestPauseQuery returns the longest time between two commits of one stream partition, in
// seconds. The token of a stream's commit lists its ranges as partition:from-to.
const longestPauseQuery = `SELECT max(extract(epoch FROM gap))::float8 FROM (
	SELECT committed_at - lag(committed_at) OVER (PARTITION BY split_part(r, ':', 1) ORDER BY commit) AS gap
	FROM system.commits, unnest(string_to_array(token, ' ')) AS r WHERE committed_at >= $1) AS gaps`

// produceAtRate produces records until ctx ends.
func (s *stream) produceAtRate(ctx context.Context, o Options) error {
	for start, before := time.Now(), s.records; retry.Sleep(ctx, 100*time.Millisecond); {
		if err := s.produce(before+int(time.Since(start).Seconds()*float64(o.Rate))-s.records, o.Indices); err != nil {
			return err
		}
	}
	return nil
}

// queryStats describes the queries that ran while the cluster changed.
type queryStats struct {
	count, failed int
	slowest       time.Duration
	firstErr      error
}

// run repeats a query until ctx ends and records its latency and failures. The query counts the
// rows that are valid on the first day of the data. Every hash bucket of the table has such rows,
// so the query involves every server.
func (q *queryStats) run(ctx context.Context, c *Cluster, want int) error {
	conn, err := c.Connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	for ; retry.Sleep(ctx, 250*time.Millisecond); q.count++ {
		start, got := time.Now(), 0
		err := conn.QueryRow(context.WithoutCancel(ctx), "SELECT count(*) FROM constituents FOR VALID_TIME AS OF '"+dayOf(0)+"'").Scan(&got)
		q.slowest = max(q.slowest, time.Since(start))
		if err != nil {
			q.failed, q.firstErr = q.failed+1, cmp.Or(q.firstErr, err)
		} else if got != want {
			return fmt.Errorf("a query returned %d rows instead of %d", got, want)
		}
	}
	return nil
}

// autoscaler follows the controller's recommendation, as the hooks in deploy/autoscaling do.
type autoscaler struct {
	cluster *Cluster
	conn    *pgx.Conn
	// out and in are the durations of the scale-out and the scale-in, from the controller's
	// recommendation until all buckets have moved.
	out, in time.Duration
}

func (a *autoscaler) run(ctx context.Context, peak int) error {
	now := time.Now().UTC()
	// Set the autoscaling policy's load thresholds so high that they never trigger. Only the
	// schedule then changes the recommended number of servers.
	settings := fmt.Appendf(nil, `{"alluvium.rebalance.delay": "3s",
		"alluvium.scale.policy.server": "min=1; max=%d; cpu=100%%; queue=1000; lag=1h; disk=0s; hold=0s",
		"alluvium.scale.schedule.burst": "role=server; replicas=%[1]d; cron=%d %d * * *; for=%s"}`,
		peak, now.Minute(), now.Hour(), time.Duration(now.Second())*time.Second+peakDuration)
	if err := a.cluster.Call(ctx, "POST", "/cluster/configs", settings, nil); err != nil {
		return err
	}
	var permanent string
	if err := a.conn.QueryRow(ctx, "SELECT servers[1] FROM system.segments LIMIT 1").Scan(&permanent); err != nil {
		return err
	}
	added, err := a.scaleOut(ctx, peak)
	if err != nil {
		return err
	}
	return a.scaleIn(ctx, slices.DeleteFunc(added, func(id string) bool { return id == permanent }))
}

// scaleOut waits until the controller recommends peak servers, starts them, and waits for the
// rebalance. It returns the IDs of all servers.
func (a *autoscaler) scaleOut(ctx context.Context, peak int) ([]string, error) {
	if err := a.awaitAdvice(ctx, peak); err != nil {
		return nil, err
	}
	start := time.Now()
	for range peak - 1 {
		if err := a.cluster.AddServer(ctx); err != nil {
			return nil, err
		}
	}
	servers, err := a.awaitPlacement(ctx, peak)
	a.out = time.Since(start)
	return servers, err
}

func (a *autoscaler) scaleIn(ctx context.Context, added []string) error {
	if err := a.awaitAdvice(ctx, 1); err != nil {
		return err
	}
	start := time.Now()
	for _, id := range added {
		if err := a.cluster.Call(ctx, "POST", "/v1/instances/"+id+"/drain", nil, nil); err != nil {
			return err
		}
	}
	if _, err := a.awaitPlacement(ctx, 1); err != nil {
		return err
	}
	a.in = time.Since(start)
	for _, server := range a.cluster.Servers()[1:] {
		if err := errors.Join(server.Process.Signal(syscall.SIGTERM), server.Wait()); err != nil {
			return err
		}
	}
	retry.Sleep(ctx, 3*time.Second) // so that a pause caused by the last shutdown is measured
	return nil
}

// awaitAdvice waits until the controller recommends a number of servers.
func (a *autoscaler) awaitAdvice(ctx context.Context, servers int) error {
	type group struct {
		Role    string
		Desired int
	}
	return poll(ctx, func() error {
		var advice struct{ Groups []group }
		err := a.cluster.Call(ctx, "GET", "/v1/scale", nil, &advice)
		if err == nil && !slices.Contains(advice.Groups, group{"SERVER", servers}) {
			err = fmt.Errorf("the controller recommends %v instead of %d servers", advice.Groups, servers)
		}
		return err
	})
}

// awaitPlacement waits until no bucket is moving and n servers hold buckets, and returns those servers.
func (a *autoscaler) awaitPlacement(ctx context.Context, n int) (servers []string, err error) {
	err = poll(ctx, func() error {
		var running struct{ Jobs []struct{} }
		err := errors.Join(a.conn.QueryRow(ctx, "SELECT array_agg(DISTINCT s) FROM system.segments, unnest(servers) AS s").Scan(&servers),
			a.cluster.Call(ctx, "GET", "/v1/jobs?status=running", nil, &running))
		if err == nil && (len(servers) != n || len(running.Jobs) > 0) {
			err = fmt.Errorf("the buckets are on %d servers instead of %d, and %d jobs are running", len(servers), n, len(running.Jobs))
		}
		return err
	})
	return servers, err
}

// poll calls check until it succeeds, for at most three minutes.
func poll(ctx context.Context, check func() error) error {
	for deadline := time.Now().Add(3 * time.Minute); ; {
		if err := check(); err == nil || time.Now().After(deadline) || !retry.Sleep(ctx, 500*time.Millisecond) {
			return err
		}
	}
}
