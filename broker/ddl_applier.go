package broker

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
)

// controllerTimeout limits how long a statement retries a call to the controllers. Commits have a
// similar limit. Without it, a statement would wait for a lost quorum until statement_timeout.
const controllerTimeout = 30 * time.Second

// callController calls the controllers on behalf of a statement, for at most controllerTimeout.
func callController[Req, Res any](ctx context.Context, call func(context.Context, Req) (Res, error), req Req) (Res, error) {
	defer plan.HoldInterrupts()() // a controller in the same process runs on this goroutine
	ctx, cancel := context.WithTimeout(ctx, controllerTimeout)
	defer cancel()
	return call(ctx, req)
}

// ddlApplier sends the DDL of sessions to the controllers.
type ddlApplier struct {
	src      *source
	shared   *catalog.Catalog    // the catalog over src
	catalogs atomic.Uint64       // counter that gives each sessionSource a unique ID
	slots    resource.KeyedSlots // by user
}

// concurrentDDL is the number of DDL requests that one user may have in flight. Hundreds of them would delay
// the commits of other users, which share the connection and the controller's cores.
const concurrentDDL = 8

func newDDLApplier(src *source, shared *catalog.Catalog) *ddlApplier {
	return &ddlApplier{src: src, shared: shared, slots: resource.KeyedSlots{PerKey: concurrentDDL}}
}

var _ txn.DDLApplier = (*ddlApplier)(nil)

// ApplyDDL implements txn.DDLApplier.
func (d *ddlApplier) ApplyDDL(ctx context.Context, r *pb.ApplyDDLRequest) (*pb.ApplyDDLResponse, error) {
	res, err := d.apply(ctx, r)
	if sqlerr.Code(err) == sqlerr.TransactionUnknown && len(r.Commands) == 1 {
		if t := r.Commands[0].GetCreateTable().GetTable(); t.GetPending() != nil {
			d.dropPending(t.Name, r)
			if ctx.Err() != nil {
				return nil, sqlerr.Canceled(ctx) // the client will never see the table
			}
		}
	}
	return res, err
}

func (d *ddlApplier) apply(ctx context.Context, r *pb.ApplyDDLRequest) (*pb.ApplyDDLResponse, error) {
	r.ProtocolVersion = api.ProtocolVersion
	before := d.src.b.view.State()
	res, err := d.send(ctx, r)
	if err != nil {
		return nil, err
	}
	if res.Index > 0 {
		_, err = d.src.b.view.WaitFor(ctx, func(st *clusterview.State) bool { return st.Index >= res.Index && !st.HasPartialTables() })
		if err != nil {
			return res, unconfirmedDDLError(err)
		}
		d.src.b.view.WaitForNewSchemas(ctx, before)
	}
	return res, nil
}

// send waits for one of the user's slots and calls the controllers. A request without commands only checks
// a transaction's writes for conflicts, and needs no slot.
func (d *ddlApplier) send(ctx context.Context, r *pb.ApplyDDLRequest) (*pb.ApplyDDLResponse, error) {
	if len(r.Commands)+len(r.Before) > 0 {
		waiting, cancel := context.WithTimeoutCause(ctx, controllerTimeout,
			sqlerr.QuotaExceeded("timed out waiting for the controllers to finish this user's other changes"))
		defer cancel()
		release, err := d.slots.Acquire(waiting, r.User, 1)
		if err != nil {
			return nil, err
		}
		defer release()
	}
	res, err := callController(ctx, d.src.b.cfg.Controller.ApplyDDL, r)
	// Only a rejection is a definite failure. After a timeout or a cancellation, the command may be in the log.
	if rejected := errors.As(err, new(*api.Error)) && !errors.Is(err, api.ErrUnavailable); err != nil && !rejected && !r.Check {
		err = unconfirmedDDLError(err)
	}
	return res, err
}

func unconfirmedDDLError(err error) error {
	return sqlerr.New(sqlerr.TransactionUnknown, "could not confirm that the change was applied: %w", err).
		WithHint("Check whether the change was applied before you retry.")
}

// AllocateSequence implements txn.DDLApplier.
func (d *ddlApplier) AllocateSequence(ctx context.Context, sequence uint32, count uint64) (*pb.SQLObject, error) {
	cmd := &pb.Command{Key: uuid.NewString(), Body: &pb.Command_AllocateSequence{AllocateSequence: &pb.AllocateSequence{ObjectId: sequence, Count: count}}}
	res, err := callController(ctx, d.src.b.cfg.Controller.Propose, cmd)
	if err != nil {
		return nil, err
	}
	o := &pb.SQLObject{}
	return o, proto.Unmarshal(res.Result, o)
}

// Abandon implements txn.DDLApplier.
func (d *ddlApplier) Abandon(table string) { d.dropPending(table, nil) }

// dropRetryDelay is the wait between attempts to drop an uncommitted table.
const dropRetryDelay = 10 * time.Second

