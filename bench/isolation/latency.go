package isolation

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/alluviumdb/alluvium/bench/report"
	"github.com/alluviumdb/alluvium/node/demo"
)

// LatencyOptions configures Latency.
type LatencyOptions struct {
	Rows    int           // rows that each heavy query reads
	Backlog int           // records in the backlog; 0 skips that scenario
	Clients int           // concurrent heavy queries
	Length  time.Duration // duration of each query scenario
}

// Every query takes a new constant on each run, so that no cache can answer it.
const smallQuery = `SELECT host %% 10, count(*), avg(cpu) FROM readings WHERE id BETWEEN %[1]d AND %[1]d + 20000 GROUP BY 1 ORDER BY 1`

var heavyQueries = []struct{ name, sql string }{
	{"windows", `SELECT max(d) FROM (SELECT cpu - lag(cpu) OVER (PARTITION BY host ORDER BY id) AS d FROM readings WHERE id > %d) w`},
	{"sorts", `SELECT sum(id) FROM (SELECT id FROM readings WHERE id > %d ORDER BY cpu, id OFFSET 1000) s`},
	{"joins", `SELECT max(a.cpu - b.cpu) FROM readings a JOIN readings b ON a.id = b.id + b.host WHERE b.id > %d`},
}

// Latency measures the latency of a small query in three scenarios: on an idle process,
// concurrently with heavy queries, and while the process ingests a backlog and builds segments.
func Latency(ctx context.Context, w io.Writer, t *Target, o LatencyOptions) error {
	for _, sql := range []string{
		`CREATE TABLE readings (id bigint, host int, cpu float8)`,
		fmt.Sprintf(`INSERT INTO readings SELECT i, i %% 1000, i::bigint * 7919 %% 100003 FROM generate_series(1, %d) i`, o.Rows),
		`SELECT count(*) FROM readings`,
	} {
		if _, err := t.Conn.Exec(ctx, sql); err != nil {
			return err
		}
	}
	fmt.Fprint(w, "| Background load | Small queries | p50 ms | p90 ms | p99 ms | Max ms | Heavy queries or rows per second |\n|---|--:|--:|--:|--:|--:|--:|\n")
	p := &latencyProbe{target: t, out: w}
	if err := p.measure(ctx, "none", func() (int, error) { time.Sleep(o.Length / 4); return 0, nil }); err != nil {
		return err
	}
	for _, q := range heavyQueries {
		if err := p.measure(ctx, fmt.Sprint(o.Clients, " ", q.name), func() (int, error) { return t.repeatHeavy(ctx, q.sql, o) }); err != nil {
			return err
		}
	}
	if o.Backlog == 0 {
		return nil
	}
	return p.measureBacklog(ctx, o)
}

// latencyProbe runs the small query.
type latencyProbe struct {
	target *Target
	out    io.Writer
	runs   int
}

// measure prints the latency of the small query while the function load runs. load returns how much
// work it completed, from which measure computes its throughput.
func (p *latencyProbe) measure(ctx context.Context, name string, load func() (int, error)) error {
	var units int
	start, done := time.Now(), make(chan error, 1)
	go func() {
		var err error
		units, err = load()
		done <- err
	}()
	var ms []float64
	for len(ms) == 0 || len(done) == 0 {
		p.runs++
		sent := time.Now()
		if _, err := p.target.Conn.Exec(ctx, fmt.Sprintf(smallQuery, p.runs)); err != nil {
			return err
		}
		ms = append(ms, report.Millis(time.Since(sent)))
		time.Sleep(5 * time.Millisecond)
	}
	if err := <-done; err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	slices.Sort(ms)
	fmt.Fprintf(p.out, "| %s | %d | %.1f | %.1f | %.1f | %.1f | %.1f |\n", name, len(ms), report.Median(ms),
		report.Quantile(ms, 0.9), report.P99(ms), slices.Max(ms), float64(units)/time.Since(start).Seconds())
	return nil
}

// repeatHeavy runs a query from several clients and returns the number of runs.
func (t *Target) repeatHeavy(ctx context.Context, sql string, o LatencyOptions) (int, error) {
	var runs atomic.Int64
	var g errgroup.Group
	for range o.Clients {
		g.Go(func() error {
			conn, err := t.Connect(ctx)
			if err != nil {
				return err
			}
			defer conn.Close(ctx)
			for start := time.Now(); err == nil && time.Since(start) < o.Length; {
				_, err = conn.Exec(ctx, fmt.Sprintf(sql, runs.Add(1)))
			}
			return err
		})
	}
	err := g.Wait()
	return int(runs.Load()), err
}

func (p *latencyProbe) measureBacklog(ctx context.Context, o LatencyOptions) error {
	const partitions, segments = 4, 16
	topic := fmt.Sprintf("isolation_%d", time.Now().UnixNano())
	if err := p.target.CreateTopic(ctx, p.target.Kafka, topic, partitions); err != nil {
		return err
	}
	if err := demo.Fill(ctx, []string{p.target.Kafka}, topic, o.Backlog); err != nil {
		return err
	}
	conn, err := p.target.Connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	return p.measure(ctx, "a backlog with segment builds", func() (int, error) {
		if err := p.target.CreateTable(ctx, topic, o.Backlog/segments); err != nil {
			return 0, err
		}
		return o.Backlog, p.target.AwaitRows(ctx, conn, topic, o.Backlog)
	})
}
