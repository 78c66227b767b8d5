//go:build integration

package clustertest

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// checkReadYourWrites checks read-your-writes for a client that switches brokers with each
// statement.
func checkReadYourWrites(t *testing.T, c *Cluster) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	var conns []*pgx.Conn
	for _, b := range c.Role("broker") {
		conn, err := connect(ctx, b.Addresses["pg"])
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close(context.Background())
		// Make a broker fail the statement instead of returning stale data if the controllers are
		// slow to respond. retryUnavailable retries such failures.
		if _, err := conn.Exec(ctx, "SET read_consistency = linearizable"); err != nil {
			t.Fatal(err)
		}
		conns = append(conns, conn)
	}
	next := func(i int) *pgx.Conn { return conns[i%len(conns)] }
	exec := func(conn *pgx.Conn, sql string, args ...any) (tag pgconn.CommandTag) {
		t.Helper()
		err := retryUnavailable(ctx, func() (err error) { tag, err = conn.Exec(ctx, sql, args...); return err })
		if err != nil {
			t.Fatal(err)
		}
		return tag
	}
	exec(conns[0], "CREATE TABLE IF NOT EXISTS passed_on (n int)")
	for i := range 40 {
		exec(next(i), "INSERT INTO passed_on VALUES ($1)", i)
		tag := exec(next(i+1), "UPDATE passed_on SET n = -n - 1 WHERE n = $1", i)
		if tag.RowsAffected() != 1 {
			t.Fatalf("round %d: another broker changes %d rows of the one that was acknowledged", i, tag.RowsAffected())
		}
		n := 0
		err := retryUnavailable(ctx, func() error { return next(i+2).QueryRow(ctx, "SELECT count(*) FROM passed_on WHERE n < 0").Scan(&n) })
		if err != nil || n != i+1 {
			t.Fatalf("round %d: %d rows, %v", i, n, err)
		}
	}
}

// retryUnavailable retries a statement that had no effect because no controller responded, for
// example during an election on a busy machine.
func retryUnavailable(ctx context.Context, run func() error) error {
	for {
		err := run()
		var e *pgconn.PgError
		if !errors.As(err, &e) || e.Code != "57P03" || ctx.Err() != nil {
			return err
		}
		time.Sleep(50 * time.Millisecond)
	}
}
