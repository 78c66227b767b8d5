package pgwire

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/alluviumdb/alluvium/internal/testutil"
)

// BenchmarkSimpleSelect runs a prepared statement over a small table. The metric cpu-µs/op covers
// the whole process, including the client, which accounts for about half of it.
func BenchmarkSimpleSelect(b *testing.B) {
	f := func(name, sql string, args ...any) {
		b.Run(name, func(b *testing.B) {
			conn := mustDial(b, serve(b, newServer(b, nil)))
			ctx := context.Background()
			run := func() {
				var n int64
				if err := conn.QueryRow(ctx, sql, args...).Scan(&n); err != nil {
					b.Fatal(err)
				}
			}
			run() // the first run prepares the statement
			b.ReportAllocs()
			before := testutil.CPUTime()
			for b.Loop() {
				run()
			}
			b.ReportMetric(float64((testutil.CPUTime()-before).Microseconds())/float64(b.N), "cpu-µs/op")
		})
	}
	f("constant", "SELECT 1::int8")
	f("row", "SELECT id FROM events WHERE product = $1", "shoes")
	f("count", "SELECT count(*) FROM events WHERE id < $1", int64(3))
	f("simple protocol", "SELECT id FROM events WHERE product = $1", pgx.QueryExecModeSimpleProtocol, "shoes")
}
