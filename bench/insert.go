package bench

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"
)

// InsertOptions configures Insert.
type InsertOptions struct {
	Clients int
	Length  time.Duration
	Rows    int // number of rows that COPY loads
}

const insertTable = `{"tableName":"bench_events","tableType":"OFFLINE",
 "segmentsConfig":{"timeColumnName":"creationTimestamp","schemaName":"bench_events","replication":"1"},"tableIndexConfig":{},"tenants":{},"metadata":{}}`

// Insert measures durable writes: concurrent single-row INSERTs, COPY without and with a primary
// key, and HTTP ingestion.
func Insert(ctx context.Context, w io.Writer, o InsertOptions) error {
	s, err := startStore(ctx)
	if err != nil {
		return err
	}
	defer s.stop()
	if err := s.post(ctx, "/schemas", []byte(ingestSchema)); err != nil {
		return err
	}
	if err := s.post(ctx, "/tables", []byte(insertTable)); err != nil {
		return err
	}
	fmt.Fprintf(w, "| workload | rows | s | rows/s | Alluvium CPU s | p50 ms | p99 ms |\n|---|---|---|---|---|---|---|\n")
	if err := s.insertRows(ctx, w, o); err != nil {
		return err
	}
	if err := s.copyRows(ctx, w, o.Rows); err != nil {
		return err
	}
	if err := s.copyKeyedRows(ctx, w, o.Rows); err != nil {
		return err
	}
	return s.postRows(ctx, w, o)
}

// insertRows measures single-row INSERTs from concurrent clients.
func (s *store) insertRows(ctx context.Context, w io.Writer, o InsertOptions) error {
	conns := make([]*pgx.Conn, o.Clients)
	for i := range conns {
		var err error
		if conns[i], err = s.connect(ctx); err != nil {
			return err
		}
		defer conns[i].Close(ctx)
		if err := insertOne(ctx, conns[i], i); err != nil { // warm-up, which prepares the statement
			return err
		}
	}
	return s.measureWrites(w, "INSERT of one row", 1, o, func(client int) error { return insertOne(ctx, conns[client], client) })
}

// measureWrites calls write, which writes the given number of rows, repeatedly from each client. It
// prints one line of the results table.
func (s *store) measureWrites(w io.Writer, name string, rows int, o InsertOptions, write func(client int) error) error {
	before, err := cpuSeconds(s.cmd.Process.Pid)
	if err != nil {
		return err
	}
	times, errs := make([][]time.Duration, o.Clients), make([]error, o.Clients)
	start := time.Now()
	var wg sync.WaitGroup
	for i := range o.Clients {
		wg.Go(func() {
			for time.Since(start) < o.Length && errs[i] == nil {
				at := time.Now()
				errs[i] = write(i)
				times[i] = append(times[i], time.Since(at))
			}
		})
	}
	wg.Wait()
	wall := time.Since(start)
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	after, err := cpuSeconds(s.cmd.Process.Pid)
	if err != nil {
		return err
	}
	all := slices.Concat(times...)
	slices.Sort(all)
	ms := func(share float64) float64 { return float64(all[int(share*float64(len(all)-1))].Microseconds()) / 1000 }
	fmt.Fprintf(w, "| %s, %d clients | %d | %.2f | %.0f | %.2f | %.2f | %.2f |\n", name, o.Clients, rows*len(all), wall.Seconds(),
		float64(rows*len(all))/wall.Seconds(), after-before, ms(0.5), ms(0.99))
	return nil
}

func insertOne(ctx context.Context, conn *pgx.Conn, i int) error {
	_, err := conn.Exec(ctx, "INSERT INTO bench_events VALUES ($1, $2, $3, $4, $5, $6, $7, $8)",
		"user-"+strconv.Itoa(i), "hat", "red", "Garden", "p"+strconv.Itoa(i%7), "spring", int32(i), time.Now().UTC())
	return err
}

// copyRows sends rows by one COPY and waits until all can be queried.
func (s *store) copyRows(ctx context.Context, w io.Writer, rows int) error {
	conn, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	var known int
	if err := conn.QueryRow(ctx, "SELECT count(*) FROM bench_events").Scan(&known); err != nil {
		return err
	}
	chunk := copyChunk(min(rows, 100_000))
	rows = rows / min(rows, 100_000) * min(rows, 100_000)
	readers := make([]io.Reader, rows/min(rows, 100_000))
	for i := range readers {
		readers[i] = bytes.NewReader(chunk)
	}
	before, err := cpuSeconds(s.cmd.Process.Pid)
	if err != nil {
		return err
	}
	start := time.Now()
	if _, err := conn.PgConn().CopyFrom(ctx, io.MultiReader(readers...), "COPY bench_events FROM STDIN"); err != nil {
		return err
	}
	wall := time.Since(start)
	after, err := cpuSeconds(s.cmd.Process.Pid)
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "| COPY, until acknowledged | %d | %.2f | %.0f | %.2f | | |\n", rows, wall.Seconds(), float64(rows)/wall.Seconds(), after-before)
	if err := waitCount(ctx, conn, "bench_events", known+rows); err != nil {
		return err
	}
	wall = time.Since(start)
	after, err = cpuSeconds(s.cmd.Process.Pid)
	fmt.Fprintf(w, "| COPY, until all rows are visible | %d | %.2f | %.0f | %.2f | | |\n", rows, wall.Seconds(), float64(rows)/wall.Seconds(), after-before)
	return err
}

// copyChunk returns generated events in COPY text format.
func copyChunk(rows int) []byte {
	var b bytes.Buffer
	colors, departments := []string{"red", "green", "blue", "black"}, []string{"Garden", "Toys", "Books", "Music", "Shoes"}
	for i := range rows {
		fmt.Fprintf(&b, "user-%d\tproduct %d\t%s\t%s\tp-%d\tcampaign-%d\t%d\t2026-01-%02d %02d:%02d:%02d\n", i*7919%50_000, i%1000,
			colors[i%4], departments[i%5], i%1000, i%20, i%500, 1+i%28, i%24, i%60, i/60%60)
	}
	return b.Bytes()
}