// dropPending drops an uncommitted table in the background. unconfirmed is the request that creates the table if
// its outcome is unknown, and otherwise nil.
func (d *ddlApplier) dropPending(table string, unconfirmed *pb.ApplyDDLRequest) {
	b := d.src.b
	// The leader drops only the tables of dead brokers, so the requests must outlast an outage of the controllers.
	send := func(r *pb.ApplyDDLRequest) error {
		for {
			if _, err := b.cfg.Controller.ApplyDDL(b.ctx, r); !errors.Is(err, api.ErrUnavailable) || !retry.Sleep(b.ctx, dropRetryDelay) {
				return err
			}
		}
	}
	safego.BestEffort(&b.wg, func() {
		if unconfirmed != nil {
			// The drop could overtake the request. Whatever a retry returns, the first attempt has no effect after it.
			_ = send(unconfirmed)
		}
		err := send(&pb.ApplyDDLRequest{ProtocolVersion: api.ProtocolVersion, Commands: ddl.DropTable(table)})
		if err != nil && !errors.Is(err, api.ErrNotFound) && b.ctx.Err() == nil {
			b.cfg.Logger.Warn("could not drop table created by a rolled-back transaction", "table", table, "err", err)
		}
	})
}

// Broker implements txn.DDLApplier.
func (d *ddlApplier) Broker() string { return d.src.b.cfg.Instance.Id }

// With implements txn.DDLApplier.
func (d *ddlApplier) With(changes clusterview.Overlay, temps []*plan.Virtual) catalog.Reader {
	return d.shared.Derive(&sessionSource{source: d.src, changes: changes, temps: temps, id: d.catalogs.Add(1)})
}

// sessionSource is the cluster as one session sees it, including its uncommitted DDL and its
// temporary tables.
type sessionSource struct {
	*source
	changes clusterview.Overlay
	temps   []*plan.Virtual
	id      uint64
}

// Version implements catalog.Source. It embeds s.id to differ from the versions of the shared catalog and of
// other sessions, which lack this session's changes.
func (s *sessionSource) Version() uint64 {
	const bits = 36
	return 1<<63 | s.id<<bits | s.source.Version()&(1<<bits-1)
}

// Tables implements catalog.Source.
func (s *sessionSource) Tables() []*schema.Table { return overlaidTables(s.b.view.State(), s.changes) }

// overlaidTables lists the tables of committed with changes applied. It omits a table to which another session has
// given a name that changes also assign, because the catalog would join the two into one relation with the privileges
// of one and the rows of the other. Txn.RecheckDDL cannot prevent that: the name may be free again when it asks.
func overlaidTables(committed *clusterview.State, changes clusterview.Overlay) []*schema.Table {
	hadName := func(t *schema.Table) bool {
		old := committed.Tables[t.ID]
		return old != nil && old.Name == t.Name
	}
	tables, assigned := tablesOf(changes.Apply(committed)), map[string]bool{}
	for _, t := range tables {
		if !hadName(t) {
			assigned[t.Name] = true
		}
	}
	return slices.DeleteFunc(tables, func(t *schema.Table) bool { return assigned[t.Name] && hadName(t) })
}

// Objects implements catalog.Source.
func (s *sessionSource) Objects() ([]*pb.SQLObject, []*plan.Virtual) {
	return objectsOf(s.changes.Apply(s.b.view.State())), s.temps
}

// Tags implements catalog.Source.
func (s *sessionSource) Tags() clusterview.Tags { return s.changes.Apply(s.b.view.State()).Tags }

// Users implements catalog.Source.
func (s *sessionSource) Users() []*pb.User {
	return slices.Collect(maps.Values(s.changes.Apply(s.b.view.State()).Users))
}

// DroppedTables implements catalog.Source.
func (s *source) DroppedTables(ctx context.Context, names []string) ([]*pb.DroppedTableInfo, error) {
	res, err := callController(ctx, s.b.cfg.Controller.ListDroppedTables, &pb.DroppedTablesRequest{ProtocolVersion: api.ProtocolVersion, Names: names})
	if err != nil {
		return nil, sqlerr.New(sqlerr.CannotConnectNow, "could not fetch the dropped tables from the controllers: %w", err)
	}
	return res.Tables, nil
}

// dropAbandonedTables drops uncommitted tables that this broker's transactions created before it
// restarted. Those transactions can no longer commit or roll back.
func (b *Broker) dropAbandonedTables() {
	st, err := b.view.WaitFor(b.ctx, func(st *clusterview.State) bool { return st.Synced })
	if err != nil {
		return
	}
	var cmds []*pb.Command
	for _, t := range st.Tables {
		if p := t.Pending(); p != nil && p.Broker == b.cfg.Instance.Id && p.TimeMicros < b.started.UnixMicro() {
			cmds = append(cmds, ddl.DropTable(t.Name)...)
		}
	}
	for _, cmd := range cmds {
		cmd.MissingOk = true // the leader drops such tables too if this broker was down for long
	}
	for len(cmds) > 0 {
		_, err := b.cfg.Controller.ApplyDDL(b.ctx, &pb.ApplyDDLRequest{ProtocolVersion: api.ProtocolVersion, Commands: cmds})
		if err == nil || b.ctx.Err() != nil {
			return
		}
		b.cfg.Logger.Warn("could not drop tables created by abandoned transactions", "err", err)
		retry.Sleep(b.ctx, dropRetryDelay)
	}
}
