package bench

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/bench/report"
	"github.com/alluviumdb/alluvium/node/demo"
)

// ScaleOptions configures Scale.
type ScaleOptions struct {
	Rows    int
	Servers []int   // cluster sizes; the first is the baseline
	Cores   float64 // CPU limit per server
	Length  time.Duration
	// State lists the data sizes, in gigabytes, at which adding a server is measured.
	State []int
	Rate  int // records per second that are ingested while a server joins
}

const (
	scaleTopic      = "scale"
	scalePartitions = 8
	scaleQuery      = `SELECT department, count(*), sum(price) FROM bench_events GROUP BY department`
)

// Scale measures ingestion and query throughput by cluster size, the CPU cost of a second replica,
// and the effect of adding a server on clients.
func Scale(ctx context.Context, w io.Writer, o ScaleOptions) error {
	broker, stop, err := streamFor(ctx, "")
	if err != nil {
		return err
	}
	defer stop()
	if err := fillTopic(ctx, broker, scaleTopic, o.Rows); err != nil {
		return err
	}
	var b bytes.Buffer
	fmt.Fprintf(&b, "%s. Each server has %.2f of a core.\n\n", report.Machine(), o.Cores)
	for _, part := range []func(context.Context, io.Writer, string, ScaleOptions) error{measureScaleOut, measureServerJoins} {
		if err := part(ctx, &b, broker, o); err != nil {
			w.Write(b.Bytes()) // print the partial results
			return err
		}
	}
	return report.WriteAll(w, b.Bytes())
}

func fillTopic(ctx context.Context, broker, topic string, rows int) error {
	if err := createTopic(ctx, broker, topic, scalePartitions); err != nil {
		return err
	}
	return demo.Fill(ctx, []string{broker}, topic, rows)
}

// measureScaleOut measures each cluster size, and one cluster with a replication factor of 2.
func measureScaleOut(ctx context.Context, w io.Writer, broker string, o ScaleOptions) error {
	fmt.Fprintf(w, "%d demo records are ingested from %d partitions, then 8 clients run `%s`.\n\n", o.Rows, scalePartitions, scaleQuery)
	fmt.Fprint(w, "| servers | replicas | rows/s | × linear | rows per CPU-second per replica | × | queries/s | × linear | p99 ms |\n"+
		"|---|---|---|---|---|---|---|---|---|\n")
	var first scaleResult
	for i, n := range o.Servers {
		s, err := measureSize(ctx, broker, n, 1, o)
		if err != nil {
			return err
		}
		if i == 0 {
			first = s
		}
		s.write(w, first)
	}
	s, err := measureSize(ctx, broker, 2, 2, o)
	if err != nil {
		return err
	}
	s.write(w, first)
	return nil
}

// scaleResult holds the measurements for one cluster size.
type scaleResult struct {
	servers, copies int
	rowsPerSecond   float64
	rowsPerCPU      float64 // rows per CPU second; a row counts once per replica
	load            loadResult
}

func (s scaleResult) write(w io.Writer, first scaleResult) {
	linear := float64(s.servers) / float64(first.servers)
	fmt.Fprintf(w, "| %d | %d | %.0f | %.2f | %.0f | %.2f | %.1f | %.2f | %.1f |\n", s.servers, s.copies,
		s.rowsPerSecond, s.rowsPerSecond*float64(s.copies)/first.rowsPerSecond/linear, s.rowsPerCPU, s.rowsPerCPU/first.rowsPerCPU,
		s.load.QPS, s.load.QPS/first.load.QPS/linear, report.Millis(s.load.P99))
}

func measureSize(ctx context.Context, broker string, servers, copies int, o ScaleOptions) (s scaleResult, err error) {
	f, err := startFleet(ctx, servers, o.Cores)
	if err != nil {
		return s, err
	}
	defer f.close()
	s.servers, s.copies = servers, copies
	start := time.Now()
	if err := f.consume(ctx, broker, scaleTopic, o.Rows, copies); err != nil {
		return s, err
	}
	s.rowsPerSecond = float64(o.Rows) / time.Since(start).Seconds()
	cpu, err := f.serverSeconds()
	if err != nil {
		return s, err
	}
	s.rowsPerCPU = float64(o.Rows*copies) / cpu
	if err := f.awaitRebalance(ctx); err != nil {
		return s, err
	}
	s.load, err = runLoadJob(ctx, loadJob{Protocol: protoPrepared, Addr: f.pg, Clients: 8, Warm: o.Length / 5, Length: o.Length,
		SQL: scaleQuery, Settings: plainSettings})
	if err == nil && s.load.Errors > 0 {
		err = fmt.Errorf("%w (%d): %s", errFailed, s.load.Errors, s.load.Error)
	}
	return s, err
}

// consume creates the table and waits until the given number of rows is visible.
func (f *fleet) consume(ctx context.Context, broker, topic string, rows, copies int) error {
	if err := f.post(ctx, "/schemas", []byte(ingestSchema)); err != nil {
		return err
	}
	if err := f.post(ctx, "/tables", ingestTable(broker, topic, copies, max(rows/scalePartitions/2, 10_000))); err != nil {
		return err
	}
	conn, err := f.connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	return waitCount(ctx, conn, "bench_events", rows)
}

