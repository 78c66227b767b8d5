package server

import (
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// startBacklog commits 2 MB of rows to table t while its consumer has no memory for them. resume frees that
// memory and checks that the rows arrive, including those that the caller has added. Its callers do not run in
// parallel, because the decoding budget is global.
func startBacklog(t *testing.T) (conn *pgx.Conn, resume func(added int)) {
	const rows = 2000
	t.Cleanup(func() { time.Sleep(testutil.Timeout) }) // lets sleeping goroutines exit
	c := newController(t, 1)
	c.start()
	conn = connectBroker(t, &writeSteps{Controller: c.ctl, c: c})
	exec := func(statement string) {
		t.Helper()
		if _, err := conn.Exec(t.Context(), statement); err != nil {
			t.Fatal(err)
		}
	}
	pendingBuild := func(bytes int64) {
		c.srv.segments.Memory.Held.Add(bytes)
		c.srv.segments.Memory.Pending.Add(bytes)
	}
	exec("CREATE TABLE t (s text)")
	exec("INSERT INTO t VALUES ('starts the consumer')")
	time.Sleep(5100 * time.Millisecond) // the consumer is now in the middle of a fetch
	pendingBuild(1 << 50)
	limit := c.srv.segments.Memory.Limit.Swap(1) // the first row now exceeds the share that every owner may hold
	exec(fmt.Sprintf("INSERT INTO t SELECT repeat(md5(i::text), 32) FROM generate_series(2, %d) i", rows))
	time.Sleep(5 * time.Second)
	return conn, func(added int) {
		t.Helper()
		c.srv.segments.Memory.Limit.Store(limit)
		pendingBuild(-1 << 50)
		var got int
		if err := conn.QueryRow(t.Context(), "SELECT count(*) FROM t").Scan(&got); err != nil || got != rows+added {
			t.Fatalf("got %d rows, %v; want %d", got, err, rows+added)
		}
	}
}

// The consumer whose segment would free the memory may need the whole budget.
func TestWaitingConsumerHoldsNoDecodingMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, resume := startBacklog(t)
		lease := resource.Decoding().NewLease()
		if !lease.TryGrow(resource.Process().Decoding) {
			t.Error("a part of the decoding budget is in use")
		}
		lease.Release()
		resume(0)
	})
}

func TestLargeWritesWaitForBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn, resume := startBacklog(t)
		f := func(statement string, atLeast, below time.Duration, wantCode string) {
			t.Helper()
			start := time.Now()
			_, err := conn.Exec(t.Context(), statement)
			code, took := "", time.Since(start)
			if e, ok := errors.AsType[*pgconn.PgError](err); ok {
				code = e.Code
			}
			if code != wantCode || (err == nil) != (wantCode == "") || took < atLeast || took >= below {
				t.Errorf("%s: got %v after %v, want the code %q after %v to %v", statement, err, took, wantCode, atLeast, below)
			}
		}
		const s, large = time.Second, "INSERT INTO t SELECT repeat(md5(i::text), 32) FROM generate_series(1, 500) i"
		f("CREATE TABLE empty (s text)", 0, s, "")
		f(large, 0, s, "") // a single commit is not a backlog
		time.Sleep(s)
		f(large, 10*s, 11*s, "")
		f("BEGIN; "+large+"; TABLE empty; "+large+"; COMMIT", 10*s, 11*s, "") // once for both blocks
		f("SET statement_timeout = '2s'", 0, s, "")
		f(large, 2*s, 3*s, sqlerr.QueryCanceled)
		f("INSERT INTO t VALUES ('small')", 0, s, "")
		f(strings.Replace(large, "INTO t", "INTO empty", 1), 0, s, "")
		resume(2001)
		time.Sleep(s)
		f(large, 0, s, "")
	})
}

func TestSmallWriteIsVisibleDuringPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn, resume := startBacklog(t)
		for _, statement := range []string{
			"SET statement_timeout = '5s'", "CREATE TABLE u (n int)", "INSERT INTO u VALUES (1)", "TABLE u", "INSERT INTO u VALUES (2)", "TABLE u",
		} {
			if _, err := conn.Exec(t.Context(), statement); err != nil {
				t.Fatalf("%s: %v", statement, err)
			}
		}
		resume(0)
	})
}

func TestQueryWaitsForSealedBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn, resume := startBacklog(t)
		if _, err := conn.Exec(t.Context(), "SET statement_timeout = '20s'; ALTER TABLE t ADD c int"); err != nil {
			t.Fatal(err)
		}
		expectCode(t, conn, "SELECT max(s) FROM t", sqlerr.QueryCanceled)
		resume(0)
	})
}

// One commit adds far more rows than a server can hold, and seals them.
func TestSealedBacklogIsSplit(t *testing.T) {
	testutil.Slow(t)
	const rows = "SELECT i, repeat(md5(i::text), 320) FROM generate_series(%d * 100 + 1, %[1]d * 100 + 100) i"
	for name, c := range map[string]struct{ create, write, last, want string }{
		"deletes":  {"(id int, s text) WITH (replication = 2)", "INSERT INTO fed " + rows, "DELETE FROM fed WHERE id % 2 = 1;", "1000 1001000 10240000\n"},
		"temporal": {"(id int, s text, KEY (id)) WITH SYSTEM VERSIONING", "PUT INTO fed " + rows, "", "2000 2001000 20480000\n"},
		"inherited": {
			"(id int PRIMARY KEY, s text) WITH (replication = 2, no_dictionary = s, mode = partial_upsert, stream.writable = true, " + fedStream + ")",
			"INSERT INTO fed VALUES (%d, repeat('x', 10000))", "INSERT INTO fed (id) SELECT i % 20 FROM generate_series(1, 5000) i;", "20 190 200000\n",
		},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) {
				f := startFeedCluster(t, 1, func(s *Server) {
					if s.segments.Memory.Limit.Store(8 << 20); name != "deletes" { // DELETE reads the uncommitted rows
						s.env.Memory = resource.NewPool(32 << 20)
					}
				})
				f.exec("CREATE TABLE fed " + c.create)
				f.exec("BEGIN")
				for i := range 20 {
					f.exec(fmt.Sprintf(c.write, i) + "; SAVEPOINT ends_block")
				}
				f.exec(c.last + "ALTER TABLE fed ADD c int; COMMIT")
				if got, err := rowsText(f.conn, "SELECT count(*), sum(id)::int, sum(length(s))::int FROM fed"); err != nil || got != c.want {
					t.Fatalf("got %q, %v; want %q", got, err, c.want)
				}
				time.Sleep(time.Minute)
				parts := f.first.segments(pb.SegmentStatus_SEGMENT_DURABLE)
				if len(parts) < 3 {
					t.Fatalf("the rows are in %d durable segments", len(parts))
				}
				for i, next := range append(parts, f.first.segments(pb.SegmentStatus_SEGMENT_CONSUMING)...)[1:] {
					if !state.Contiguous(parts[i], next) || len(parts[i].Conflicts) > 0 {
						t.Errorf("%v is followed by %v", parts[i], next)
					}
				}
				for _, c := range f.servers {
					journals, _ := c.srv.env.FS.List(c.srv.env.JournalDir(parts[0].TableId, ""))
					if len(journals) > 1 {
						t.Errorf("%s has the journals %v, want at most that of the consuming segment", c.id, journals)
					}
				}
			})
		})
	}
}

// The pending builds of another owner hold nearly all memory. Only a seal of the paused owner's own segment helps.
func TestPausedOwnerDoesNotWaitForOtherOwners(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		f := startFeedCluster(t, 1, func(s *Server) { s.segments.Memory.Limit.Store(4 << 20) })
		f.exec("CREATE TABLE t (s text)")
		f.exec("INSERT INTO t SELECT repeat(md5(i::text), 32) FROM generate_series(1, 500) i")
		awaitResult(t, f.conn, "SELECT count(*) FROM t", "500\n")
		for _, c := range f.servers {
			c.srv.segments.Memory.Held.Add(1 << 30)
			c.srv.segments.Memory.Pending.Add(1 << 30)
		}
		f.exec("INSERT INTO t VALUES (repeat('late', 1000000))")
		awaitResult(t, f.conn, "SELECT count(*) FROM t", "501\n")
	})
}

