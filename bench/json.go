package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/bench/answer"
	"github.com/alluviumdb/alluvium/bench/loadgen"
	"github.com/alluviumdb/alluvium/bench/report"
)

// JSONOptions configures JSON.
type JSONOptions struct {
	// Rows is the number of documents, and Runs the number of timed runs per query.
	Rows, Runs int
	// Python, Peers and Scratch are as in Options.
	Python, Peers, Scratch string
	// CPU reports the CPU time of queries instead of their median latency.
	CPU bool
}

// jsonRun holds the results of one engine and table.
type jsonRun struct {
	name     string
	load     loadStats
	segments string
	millis   []float64     // of jsonQueries, then of wholeDocuments
	answers  []answer.Rows // of jsonQueries
}

// jsonBench is the state of the JSON benchmark.
type jsonBench struct {
	JSONOptions
	files []string
	kafka string
}

// JSON compares queries on a jsonb column, in sealed and in consuming segments, with the same
// queries on declared columns and on ClickHouse's JSON type. It fails if any results differ.
// ClickHouse is omitted if chdb is not installed.
func JSON(ctx context.Context, w io.Writer, o JSONOptions) error {
	if o.Rows < datasetFiles || o.Runs < 1 {
		return fmt.Errorf("json: at least %d rows and one run are required", datasetFiles)
	}
	dir, err := os.MkdirTemp(o.Scratch, "json-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	b := jsonBench{JSONOptions: o}
	if b.files, err = writeEventFiles(dir, o.Rows); err != nil {
		return err
	}
	runs, err := b.runAll(ctx)
	if err != nil {
		return err
	}
	if err := report.WriteAll(w, b.format(runs)); err != nil {
		return err
	}
	for _, r := range runs[1:] {
		for i, q := range jsonQueries {
			if err := answer.Same(runs[0].answers[i], r.answers[i]); err != nil {
				return fmt.Errorf("query %q differs between %q and %q: %w", q.Name, runs[0].name, r.name, err)
			}
		}
	}
	return nil
}

// runAll runs the engines one at a time, so that they do not compete for memory.
func (b *jsonBench) runAll(ctx context.Context) ([]*jsonRun, error) {
	kafka, stop, err := streamFor(ctx, "")
	if err != nil {
		return nil, err
	}
	defer stop()
	b.kafka = kafka
	if err := b.produce(ctx); err != nil {
		return nil, err
	}
	var runs []*jsonRun
	for _, v := range []struct {
		name, table string
		syntax      jsonSyntax
		load        eventLoader
	}{
		{"jsonb, files", documentTable, documentSyntax, b.loadFiles},
		{"jsonb, stream", documentTable, documentSyntax, b.consume},
		{"declared, files", declaredTable, declaredSyntax, b.loadFiles},
		{"declared, stream", declaredTable, declaredSyntax, b.consume},
	} {
		r := &jsonRun{name: v.name}
		if err := b.runAlluvium(ctx, r, v.table, v.syntax, v.load); err != nil {
			return nil, fmt.Errorf("%s: %w", v.name, err)
		}
		runs = append(runs, r)
	}
	r, err := b.runClickHouse(ctx)
	if errors.Is(err, errNotInstalled) {
		return runs, nil
	}
	return append(runs, r), err
}

func (b *jsonBench) produce(ctx context.Context) error {
	if err := createTopic(ctx, b.kafka, "events", 2); err != nil {
		return err
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.kafka), kgo.DefaultProduceTopic("events"), kgo.ProducerBatchCompression(kgo.Lz4Compression()))
	if err != nil {
		return err
	}
	defer cl.Close()
	first := kgo.AbortingFirstErrPromise(cl)
	for g := (socialEvents{total: b.Rows}); g.next < b.Rows; {
		cl.Produce(ctx, &kgo.Record{Value: g.appendNext(nil)}, first.Promise())
	}
	return first.Err()
}

// eventLoader completes and runs a CREATE TABLE statement, and returns when all rows are visible.
type eventLoader func(ctx context.Context, a *alluvium, table string) error

func (b *jsonBench) loadFiles(ctx context.Context, a *alluvium, table string) error {
	if _, err := a.conn.Exec(ctx, table+")"); err != nil {
		return err
	}
	args := append([]string{"ingest", "--controller", "http://" + a.http, "--table", "events", "--temp-dir", a.dir}, b.files...)
	cmd := exec.CommandContext(ctx, a.cmd.Path, args...)
	cmd.Env = append(os.Environ(), "ALLUVIUM_ADMIN_PASSWORD="+loadgen.Password)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("alluvium ingest: %w\n%s", err, out)
	}
	return nil
}