// measureServerJoins measures the impact on clients of adding a third server to a two-server cluster, for each
// data size in o.State.
func measureServerJoins(ctx context.Context, w io.Writer, broker string, o ScaleOptions) error {
	fmt.Fprintf(w, "\nA third server joins a two-server cluster that ingests %d records per second while 4 clients each run 20 queries per second.\n\n", o.Rate)
	fmt.Fprint(w, "| GB stored | rebalance s | p99 ms before | p99 ms during | ratio | longest ingestion pause before, ms | during, ms | failed queries |\n|---|---|---|---|---|---|---|---|\n")
	for _, gb := range o.State {
		if err := measureServerJoin(ctx, w, broker, gb, o); err != nil {
			return fmt.Errorf("adding a server to a cluster with %d GB of data: %w", gb, err)
		}
	}
	return nil
}

func measureServerJoin(ctx context.Context, w io.Writer, broker string, gb int, o ScaleOptions) error {
	f, err := startFleet(ctx, 2, o.Cores)
	if err != nil {
		return err
	}
	defer f.close()
	for i := range gb * ballastFiles {
		if err := f.addBallast(ctx, uint64(i)); err != nil {
			return err
		}
	}
	topic, rows := fmt.Sprintf("join-%d", gb), o.Rows/4
	if err := fillTopic(ctx, broker, topic, rows); err != nil {
		return err
	}
	if err := f.consume(ctx, broker, topic, rows, 1); err != nil {
		return err
	}
	if err := f.awaitRebalance(ctx); err != nil {
		return err
	}
	topics, cancel := context.WithCancel(ctx)
	defer cancel()
	produced := make(chan error, 1)
	go func() { produced <- demo.Produce(topics, []string{broker}, topic, o.Rate) }()
	watch := &pauseWatch{}
	watched := make(chan error, 1)
	go func() { watched <- watch.run(topics, f) }()

	job := loadJob{Protocol: protoPrepared, Addr: f.pg, Clients: 4, Think: 50 * time.Millisecond, Warm: o.Length / 5, Length: o.Length,
		SQL: scaleQuery, Settings: plainSettings}
	before, err := runLoadJob(ctx, job)
	if err != nil {
		return err
	}
	calm := watch.longest.Swap(0)
	start := time.Now()
	moved := make(chan error, 1)
	go func() {
		err := f.addServer(ctx)
		if err == nil {
			err = f.awaitRebalance(ctx)
		}
		moved <- err
	}()
	job.Warm = 0
	during, took := loadResult{}, time.Duration(0)
	for took == 0 {
		r, err := runLoadJob(ctx, job)
		if err != nil {
			return err
		}
		during.P99, during.Errors = max(during.P99, r.P99), during.Errors+r.Errors
		select {
		case err := <-moved:
			if err != nil {
				return err
			}
			took = time.Since(start)
		default:
		}
	}
	joined := watch.longest.Load()
	cancel()
	if err := <-watched; err != nil {
		return err
	}
	if err := <-produced; err != nil && topics.Err() == nil {
		return err
	}
	fmt.Fprintf(w, "| %d | %.0f | %.1f | %.1f | %.2f | %.0f | %.0f | %d |\n", gb, took.Seconds(), report.Millis(before.P99), report.Millis(during.P99),
		float64(during.P99)/float64(before.P99), report.Millis(time.Duration(calm)), report.Millis(time.Duration(joined)), before.Errors+during.Errors)
	return nil
}

// pauseWatch records the longest interval during which no new row became visible.
type pauseWatch struct{ longest atomic.Int64 }

func (p *pauseWatch) run(ctx context.Context, f *fleet) error {
	conn, err := f.connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	last, since := int64(0), time.Time{} // timing starts at the first new row
	for ctx.Err() == nil {
		var n int64
		if err := conn.QueryRow(context.WithoutCancel(ctx), "SELECT count(*) FROM bench_events").Scan(&n); err != nil {
			return err
		}
		now := time.Now()
		if !since.IsZero() {
			p.longest.Store(max(p.longest.Load(), int64(now.Sub(since))))
		}
		if n > last {
			if last > 0 {
				since = now
			}
			last = n
		}
		time.Sleep(5 * time.Millisecond)
	}
	return nil
}

// ballastFiles is the number of files per gigabyte of filler data, which gives a rebalance
// something to move.
const ballastFiles = 4

// addBallast loads a quarter of a gigabyte of incompressible data.
func (f *fleet) addBallast(ctx context.Context, seed uint64) error {
	path := filepath.Join(f.dir, fmt.Sprintf("ballast-%d.json", seed))
	defer os.Remove(path)
	if err := writeNoise(path, seed, 1<<30/ballastFiles); err != nil {
		return err
	}
	return f.ingest(ctx, "ballast", path)
}

func writeNoise(path string, seed uint64, size int) (err error) {
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	defer func() {
		if e := file.Close(); err == nil {
			err = e
		}
	}()
	out := bufio.NewWriterSize(file, 1<<20)
	rng := rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8)})
	noise := make([]byte, 12<<10)
	text := make([]byte, base64.StdEncoding.EncodedLen(len(noise)))
	for id := 0; size > 0; id++ {
		rng.Read(noise) // never fails
		base64.StdEncoding.Encode(text, noise)
		n, err := fmt.Fprintf(out, "{\"id\":%d,\"noise\":\"%s\"}\n", id, text)
		if err != nil {
			return err
		}
		size -= n
	}
	return out.Flush()
}