// The arrays of all columns double in the same append, and the old ones stay until it is published.
func TestWideSegmentStaysWithinMemoryLimit(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		const limit, columns, numericBytes = 16 << 20, 300, 24
		f := startFeedCluster(t, 1, func(s *Server) { s.segments.Memory.Limit.Store(limit) })
		f.exec("CREATE TABLE t (n int" + numericColumns(columns) + ")")
		f.exec(strings.Repeat("INSERT INTO t (n) SELECT generate_series(1, 128); COMMIT;", 20))
		awaitResult(t, f.conn, "SELECT count(*) FROM t", "2560\n")
		time.Sleep(10 * time.Second)
		sealed := f.first.segments(pb.SegmentStatus_SEGMENT_DURABLE)
		if len(sealed) == 0 {
			t.Fatal("no segment was sealed")
		}
		for _, seg := range sealed {
			if capacity := 1 << bits.Len64(seg.Rows-1); (capacity+capacity/2)*columns*numericBytes > limit {
				t.Errorf("a segment has grown to %d rows", seg.Rows)
			}
		}
	})
}

// A short record has a value in every column, so a small fetch can be far larger than the limit.
func TestFetchOfWideTableIsAppendedInParts(t *testing.T) {
	testutil.Slow(t)
	testutil.VirtualTime(t, func(t *testing.T) {
		f := startFeedCluster(t, 1, func(s *Server) { s.segments.Memory.Limit.Store(16 << 20) })
		f.first.stream.RandomizeBatches(1 << 30)
		f.first.stream.Add(0, slices.Repeat([]string{`{"n":1}`}, 1000)...)
		f.exec("CREATE TABLE fed (n int" + numericColumns(1500) + ") WITH (" + fedStream + ")")
		awaitResult(t, f.conn, "SELECT count(*) FROM fed", "1000\n")
		time.Sleep(10 * time.Second)
		if n := len(f.first.segments(pb.SegmentStatus_SEGMENT_DURABLE)); n < 2 {
			t.Errorf("the rows are in %d segments", n)
		}
	})
}

// Any number of idle consumers can be in a fetch when the limit is reached, and one record can double each segment.
func TestFetchedRecordsWaitForMemory(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		f := startFeedCluster(t, 1, func(s *Server) { s.segments.Memory.Limit.Store(4 << 20) })
		f.exec("CREATE TABLE fed (s text) WITH (" + fedStream + ")")
		f.first.stream.Add(0, `{"s":"`+strings.Repeat("x", 100_000)+`"}`)
		awaitResult(t, f.conn, "SELECT count(*) FROM fed", "1\n")
		time.Sleep(5100 * time.Millisecond)
		for _, c := range f.servers {
			c.srv.segments.Memory.Held.Add(1 << 30)
		}
		f.first.stream.Add(0, `{"s":"late"}`)
		awaitResult(t, f.conn, "SELECT count(*) FROM fed", "2\n")
		time.Sleep(10 * time.Second)
		if sealed := f.first.segments(pb.SegmentStatus_SEGMENT_DURABLE); len(sealed) == 0 || sealed[0].Rows != 1 {
			t.Errorf("got the segments %v, want a seal before the second record", sealed)
		}
	})
}

// A server fills in the added columns for the whole block at once.
func TestOldBlockIsNotPaddedWithManyColumns(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		f := startFeedCluster(t, 1)
		f.exec("CREATE TABLE t (n int)")
		f.exec("BEGIN; INSERT INTO t SELECT generate_series(1, 40000)")
		alter := "ALTER TABLE t ADD m int" + strings.ReplaceAll(numericColumns(150), ",", ", ADD")
		if _, err := connectTo(t, f.first.ctl, f).Exec(t.Context(), alter); err != nil {
			t.Fatal(err)
		}
		expectCode(t, f.conn, "COMMIT", sqlerr.SerializationFailure)
	})
}

func expectCode(t *testing.T, conn *pgx.Conn, statement, code string) {
	t.Helper()
	_, err := conn.Exec(t.Context(), statement)
	if e, ok := errors.AsType[*pgconn.PgError](err); !ok || e.Code != code {
		t.Fatalf("%s: got %v, want SQLSTATE %s", statement, err, code)
	}
}

const fedStream = "stream = kafka, stream.brokers = 'none:1', stream.topic = 'fed', stream.start = smallest"

func numericColumns(n int) string {
	var list strings.Builder
	for i := range n {
		fmt.Fprintf(&list, ", c%d numeric", i)
	}
	return list.String()
}
