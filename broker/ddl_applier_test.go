package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// noQuorum simulates controllers without a quorum: every call blocks until its context ends, as
// api.Client does while it retries.
type noQuorum struct{ api.Controller }

func (noQuorum) ApplyDDL(ctx context.Context, _ *pb.ApplyDDLRequest) (*pb.ApplyDDLResponse, error) {
	<-ctx.Done()
	return nil, api.ErrUnavailable
}

func (noQuorum) Propose(ctx context.Context, _ *pb.Command) (*pb.ApplyResponse, error) {
	<-ctx.Done()
	return nil, api.ErrUnavailable
}

func TestDefinerDoesNotWaitForStatementTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		d := &ddlApplier{src: &source{b: &Broker{cfg: Config{Controller: noQuorum{}}, view: clusterview.New("broker", slog.Default())}}}
		if _, err := d.ApplyDDL(ctx, &pb.ApplyDDLRequest{}); !errors.Is(err, api.ErrUnavailable) || ctx.Err() != nil {
			t.Errorf("Define returned %v; the statement's context has the error %v", err, ctx.Err())
		}
		if _, err := d.AllocateSequence(ctx, 1, 1); !errors.Is(err, api.ErrUnavailable) || ctx.Err() != nil {
			t.Errorf("AllocateSequence returned %v; the statement's context has the error %v", err, ctx.Err())
		}
	})
}

func TestUnansweredDDLHasUnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &ddlApplier{src: &source{b: &Broker{cfg: Config{Controller: noQuorum{}}, view: clusterview.New("broker", slog.Default())}}}
		for check, want := range map[bool]string{false: sqlerr.TransactionUnknown, true: sqlerr.CannotConnectNow} {
			_, err := d.ApplyDDL(t.Context(), &pb.ApplyDDLRequest{Check: check})
			if got := sqlerr.Code(txn.DDLError(err, sqlerr.DuplicateTable)); got != want {
				t.Errorf("Check = %v: got SQLSTATE %s, want %s", check, got, want)
			}
		}
	})
}

// slowLog is a controller whose log applies a request after a second, even if the caller has left. It
// rejects a drop at once if the table does not exist yet.
type slowLog struct {
	api.Controller
	mu     sync.Mutex
	keys   map[string]bool
	tables int
}

func (l *slowLog) ApplyDDL(ctx context.Context, r *pb.ApplyDDLRequest) (*pb.ApplyDDLResponse, error) {
	if r.Commands[0].GetCreateTable() == nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.tables == 0 {
			return nil, api.ErrNotFound
		}
		l.tables--
		return &pb.ApplyDDLResponse{}, nil
	}
	applied := make(chan struct{})
	time.AfterFunc(time.Second, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if !l.keys[r.Key] {
			l.keys[r.Key] = true
			l.tables++
		}
		close(applied)
	})
	select {
	case <-applied:
		return &pb.ApplyDDLResponse{}, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func TestCanceledPendingTableIsDropped(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		log := &slowLog{keys: map[string]bool{}}
		d := newDDLApplier(&source{b: &Broker{ctx: t.Context(), cfg: Config{Controller: log}, view: clusterview.New("broker", slog.Default())}}, nil)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		create := ddl.CreateTableCommand(&pb.Table{Name: "t~1", Pending: &pb.PendingTable{}})
		_, err := d.ApplyDDL(ctx, &pb.ApplyDDLRequest{Key: "key", Commands: []*pb.Command{create}})
		if sqlerr.Code(err) != sqlerr.QueryCanceled {
			t.Errorf("got %v, want SQLSTATE 57014", err)
		}
		time.Sleep(time.Minute)
		log.mu.Lock()
		defer log.mu.Unlock()
		if log.tables != 0 {
			t.Error("the hidden table remains")
		}
	})
}

// outage is a controller that is unavailable until a given time.
type outage struct {
	api.Controller
	until time.Time
}

func (o outage) ApplyDDL(ctx context.Context, r *pb.ApplyDDLRequest) (*pb.ApplyDDLResponse, error) {
	if time.Now().Before(o.until) {
		return nil, api.ErrUnavailable
	}
	return o.Controller.ApplyDDL(ctx, r)
}

// Nobody else drops the table while its broker keeps running.
func TestPendingTableIsDroppedAfterOutage(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		log := &slowLog{tables: 1}
		b := &Broker{ctx: t.Context(), cfg: Config{Controller: outage{log, time.Now().Add(time.Hour)}, Logger: slog.New(slog.DiscardHandler)}}
		newDDLApplier(&source{b: b}, nil).Abandon("t~1")
		if b.wg.Wait(); log.tables != 0 {
			t.Error("the hidden table remains")
		}
	})
}

// abandonedTables is a controller whose watch lists two uncommitted tables of Broker_1. The leader has since dropped one.
type abandonedTables struct {
	api.Controller
	dropped []string
}