// consume sets the thresholds so high that only memory pressure seals a segment.
func (b *jsonBench) consume(ctx context.Context, a *alluvium, table string) error {
	_, err := a.conn.Exec(ctx, fmt.Sprintf(`%s, stream = kafka, stream.topic = 'events', stream.brokers = '%s', stream.flush_rows = %d,
		config = '{"tableIndexConfig": {"streamConfigs": {"realtime.segment.flush.threshold.segment.size": "4G"}}}')`, table, b.kafka, b.Rows+1))
	if err != nil {
		return err
	}
	return waitCount(ctx, a.conn, "events", b.Rows)
}

func (b *jsonBench) runAlluvium(ctx context.Context, r *jsonRun, table string, syntax jsonSyntax, load eventLoader) error {
	a, err := startAlluvium(ctx)
	if err != nil {
		return err
	}
	defer a.close()
	if err := a.set(ctx, "result_cache", "off"); err != nil {
		return err
	}
	start := time.Now()
	if err := load(ctx, a, table); err != nil {
		return err
	}
	r.load.Seconds = time.Since(start).Seconds()
	if err := b.runQueries(ctx, r, a, syntax); err != nil {
		return err
	}
	sealed, consuming, err := a.countSegments(ctx, "events")
	if err != nil {
		return err
	}
	r.segments = fmt.Sprintf("%d + %d", sealed, consuming)
	r.load.Bytes, err = a.tableBytes(ctx, "events")
	return err
}

func (b *jsonBench) runClickHouse(ctx context.Context) (*jsonRun, error) {
	kind := peerKind{name: "ClickHouse", module: "chdb", script: "clickhouse_json_peer.py"}
	p, err := startPeer(ctx, kind, &Options{Python: b.Python, Peers: b.Peers, Scratch: b.Scratch})
	if err != nil {
		return nil, err
	}
	defer p.close()
	r := &jsonRun{}
	if err := p.call(ctx, map[string]any{"op": "load", "table": "events", "files": b.files, "threads": runtime.NumCPU(), "dir": p.dir}, &r.load); err != nil {
		return nil, err
	}
	r.name = kind.name + " " + r.load.Version
	return r, b.runQueries(ctx, r, p, clickHouseSyntax)
}

func (b *jsonBench) runQueries(ctx context.Context, r *jsonRun, e engine, syntax jsonSyntax) error {
	for _, q := range jsonQueries {
		rows, err := e.rows(ctx, syntax.spell(q))
		if err != nil {
			return fmt.Errorf("%s: %w", q.Name, err)
		}
		r.answers = append(r.answers, rows)
	}
	for _, q := range append(slices.Clip(jsonQueries), wholeDocuments) {
		m, err := measure(ctx, e, syntax.spell(q), b.Runs, 2*time.Second)
		if err != nil {
			return fmt.Errorf("%s: %w", q.Name, err)
		}
		millis := report.Median(m.Millis)
		if b.CPU {
			millis = m.CPUMillis
		}
		r.millis = append(r.millis, millis)
	}
	return nil
}

// geometricMean returns the mean time of jsonQueries in milliseconds.
func (r *jsonRun) geometricMean() float64 {
	sum := 0.0
	for i := range jsonQueries {
		sum += math.Log(r.millis[i])
	}
	return math.Exp(sum / float64(len(jsonQueries)))
}

func (b *jsonBench) format(runs []*jsonRun) []byte {
	var out bytes.Buffer
	row := func(title string, cell func(*jsonRun) string) {
		fmt.Fprintf(&out, "| %s |", title)
		for _, r := range runs {
			fmt.Fprintf(&out, " %s |", cell(r))
		}
		out.WriteByte('\n')
	}
	numbers := func(title string, value func(*jsonRun) float64) {
		row(title, func(r *jsonRun) string { return report.Number(value(r), value(r) > 0) })
	}
	unit := "median latencies"
	if b.CPU {
		unit = "CPU times"
	}
	fmt.Fprintf(&out, "%s. %s documents. Query times are %s in milliseconds.\n\n", report.Machine(), report.WithCommas(float64(b.Rows)), unit)
	row("", func(r *jsonRun) string { return r.name })
	row("---", func(*jsonRun) string { return "--:" })
	for i, q := range jsonQueries {
		numbers(q.Name, func(r *jsonRun) float64 { return r.millis[i] })
	}
	numbers("**geometric mean**", (*jsonRun).geometricMean)
	last := runs[len(runs)-1]
	numbers("mean relative to "+last.name, func(r *jsonRun) float64 { return r.geometricMean() / last.geometricMean() })
	numbers(wholeDocuments.Name, func(r *jsonRun) float64 { return r.millis[len(jsonQueries)] })
	numbers("load, s", func(r *jsonRun) float64 { return r.load.Seconds })
	numbers("merge after the load, s", func(r *jsonRun) float64 { return r.load.MergeSeconds })
	numbers("size, MB", func(r *jsonRun) float64 { return float64(r.load.Bytes) / 1e6 })
	row("sealed + consuming segments", func(r *jsonRun) string { return r.segments })
	return out.Bytes()
}
