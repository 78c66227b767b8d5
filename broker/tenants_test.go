package broker

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// scriptedController is a fake controller that notifies the broker of a new table only after a
// short delay.
type scriptedController struct{ api.Controller }

func tableNamed(id uint32, name string) *pb.Table {
	return &pb.Table{Id: id, Name: name, Type: "REALTIME", ConfigJson: []byte(`{"tenants":{"broker":"x"}}`)}
}

func (scriptedController) Watch(ctx context.Context, _ *pb.WatchRequest, f func(*pb.WatchEvent) error) error {
	f(&pb.WatchEvent{Index: 5, ClusterId: "c", Snapshot: true, SnapshotEnd: true, Changes: []*pb.Change{
		{Hidden: true, Entity: &pb.Change_Table{Table: clusterstate.TableStub(tableNamed(1, "theirs"))}},
		{Entity: &pb.Change_Instance{Instance: &pb.Instance{
			Id:       "Broker_2",
			Role:     pb.Role_ROLE_BROKER,
			Tags:     []string{"x"},
			PgAddr:   "b2:5433",
			HttpAddr: "b2:8099",
		}}},
	}})
	time.Sleep(100 * time.Millisecond)
	f(&pb.WatchEvent{Index: 7, ClusterId: "c", Changes: []*pb.Change{{Entity: &pb.Change_Segment{Segment: &pb.Segment{TableId: 2, Name: "s"}}}}})
	time.Sleep(100 * time.Millisecond) // a large table arrives in several events
	f(&pb.WatchEvent{Index: 7, ClusterId: "c", Changes: []*pb.Change{{Entity: &pb.Change_Table{Table: tableNamed(2, "late")}}}})
	<-ctx.Done()
	return ctx.Err()
}

func (scriptedController) LatestIndex(context.Context) (uint64, error) { return 7, nil }

// flakyController fails its first call. Every call takes a millisecond.
type flakyController struct {
	api.Controller
	calls atomic.Int64
}

func (c *flakyController) LatestIndex(context.Context) (uint64, error) {
	time.Sleep(time.Millisecond)
	if c.calls.Add(1) == 1 {
		return 0, api.ErrUnavailable
	}
	return 7, nil
}

// A request can fail because of its caller's deadline, even before that caller's context has ended. The callers
// that have waited for it may have more time, so they share only a success.
func TestFailedIndexRequestIsNotShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, c := newLatestIndexFetcher(t.Context()), &flakyController{}
		l.lock <- struct{}{}
		indexes := make(chan uint64)
		for range 3 {
			go func() { indexes <- l.get(t.Context(), c) }()
		}
		time.Sleep(time.Millisecond)
		<-l.lock
		got := []uint64{<-indexes, <-indexes, <-indexes}
		if slices.Sort(got); !slices.Equal(got, []uint64{0, 7, 7}) || c.calls.Load() != 2 {
			t.Errorf("got indexes %v from %d requests, want [0 7 7] from 2", got, c.calls.Load())
		}
	})
}

// silentController never responds.
type silentController struct{ api.Controller }

func (silentController) LatestIndex(ctx context.Context) (uint64, error) {
	<-ctx.Done()
	return 0, ctx.Err()
}

// A caller's own deadline applies while another caller's request is in flight.
func TestLatestIndexHonorsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLatestIndexFetcher(t.Context())
		patient, cancel := context.WithCancel(t.Context())
		go l.get(patient, silentController{})
		synctest.Wait()
		ctx, stop := context.WithTimeout(t.Context(), catchUpTimeout)
		defer stop()
		start := time.Now()
		if index := l.get(ctx, silentController{}); index != 0 || time.Since(start) > catchUpTimeout {
			t.Errorf("index %d after %v", index, time.Since(start))
		}
		cancel()
		synctest.Wait()
	})
}

// slowController needs 10 ms for a response, and remembers the shortest time that a request has allowed it.
type slowController struct {
	api.Controller
	frozenUntil time.Time
	shortest    time.Duration
}

func (c *slowController) LatestIndex(ctx context.Context) (uint64, error) {
	deadline, _ := ctx.Deadline()
	c.shortest = min(c.shortest, time.Until(deadline))
	return 7, retry.Wait(ctx, max(time.Until(c.frozenUntil), 10*time.Millisecond))
}

// After one timeout, each of many queued reads is about to time out as well. With only that time, a request could
// neither succeed nor make the client fail over.
func TestSteadyReadsRecoverFromStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, c := newLatestIndexFetcher(t.Context()), &slowController{frozenUntil: time.Now().Add(time.Second), shortest: time.Hour}
		var reads sync.WaitGroup
		var failed atomic.Int64
		for i := range 2000 {
			time.Sleep(time.Millisecond)
			reads.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), catchUpTimeout)
				defer cancel()
				if l.get(ctx, c) == 0 && i >= 1000 {
					failed.Add(1)
				}
			})
		}
		reads.Wait()
		time.Sleep(catchUpTimeout)
		if l.lock <- struct{}{}; failed.Load() > 0 || c.shortest < 200*time.Millisecond {
			t.Errorf("%d reads failed after the stall; the shortest request had %v", failed.Load(), c.shortest)
		}
	})
}

// An unknown table name makes the broker catch up with the controller. If the table belongs to
// another tenant, the error lists that tenant's brokers.
func TestMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(Config{Instance: &pb.Instance{Id: "Broker_1"}, Controller: scriptedController{}, Logger: slog.New(slog.NewTextHandler(io.Discard, nil))})
		defer b.scatter.Close()
		ctx, cancel := context.WithCancel(t.Context())
		go b.view.Run(ctx, scriptedController{})
		synctest.Wait()
		src := &source{b: b}
		if err := src.Missing(ctx, "late"); err != nil || b.view.State().TableByName("late") == nil {
			t.Errorf("newly created table: %v", err)
		}
		var e *sqlerr.Error
		err := src.Missing(ctx, "Theirs_REALTIME")
		if !errors.As(err, &e) || !errors.Is(err, sqlerr.ErrTenant) || !strings.Contains(e.Message, `tenant "x"`) ||
			!strings.Contains(e.Hint, "Broker_2 (SQL at b2:5433") {
			t.Errorf("another tenant's table: %+v", e)
		}
		if err := src.Missing(ctx, "nobodys"); err != nil {
			t.Errorf("a table that does not exist: %v", err)
		}
		cancel()
		synctest.Wait()
	})
}