func (*abandonedTables) Watch(ctx context.Context, _ *pb.WatchRequest, f func(*pb.WatchEvent) error) error {
	changes := []*pb.Change{tableChange(1, "gone~1"), tableChange(2, "left~2")}
	for _, c := range changes {
		c.GetTable().Pending = &pb.PendingTable{Broker: "Broker_1"}
	}
	f(&pb.WatchEvent{Index: 5, ClusterId: "c", Snapshot: true, SnapshotEnd: true, Changes: changes})
	<-ctx.Done()
	return ctx.Err()
}

func (c *abandonedTables) ApplyDDL(_ context.Context, r *pb.ApplyDDLRequest) (*pb.ApplyDDLResponse, error) {
	var names []string
	for _, cmd := range r.Commands {
		if name := cmd.GetDeleteTable().GetName(); name == "gone~1" && !cmd.MissingOk {
			return nil, api.ErrNotFound
		} else if name == "left~2" {
			names = append(names, name)
		}
	}
	c.dropped = append(c.dropped, names...)
	return &pb.ApplyDDLResponse{}, nil
}

func TestAbandonedTableIsDroppedAlthoughAnotherIsGone(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		c, log := &abandonedTables{}, slog.New(slog.DiscardHandler)
		b := &Broker{
			ctx: ctx, started: time.Now(), view: clusterview.New("Broker_1", log),
			cfg: Config{Instance: &pb.Instance{Id: "Broker_1"}, Controller: c, Logger: log},
		}
		go b.view.Run(ctx, c)
		if b.dropAbandonedTables(); !slices.Equal(c.dropped, []string{"left~2"}) {
			t.Errorf("dropped %q, want the remaining table", c.dropped)
		}
	})
}

// Only a request that has reached the controllers has an unknown outcome.
func TestDDLRequestsOfOneUserTakeTurns(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		d := newDDLApplier(&source{b: &Broker{cfg: Config{Controller: noQuorum{}}, view: clusterview.New("broker", slog.Default())}}, nil)
		sent := func(user string, commands int, timeout time.Duration) bool {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			_, err := d.ApplyDDL(ctx, &pb.ApplyDDLRequest{User: user, Commands: make([]*pb.Command, commands)})
			return sqlerr.Code(err) == sqlerr.TransactionUnknown
		}
		var wg sync.WaitGroup
		for range concurrentDDL {
			wg.Go(func() { sent("busy", 1, time.Minute) })
		}
		time.Sleep(time.Second)
		if sent("busy", 1, time.Second) {
			t.Error("a request beyond the limit was sent")
		}
		recheck, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := d.ApplyDDL(recheck, &pb.ApplyDDLRequest{User: "busy", Check: true, Before: make([]*pb.Command, 1)}); errors.Is(err, api.ErrUnavailable) {
			t.Error("a validation of earlier commands beyond the limit was sent")
		}
		if !sent("other", 1, time.Second) || !sent("busy", 0, time.Second) {
			t.Error("another user's request or a conflict check had to wait")
		}
		if wg.Wait(); !sent("busy", 1, time.Second) {
			t.Error("the slots were not released")
		}
	})
}

func TestWaitForDDLSlotCanBeRetried(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		d := newDDLApplier(&source{}, nil)
		release, _ := d.slots.Acquire(t.Context(), "busy", concurrentDDL)
		defer release()
		_, err := d.send(t.Context(), &pb.ApplyDDLRequest{User: "busy", Commands: make([]*pb.Command, 1)})
		if sqlerr.Code(err) != sqlerr.ConfigLimitExceeded || !errors.Is(err, sqlerr.ErrQuota) {
			t.Errorf("got %v, want an exceeded quota", err)
		}
	})
}

func tableChange(id uint32, name string) *pb.Change {
	return &pb.Change{Entity: &pb.Change_Table{Table: &pb.Table{
		Id: id, Name: name, Type: "OFFLINE", Version: 1, SchemaVersion: 1,
		ConfigJson: fmt.Appendf(nil, `{"tableName":%q,"tableType":"OFFLINE"}`, name),
		Schema:     clusterstate.MustParseSchema(`{"schemaName":"t","dimensionFieldSpecs":[{"name":"a","dataType":"INT"}]}`),
	}}}
}

func TestUncommittedTableHidesTableThatTookItsName(t *testing.T) {
	committed := (&clusterview.State{Tables: map[uint32]*clusterview.Table{}}).With([]*pb.Change{tableChange(1, "own"), tableChange(2, "other")})
	for name, c := range map[string]struct {
		changes []*pb.Change
		want    []uint32
	}{
		"renamed": {[]*pb.Change{tableChange(1, "other")}, []uint32{1}},
		"created": {[]*pb.Change{tableChange(3, "other")}, []uint32{1, 3}},
		"swapped": {[]*pb.Change{tableChange(1, "other"), tableChange(2, "own")}, []uint32{1, 2}},
		"altered": {[]*pb.Change{tableChange(1, "own")}, []uint32{1, 2}},
	} {
		var got []uint32
		for _, tab := range overlaidTables(committed, clusterview.NewOverlay(c.changes, clusterview.Overlay{})) {
			got = append(got, tab.ID)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got tables %v, want %v", name, got, c.want)
		}
	}
}
