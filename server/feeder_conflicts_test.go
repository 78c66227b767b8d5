package server

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
)

// slowBucketQueries delays the results of a feeder's queries, so that SQL writes overtake them. It reports each query to observe.
func slowBucketQueries(observe func(*plan.Leaf)) func(*Server) {
	return func(s *Server) {
		execute := s.feeds.Execute
		s.feeds.Execute = func(ctx context.Context, id string, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
			observe(f.Leaf)
			defer time.Sleep(50 * time.Millisecond)
			return execute(ctx, id, f, emit)
		}
	}
}

// writeUntil repeats a statement until a query has the wanted result. $NOW stands for an increasing number.
// It returns the longest time that the statement took.
func (f *sharedFeed) writeUntil(statement, query, want string) (slowest time.Duration) {
	f.t.Helper()
	for start := time.Now(); ; time.Sleep(20 * time.Millisecond) {
		begun := time.Now()
		f.exec(strings.ReplaceAll(statement, "$NOW", fmt.Sprint(begun.UnixMicro())))
		slowest = max(slowest, time.Since(begun))
		got, err := rowsText(f.conn, query)
		if got == want {
			return slowest
		}
		if time.Since(start) > 30*time.Second {
			f.t.Fatalf("%s returns %q, %v during steady writes, want %q", query, got, err, want)
		}
	}
}

func TestCompositionDuringSteadyWrites(t *testing.T) {
	const members = 2 * clusterstate.MaxCommitKeys
	for name, c := range map[string]struct {
		key      string
		attempts int
	}{"other key": {"2, 7", 1}, "removed key": {"1, 7", 3}} {
		t.Run(name, func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) {
				const buckets = 3
				comparisons := make(chan bool, 1000)
				f := startFeedCluster(t, 1, slowBucketQueries(func(leaf *plan.Leaf) {
					if leaf.Temporal != nil {
						comparisons <- true
					}
				}))
				f.createVersioned("a (fund int, id int, KEY (fund, id))", "fed", fmt.Sprint("stream.commit_marker = day, buckets = ", buckets))
				f.exec(fmt.Sprintf("PUT INTO a SELECT 1, generate_series(1, %d)", members))
				f.send(0, `{"fund":1,"id":1}`)
				f.send(0, `{"day":"1","full":["fund"]}`)
				slowest := f.writeUntil("PUT INTO a VALUES ("+c.key+")", "SELECT count(*) FROM system.commits WHERE message = '1'", "1\n")
				if got := len(comparisons) / buckets; got != c.attempts || slowest > time.Second {
					t.Errorf("the composition took %d attempts, want %d; a write took %v", got, c.attempts, slowest)
				}
				if got := f.atEachCommit("SELECT id FROM a $AT WHERE fund = 1"); len(got) != 1 || got[0] != "1\n" {
					t.Errorf("the members after the composition are %.100q", got)
				}
			})
		})
	}
}

// Each event restores a value that SQL keeps changing, and must not bring back an earlier one.
func TestOmittedValuesDuringSteadyWrites(t *testing.T) {
	testutil.Slow(t)
	for _, keys := range []int{1, clusterstate.MaxCommitKeys + 1} {
		t.Run(fmt.Sprint(keys), func(t *testing.T) {
			testutil.VirtualTime(t, func(t *testing.T) {
				f := newDocumentFeed(t, "WITH SYSTEM VERSIONING WITH (stream.commit_rows = 100000", slowBucketQueries(func(*plan.Leaf) {}))
				f.exec(fmt.Sprintf("PUT INTO fed SELECT generate_series(1, %d), 0, '0'", keys))
				for range 2 {
					for id := range keys {
						f.emit("u", id+1, omittedValue)
					}
					f.transaction++
					f.writeUntil("PUT INTO fed VALUES (1, 0, $NOW)", "SELECT max(n) FROM fed FOR SYSTEM_TIME ALL", fmt.Sprintln(f.events))
				}
				awaitResult(t, f.conn, `SELECT count(*) FROM (SELECT body::bigint - lag(body::bigint) OVER (ORDER BY _commit) AS step
				FROM fed FOR SYSTEM_TIME ALL WHERE id = 1) steps WHERE step < 0`, "0\n")
			})
		})
	}
}

// A feeder that is stuck with the lock does not keep SQL writers waiting, and its commit is still validated.
func TestStuckFeederAdmitsWriters(t *testing.T) {
	testutil.Slow(t)
	testutil.VirtualTime(t, func(t *testing.T) {
		attempts := 0
		f := startFeedCluster(t, 1, slowBucketQueries(func(leaf *plan.Leaf) {
			if leaf.Temporal == nil {
				return
			}
			if attempts++; attempts >= 3 {
				time.Sleep(12 * time.Second)
			}
		}))
		f.createVersioned("a (id int PRIMARY KEY)", "fed", "stream.commit_marker = day")
		f.send(0, `{"id":1}`)
		f.send(0, `{"day":"1","full":true}`)
		slowest := f.writeUntil("PUT INTO a VALUES (7)", "SELECT count(*) FROM system.commits WHERE message = '1'", "1\n")
		if attempts != 4 || slowest > 13*time.Second {
			t.Errorf("the composition took %d attempts, want 4; a write took %v", attempts, slowest)
		}
	})
}

// The attempt that ends a series of conflicts may find nothing to remove. The lock must not outlast the contention then either.
func TestContentionEndsWithoutRemovals(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		comparing, resume := make(chan bool), make(chan bool)
		f := startFeedCluster(t, 1, func(s *Server) {
			execute := s.feeds.Execute
			s.feeds.Execute = func(ctx context.Context, id string, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
				if f.Leaf.Temporal != nil {
					comparing <- true
					<-resume
				}
				return execute(ctx, id, f, emit)
			}
		})
		// duringComparison returns how long a statement takes while the feeder spends five seconds on its query.
		duringComparison := func(statement string) time.Duration {
			<-comparing
			time.AfterFunc(5*time.Second, func() { resume <- true })
			start := time.Now()
			f.exec(statement)
			return time.Since(start)
		}
		f.createVersioned("a (id int PRIMARY KEY)", "fed", "stream.commit_marker = day")
		f.exec("PUT INTO a VALUES (7), (8)")
		f.send(0, `{"id":1}`)
		f.send(0, `{"day":"1","full":true}`)
		duringComparison("DELETE FROM a WHERE id = 7")
		duringComparison("DELETE FROM a WHERE id = 8")
		if took := duringComparison("PUT INTO a VALUES (1)"); took < time.Second {
			t.Errorf("a write after two conflicts took only %v", took)
		}
		time.Sleep(2 * time.Minute)
		f.send(0, `{"id":1}`)
		f.send(0, `{"day":"2","full":true}`)
		if took := duringComparison("PUT INTO a VALUES (1)"); took > time.Second {
			t.Errorf("a write waited for %v, two minutes after the last conflict", took)
		}
		awaitResult(t, f.conn, "SELECT count(*) FROM system.commits WHERE message = '2'", "1\n")
	})
}
