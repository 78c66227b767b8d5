package bench

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/jackc/pgx/v5"
)

const keyedTable = `CREATE TABLE bench_items (order_id bigint, line int, created timestamptz NOT NULL, status text,
 price numeric(10, 2), PRIMARY KEY (order_id, line))`

// copyKeyedRows measures COPY into a table with a primary key: first while the table is empty, then
// with a large and a small batch of further rows.
func (s *store) copyKeyedRows(ctx context.Context, w io.Writer, rows int) error {
	conn, err := s.connect(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	if _, err := conn.Exec(ctx, keyedTable); err != nil {
		return err
	}
	stored := 0
	for _, n := range []int{rows, rows / 5, rows / 50} {
		if err := s.copyKeyedBatch(ctx, w, conn, stored, n); err != nil {
			return err
		}
		stored += n
	}
	return nil
}

// copyKeyedBatch measures one COPY until its rows are queryable. The keys are in random order, so
// segment pruning cannot shorten the uniqueness check.
func (s *store) copyKeyedBatch(ctx context.Context, w io.Writer, conn *pgx.Conn, stored, rows int) error {
	var input bytes.Buffer
	for i := stored; i < stored+rows; i++ {
		order := uint32(i/4) * 2654435761 // an odd multiplier shuffles the keys without creating duplicates
		fmt.Fprintf(&input, "%d\t%d\t2026-01-%02d %02d:%02d:00+00\tstatus-%d\t%d.%02d\n", order, i%4, 1+i%28, i%24, i%60, i%7, i%997, i%100)
	}
	before, err := cpuSeconds(s.cmd.Process.Pid)
	if err != nil {
		return err
	}
	start := time.Now()
	if _, err := conn.PgConn().CopyFrom(ctx, &input, "COPY bench_items FROM STDIN"); err != nil {
		return err
	}
	if err := waitCount(ctx, conn, "bench_items", stored+rows); err != nil {
		return err
	}
	wall := time.Since(start).Seconds()
	after, err := cpuSeconds(s.cmd.Process.Pid)
	fmt.Fprintf(w, "| COPY with a primary key, %d rows stored | %d | %.2f | %.0f | %.2f | | |\n", stored, rows, wall, float64(rows)/wall, after-before)
	return err
}
