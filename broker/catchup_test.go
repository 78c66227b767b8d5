package broker

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/stmt"
)

// laggingWatch is a controller of a cluster with one broker. Its watch delivers the latest change late.
type laggingWatch struct{ scriptedController }

func (laggingWatch) Watch(ctx context.Context, _ *pb.WatchRequest, f func(*pb.WatchEvent) error) error {
	f(&pb.WatchEvent{Index: 5, ClusterId: "c", Snapshot: true, SnapshotEnd: true})
	time.Sleep(catchUpTimeout / 2)
	f(&pb.WatchEvent{Index: 7, ClusterId: "c"})
	<-ctx.Done()
	return ctx.Err()
}

// A cluster's only broker need not catch up to see writes, because it commits them all itself. It
// must still catch up to see table definitions, which can also change through the controller's HTTP
// API.
func TestSingleBrokerCatchesUpWithDefinitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(Config{Instance: &pb.Instance{Id: "Broker_1"}, Controller: laggingWatch{}, Logger: slog.New(slog.DiscardHandler)})
		defer b.scatter.Close()
		go b.view.Run(t.Context(), laggingWatch{})
		synctest.Wait()
		f := func(mode stmt.CatchUpMode, want uint64) {
			t.Helper()
			if _, err := b.catchUp(t.Context(), mode); err != nil || b.view.State().Index != want {
				t.Errorf("mode %d: index %d, %v; want index %d", mode, b.view.State().Index, err, want)
			}
		}
		canceled, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if _, err := b.catchUp(canceled, stmt.CatchUpStrict); err == nil {
			t.Error("a canceled statement has waited for the change")
		}
		f(stmt.CatchUpWrites, 5)
		f(stmt.CatchUpDefinitions, 7)
	})
}
