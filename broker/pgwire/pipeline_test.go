package pgwire

import (
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/alluviumdb/alluvium/broker/internal/testengine"
	"github.com/alluviumdb/alluvium/broker/session"
)

// The end of an implicit transaction can change temporary objects after its last statement has closed.
func TestPipelineAfterTemporaryDDLInsertsRowsOnce(t *testing.T) {
	for name, script := range map[string]string{
		"commit":   "CREATE TEMP TABLE x (n int) ON COMMIT DROP; SELECT 1",
		"rollback": "CREATE TEMP TABLE x (n int); SELECT 1 / 0",
	} {
		t.Run(name, func(t *testing.T) {
			ctx := t.Context()
			conn := mustDial(t, serve(t, newServer(t, func(c *Config) { c.Engine = testengine.NewWritable(t, session.Config{}) })))
			if _, err := conn.Exec(ctx, "CREATE TABLE t (s text); PREPARE put AS INSERT INTO t VALUES ($1)"); err != nil {
				t.Fatal(err)
			}
			if _, err := conn.Exec(ctx, script); (err != nil) != (name == "rollback") {
				t.Fatal(err)
			}
			var batch pgconn.Batch
			for range 5 {
				batch.ExecPrepared("put", [][]byte{[]byte("a")}, nil, nil)
			}
			if err := conn.PgConn().ExecBatch(ctx, &batch).Close(); err != nil {
				t.Fatal(err)
			}
			var rows int
			if err := conn.QueryRow(ctx, "SELECT count(*) FROM t").Scan(&rows); err != nil || rows != 5 {
				t.Errorf("the table has %d rows, want 5: %v", rows, err)
			}
		})
	}
}
