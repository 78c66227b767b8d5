package scatter

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
)

func refusing(context.Context, *plan.Fragment, func(*column.Batch) error) (stats.Leaf, error) {
	return stats.Leaf{}, errors.New("connection refused")
}

// Failover is immediate, and later queries avoid the dead replica until it recovers.
func TestImmediateFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, "a", "b")
		for _, s := range []string{"s1", "s2", "s3", "s4", "s5"} {
			g.place(s, "a", "b")
		}
		const all = "s1 s2 s3 s4 s5"
		g.servers["a"].execute = refusing
		start := time.Now()
		ask := func(wantCalls int32) {
			t.Helper()
			got, st, err := g.run(t.Context(), leaf.Options{})
			if err != nil || got != all || len(st.Missing) > 0 {
				t.Fatalf("got %q, missing %v, %v", got, st.Missing, err)
			}
			if n := g.servers["a"].calls.Load(); n != wantCalls {
				t.Errorf("the dead replica received %d requests, want %d", n, wantCalls)
			}
		}
		g.servers["a"].setPing(func(context.Context) error { return errors.New("connection refused") })
		ask(1)
		ask(1)
		if d := time.Since(start); d > 0 {
			t.Errorf("took %v", d)
		}
		// Even much later, queries avoid the dead server. Only pings check whether it is back.
		time.Sleep(time.Minute)
		ask(1)
		g.servers["a"].execute = nil
		g.servers["a"].setPing(nil)
		time.Sleep(2 * time.Second)
		ask(2)
		ask(3)
	})
}

// A partial result omits only segments without a live replica.
func TestPartialAnswersUseOtherReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, "a", "b")
		g.place("s1", "a")
		g.place("s2", "a", "b")
		g.place("s3", "b", "a")
		g.servers["a"].execute = refusing
		got, st, err := g.run(t.Context(), leaf.Options{AllowPartial: true})
		if err != nil || got != "s2 s3" || strings.Join(st.Missing, " ") != "s1" {
			t.Errorf("got %q, missing %v, %v", got, st.Missing, err)
		}
	})
}

// If all replicas are down, they are retried until retryTimeout.
func TestAllReplicasDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, "a", "b")
		g.place("s1", "a", "b")
		g.servers["a"].execute, g.servers["b"].execute = refusing, refusing
		start := time.Now()
		if _, _, err := g.run(t.Context(), leaf.Options{}); sqlerr.Code(err) != sqlerr.ConnectionFailure {
			t.Errorf("error %v", err)
		}
		a, b := g.servers["a"].calls.Load(), g.servers["b"].calls.Load()
		if a < 5 || b < 5 || a+b > 40 || time.Since(start) > 2*retryTimeout {
			t.Errorf("%d and %d calls in %v", a, b, time.Since(start))
		}
		// A segment's only replica is queried even though it has just been failing.
		g.servers["a"].execute = nil
		g.place("s1", "a")
		if got, _, err := g.run(t.Context(), leaf.Options{}); err != nil || got != "s1" {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

// A busy replica can use up retryTimeout before it fails once. It must still be retried.
func TestSlowFailureIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, "a", "b")
		g.place("s1", "a", "b")
		var calls atomic.Int32
		g.servers["a"].execute = refusing
		g.servers["b"].execute = func(context.Context, *plan.Fragment, func(*column.Batch) error) (stats.Leaf, error) {
			if calls.Add(1) > 1 {
				return stats.Leaf{}, nil
			}
			time.Sleep(retryTimeout)
			return stats.Leaf{}, sqlerr.New(sqlerr.IOError, "still catching up")
		}
		if _, _, err := g.run(t.Context(), leaf.Options{}); err != nil {
			t.Error(err)
		}
	})
}

