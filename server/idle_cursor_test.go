package server

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/broker/scatter"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/testutil/memnet"
)

// The fragment of an idle cursor waits for the broker to take its next batch, where cancellation does not reach it.
func TestIdleCursorYieldsServerMemory(t *testing.T) {
	for _, remote := range []bool{false, true} {
		t.Run(fmt.Sprint("remote=", remote), func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) { testIdleCursorYieldsServerMemory(t, remote) })
		})
	}
}

func testIdleCursorYieldsServerMemory(t *testing.T, remote bool) {
	c := newController(t, 1)
	c.memory = resource.NewPool(256 << 20)
	c.start()
	conn := openCursor(t, c, remote, "0", "SELECT repeat(i::text, 100) FROM t")
	time.Sleep(time.Second)
	held := c.memory.Used()
	if held == 0 {
		t.Fatal("the cursor holds no memory")
	}
	// Fill the pool with statements that each hold less than the cursor, and have no user who could overdraw it.
	for range c.memory.Size() / (held / 4) {
		other := c.memory.Open(context.Background(), 0, func(error) {})
		defer other.Close()
		if err := other.Reserve(held / 4); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := conn.Exec(t.Context(), "FETCH ALL c"); err == nil {
		t.Error("the cursor has not lost its memory")
	}
}

// openCursor creates the table t, and fetches one row from the cursor c under a statement_timeout.
func openCursor(t *testing.T, c *cluster, remote bool, timeout, query string) *pgx.Conn {
	dialer := scatter.NewDialer(testSecret, api.WithDialer(memnet.Dial))
	t.Cleanup(func() { dialer.Close() })
	var servers scatter.Servers = dialer
	if !remote {
		servers = scatter.Local{ID: c.srv.ID(), S: c.srv, Others: dialer}
	}
	conn := connectTo(t, c.ctl, servers)
	for _, sql := range []string{
		"CREATE TABLE t AS SELECT i FROM generate_series(1, 100000) i", "SET statement_timeout = '" + timeout + "'",
		"BEGIN", "DECLARE c CURSOR FOR " + query, "FETCH c",
	} {
		if _, err := conn.Exec(t.Context(), sql); err != nil {
			t.Fatal(err)
		}
	}
	return conn
}

func TestIdleCursorOutlivesTimeout(t *testing.T) {
	for _, remote := range []bool{false, true} {
		t.Run(fmt.Sprint("remote=", remote), func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) {
				c := newController(t, 1)
				c.start()
				conn := openCursor(t, c, remote, "1s", "SELECT repeat(i::text, 100) FROM t")
				for _, rows := range []int64{20000, 20000, 59999} {
					time.Sleep(20 * time.Second)
					if c.srv.fragments.Running() == 0 && rows == 20000 {
						t.Fatal("the scan has ended")
					}
					if tag, err := conn.Exec(t.Context(), fmt.Sprintf("FETCH %d c", rows)); err != nil || tag.RowsAffected() != rows {
						t.Fatal(tag, err)
					}
				}
			})
		})
	}
}

// This test uses real time, because virtual time stands still while a goroutine computes.
func TestTimeoutLimitsReadAhead(t *testing.T) {
	testutil.Slow(t)
	const timeout = 2 * time.Second
	const slow = "md5(repeat(i::text, 200000)) = ''" // takes minutes for the table, and yields no row
	const onServer = "SELECT repeat(i::text, 100) FROM t WHERE CASE WHEN i <= 70000 THEN i <= 12000 ELSE " + slow + " END"
	for _, tc := range []struct {
		name, query string
		remote      bool
	}{
		{"local server", onServer, false},
		{"remote server", onServer, true},
		{"broker", "SELECT count(*) FROM t UNION ALL SELECT count(*) FROM (SELECT i FROM t LIMIT 90000) s WHERE " + slow, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newController(t, 1)
			c.start()
			conn := openCursor(t, c, tc.remote, timeout.String(), tc.query)
			time.Sleep(timeout + 3*time.Second)
			testutil.Eventually(t, func() error {
				if c.srv.fragments.Running() > 0 {
					return errors.New("the scan is still running")
				}
				return nil
			})
			_, err := conn.Exec(t.Context(), "FETCH ALL c")
			if e, ok := errors.AsType[*pgconn.PgError](err); !ok || e.Code != "57014" || !strings.Contains(e.Detail, "reading ahead") {
				t.Errorf("got %v, want a timeout of the read-ahead", err)
			}
		})
	}
}
