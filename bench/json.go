package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/bench/report"
)

// JSONOptions configures JSON.
type JSONOptions struct {
	// Rows is the number of documents, and Runs the number of timed runs per query.
	Rows, Runs int
	// Python and Peers locate the interpreter and the scripts that run the competing engines.
	// Scratch is the directory for temporary files.
	Python, Peers, Scratch string
	// CPU reports the CPU time of queries instead of their median latency.
	CPU bool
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
	if o.Rows < jsonFiles || o.Runs < 1 {
		return fmt.Errorf("json: at least %d rows and one run are required", jsonFiles)
	}
	dir, err := os.MkdirTemp(o.Scratch, "json-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	b := jsonBench{JSONOptions: o}
	if b.files, err = writeJSONFiles(dir, o.Rows); err != nil {
		return err
	}
	runs, err := b.runAll(ctx)
	if err != nil {
		return err
	}
	if err := report.WriteAll(w, formatJSONRuns(runs, b.Rows, b.CPU)); err != nil {
		return err
	}
	return compareJSONRuns(runs)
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
		{"jsonb, files", documentTable, syntaxDocument, b.loadFiles},
		{"jsonb, stream", documentTable, syntaxDocument, b.consume},
		{"declared, files", declaredTable, syntaxDeclared, b.loadFiles},
		{"declared, stream", declaredTable, syntaxDeclared, b.consume},
	} {
		r := &jsonRun{Name: v.name}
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
	for event := range jsonEvents(b.Rows) {
		cl.Produce(ctx, &kgo.Record{Value: event}, first.Promise())
	}
	return first.Err()
}

// eventLoader creates the events table, loads it and waits until all rows are visible. table is a
// CREATE TABLE statement whose WITH clause the loader must close.
type eventLoader func(ctx context.Context, a *alluvium, table string) error

func (b *jsonBench) loadFiles(ctx context.Context, a *alluvium, table string) error {
	if _, err := a.conn.Exec(ctx, table+")"); err != nil {
		return err
	}
	args := append([]string{"ingest", "--controller", "http://" + a.http, "--table", "events", "--temp-dir", a.dir}, b.files...)
	cmd := exec.CommandContext(ctx, a.cmd.Path, args...)
	cmd.Env = append(os.Environ(), "ALLUVIUM_ADMIN_PASSWORD="+loadPassword)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("alluvium ingest: %w\n%s", err, out)
	}
	return nil
}

// consume is an eventLoader that ingests from Kafka. To keep the rows in consuming segments, it
// sets the flush thresholds so high that only memory pressure seals a segment.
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
	r.Seconds = time.Since(start).Seconds()
	if err := b.runQueries(ctx, r, a, syntax); err != nil {
		return err
	}
	sealed, consuming, err := a.countSegments(ctx, "events")
	if err != nil {
		return err
	}
	r.Segments = fmt.Sprintf("%d + %d", sealed, consuming)
	r.Bytes, err = a.tableBytes(ctx, "events")
	return err
}

func (b *jsonBench) runClickHouse(ctx context.Context) (*jsonRun, error) {
	kind := peerKind{name: "ClickHouse", module: "chdb", script: "clickhouse_json_peer.py"}
	p, err := startPeer(ctx, kind, &Options{Python: b.Python, Peers: b.Peers, Scratch: b.Scratch})
	if err != nil {
		return nil, err
	}
	defer p.close()
	var load LoadStats
	if err := p.call(ctx, map[string]any{"op": "load", "table": "events", "files": b.files, "threads": runtime.NumCPU(), "dir": p.dir}, &load); err != nil {
		return nil, err
	}
	r := &jsonRun{Name: kind.name + " " + load.Version, Seconds: load.Seconds, MergeSeconds: load.MergeSeconds, Bytes: load.Bytes}
	return r, b.runQueries(ctx, r, p, syntaxClickHouse)
}

func (b *jsonBench) runQueries(ctx context.Context, r *jsonRun, e engine, syntax jsonSyntax) error {
	for _, q := range jsonQueries {
		rows, err := e.rows(ctx, &query{SQL: syntax.Spell(q)})
		if err != nil {
			return fmt.Errorf("%s: %w", q.Name, err)
		}
		r.Answers = append(r.Answers, rows)
	}
	for _, q := range append(slices.Clip(jsonQueries), wholeDocuments) {
		m, err := measure(ctx, e, &query{SQL: syntax.Spell(q)}, b.Runs, 2*time.Second)
		if err != nil {
			return fmt.Errorf("%s: %w", q.Name, err)
		}
		millis := report.Median(m.Millis)
		if b.CPU {
			millis = m.CPUMillis
		}
		r.Millis = append(r.Millis, millis)
	}
	return nil
}