// An error from the consumer of the rows does not affect the server's health.
func TestReceiverErrorsArePassedOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, "a")
		g.place("s1", "a")
		gone := errors.New("client is gone")
		node := &plan.Leaf{Table: &schema.Table{ID: 1, Name: "t"}, Limit: -1}
		err := g.sc.NewRunner(leaf.Options{}).RunLeaf(&fn.Context{Context: t.Context()}, node, func(*column.Batch) error { return gone })
		if !errors.Is(err, gone) || sqlerr.Code(err) == sqlerr.ConnectionFailure {
			t.Errorf("error %v", err)
		}
		if g.sc.fleet.Health().Rank("a") != routing.Good {
			t.Error("the server was marked unhealthy")
		}
	})
}

// A server may hit the statement timeout just before the broker does. The error must still name the
// slow server.
func TestServerReachesTheDeadlineFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, "a", "slow")
		g.place("s1", "a")
		g.place("s2", "slow")
		g.servers["slow"].execute = func(_ context.Context, f *plan.Fragment, _ func(*column.Batch) error) (stats.Leaf, error) {
			time.Sleep(time.Duration(f.TimeoutMicros)*time.Microsecond - time.Millisecond)
			return stats.Leaf{}, sqlerr.New(sqlerr.QueryCanceled, "canceling statement due to statement timeout")
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, _, err := g.run(ctx, leaf.Options{})
		var se *sqlerr.Error
		if !errors.As(err, &se) || se.Code != sqlerr.QueryCanceled || !strings.Contains(se.Detail, "slow") {
			t.Errorf("error %v", err)
		}
	})
}

// A server rejects a fragment if its cluster state is older than the state that the query was
// planned with. The broker must then use another replica, or retry the server if it is the only
// one.
func TestFencedServersAreRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, "a", "b")
		g.place("s1", "a", "b")
		g.place("s2", "a")
		behind := 2
		g.servers["a"].execute = func(_ context.Context, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
			if f.Fence.Index != g.index.Load() {
				t.Errorf("planned with index %d, sent %d", g.index.Load(), f.Fence.Index)
			}
			if behind--; behind >= 0 {
				return stats.Leaf{}, decodeQueryError(&pb.QueryError{Sqlstate: sqlerr.IOError, Message: "behind", Fenced: true})
			}
			return answer(f, emit)
		}
		if got, _, err := g.run(t.Context(), leaf.Options{}); err != nil || got != "s1 s2" {
			t.Errorf("got %q, %v", got, err)
		}
		behind = 1000
		if _, _, err := g.run(t.Context(), leaf.Options{}); !errors.Is(err, plan.ErrFenced) {
			t.Errorf("error %v", err)
		}
	})
}

// A scan that has returned rows cannot be routed again. If its server fails just after a seal, it must
// wait until another replica serves the sealed segment together with its successor.
func TestFailoverWaitsForSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, "a", "b", "c")
		publish := func(name string, sequence uint64, status pb.SegmentStatus, serving ...string) {
			seg := &pb.Segment{TableId: 1, Name: name, Partition: 1, Sequence: sequence, Status: status, Rows: 1, Replicas: serving}
			g.feed.events <- &pb.WatchEvent{Index: g.index.Add(1), Changes: []*pb.Change{{Entity: &pb.Change_Segment{Segment: seg}}}}
		}
		g.place("other", "c")
		publish("s1", 0, pb.SegmentStatus_SEGMENT_CONSUMING, "a")
		synctest.Wait()
		g.servers["a"].execute = func(ctx context.Context, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
			publish("s1", 0, pb.SegmentStatus_SEGMENT_COMMITTED, "b")
			publish("s2", 1, pb.SegmentStatus_SEGMENT_CONSUMING, "a")
			time.Sleep(100 * time.Millisecond) // server c returns its rows
			time.AfterFunc(time.Second, func() { publish("s2", 1, pb.SegmentStatus_SEGMENT_CONSUMING, "b") })
			return refusing(ctx, f, emit)
		}
		if got, _, err := g.run(t.Context(), leaf.Options{}); err != nil || got != "other s1" {
			t.Errorf("got %q, %v", got, err)
		}
	})
}
