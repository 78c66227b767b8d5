package tables

import (
	"cmp"
	"context"
	"errors"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/authz"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// ddlChecker validates DDL commands in sequence, applying each to a private copy of the state.
type ddlChecker struct {
	mgr     *Manager
	st      *state.State
	changes []*pb.Change
	out     *pb.ApplyDDLResponse
}

// ApplyDDL validates a broker's DDL commands and, unless r.Check is set, applies them atomically.
// It is idempotent by r.Key. The caller must have caught up with the leader.
func (mgr *Manager) ApplyDDL(ctx context.Context, r *pb.ApplyDDLRequest) (*pb.ApplyDDLResponse, error) {
	res, err := mgr.applyDDL(ctx, r)
	if index, done := mgr.Cluster.State().Applied(r.Key); done && !r.Check && res.GetIndex() == 0 {
		// The broker retried a request whose response was lost. The retry was checked against the
		// state that the first attempt had already changed.
		return &pb.ApplyDDLResponse{Index: index, Changes: mgr.createdTables(r.Commands)}, nil
	}
	return res, err
}

func (mgr *Manager) applyDDL(ctx context.Context, r *pb.ApplyDDLRequest) (*pb.ApplyDDLResponse, error) {
	d := &ddlChecker{mgr: mgr, st: mgr.Cluster.State(), out: &pb.ApplyDDLResponse{}}
	for _, w := range r.Uncommitted {
		if err := d.st.CheckUncommitted(w); err != nil {
			return nil, err
		}
	}
	for _, cmd := range r.Before {
		if err := cmp.Or(d.apply(cmd, r.User), ctx.Err()); err != nil {
			return nil, err
		}
		d.changes = nil
	}
	before := d.st
	expected := &pb.Command{} // the expectations of a command that changes nothing pass to the next
	for _, cmd := range r.Commands {
		if err := d.st.CheckSchemaName(cmd, cmd.GetCreateTable().GetTable().GetName()); err != nil {
			return nil, err
		}
		if put := cmd.GetPutUser(); put.GetDeleted() && r.Check {
			put.Members = d.st.Members(put.User.Name)
		}
		next, err := d.check(ctx, cmd)
		if err != nil {
			return nil, err
		}
		proto.Merge(expected, &pb.Command{
			ExpectedTables: cmd.ExpectedTables, ExpectedOwners: cmd.ExpectedOwners, ExpectedRoles: cmd.ExpectedRoles, ExpectedSchemas: cmd.ExpectedSchemas,
		})
		if next == nil { // nothing would change
			continue
		}
		next.Owner, next.ExpectedTables, next.ExpectedOwners = cmd.Owner, expected.ExpectedTables, expected.ExpectedOwners
		next.ExpectedRoles, next.ExpectedSchemas = expected.ExpectedRoles, expected.ExpectedSchemas
		expected = &pb.Command{}
		if err := cmp.Or(d.apply(next, r.User), ctx.Err()); err != nil {
			return nil, err
		}
		d.out.Commands = append(d.out.Commands, next)
	}
	batch := proposer.BatchOf(d.out.Commands, r.User, r.Key)
	if checkedLater := !r.Check && definerOf(batch) != ""; !checkedLater && !before.User(r.User).GetAdmin() {
		if err := mgr.checkCatalogSize(before, d.st, d.changes); err != nil {
			return nil, err
		}
	}
	for _, change := range d.changes {
		// A transaction keeps the changes of all its statements, and needs only the current schema in each.
		if tab := change.GetTable(); tab != nil {
			change = &pb.Change{Deleted: change.Deleted, Entity: &pb.Change_Table{Table: state.CloneWithoutHistory(tab)}}
		}
		d.out.Changes = append(d.out.Changes, RedactChange(change))
	}
	if r.Check || len(d.out.Commands) == 0 {
		return d.out, nil
	}
	res, err := mgr.ProposeWithinLimit(ctx, batch)
	if err != nil {
		return nil, err
	}
	d.out.Index = res.Index
	// Read the new tables back, because their committed IDs differ from those assigned during
	// validation.
	d.out.Changes = mgr.createdTables(d.out.Commands)
	mgr.Log.Info("definitions changed by SQL", "user", r.User, "commands", len(d.out.Commands))
	return d.out, nil
}

// createdTables returns the current definitions of the tables that cmds have created.
func (mgr *Manager) createdTables(cmds []*pb.Command) []*pb.Change {
	var out []*pb.Change
	for _, cmd := range cmds {
		if t := cmd.GetCreateTable().GetTable(); t != nil {
			if made := mgr.Cluster.State().TableOfType(t.Name, t.Type); made != nil {
				out = append(out, RedactChange(&pb.Change{Entity: &pb.Change_Table{Table: made}}))
			}
		}
	}
	return out
}

// apply applies a command to d.st, the checker's own copy of the cluster state.
func (d *ddlChecker) apply(cmd *pb.Command, user string) error {
	cmd = proto.Clone(cmd).(*pb.Command)
	cmd.User, cmd.TimeMicros = user, d.mgr.Now().UnixMicro()
	next, res := d.st.ApplyPart(d.st.Index+1, cmd)
	d.st, d.changes = next, append(d.changes, res.Changes...)
	return res.Err()
}

// check validates a command and returns the form to propose, or nil for a no-op.
func (d *ddlChecker) check(ctx context.Context, cmd *pb.Command) (*pb.Command, error) {
	switch b := cmd.Body.(type) {
	case *pb.Command_CreateTable:
		return d.create(ctx, b.CreateTable)
	case *pb.Command_ChangeTable:
		return d.change(ctx, b.ChangeTable)
	case *pb.Command_DeleteTable, *pb.Command_DeleteSchema, *pb.Command_PutObject, *pb.Command_DeleteObject, *pb.Command_PutUser,
		*pb.Command_UndropTable, *pb.Command_PurgeDroppedTables:
		return cmd, nil
	}
	return nil, apierr.Invalid("command %s is not a DDL command", cmdversion.Kind(cmd))
}

func (d *ddlChecker) create(ctx context.Context, c *pb.CreateTable) (*pb.Command, error) {
	def, err := d.mgr.Define(nil, c.Table.GetConfigJson(), c.Table.GetSchema())
	if err != nil {
		return nil, err
	}
	if err := d.mgr.CheckHybrid([]*Definition{def}); err != nil {
		return nil, err
	}
	if err := d.mgr.CheckNew(ctx, def); err != nil {
		return nil, err
	}
	if err := d.mgr.CheckStream(ctx, def); err != nil {
		return nil, err
	}
	d.out.Warnings = append(d.out.Warnings, def.Warnings...)
	cmd := CreateCommand(def)
	cmd.GetCreateTable().Table.Pending = c.Table.Pending
	return cmd, nil
}

// change validates a ChangeTable command. An omitted schema or config stays unchanged.
func (d *ddlChecker) change(ctx context.Context, c *pb.ChangeTable) (*pb.Command, error) {
	tab := d.st.Table(c.TableId)
	switch {
	case tab == nil:
		return nil, apierr.NotFound("table with id %d does not exist", c.TableId)
	case (c.ExpectedVersion != 0 || c.Schema != nil) && tab.Version != c.ExpectedVersion: // IDs are relative to a version
		return nil, apierr.Conflict("table %q was modified concurrently", tab.Name)
	}
	if c.Name != "" {
		return d.rename(ctx, tab, c)
	}
	configJSON := tab.ConfigJson
	if len(c.ConfigJson) > 0 {
		configJSON = c.ConfigJson
	}
	def, err := d.mgr.Define(tab, configJSON, cmp.Or(c.Schema, tab.Schema))
	if err != nil {
		return nil, err
	}
	if same, err := SameStream(tab, def); err != nil {
		return nil, err
	} else if !same {
		if err := d.mgr.CheckStream(ctx, def); err != nil {
			return nil, err
		}
	}
	d.out.Warnings = append(d.out.Warnings, def.Warnings...)
	o := ChangeOptions{AllowDrop: true, rowsValidated: c.Validated, addsVersioning: c.AddsVersioning, Description: cmp.Or(c.Change, "altered")}
	cmd, err := d.redefine(ctx, tab, def, o)
	if change := cmd.GetChangeTable(); change != nil {
		change.ReplacedColumns = c.ReplacedColumns
	}
	return cmd, err
}

// PlanRewrite validates a change of a table's buckets. It returns the new layout, or nil for a no-op.
func (mgr *Manager) PlanRewrite(c *pb.ChangeTable) (*pb.Table, *pb.BucketLayout, error) {
	tab := mgr.Cluster.State().Table(c.TableId)
	if tab.GetVersion() != c.ExpectedVersion {
		return nil, nil, apierr.Conflict("the table was modified concurrently")
	}
	old, err := clusterstate.DecodeTable(tab)
	if err != nil {
		return nil, nil, err
	}
	next, err := mgr.Define(tab, c.ConfigJson, tab.Schema)
	if err != nil {
		return nil, nil, err
	}
	layout := clusterstate.DeclaredLayout(&schema.Table{Schema: old.Schema, Config: next.Config})
	switch upsert, dedup := old.Config.Upsert, old.Config.Dedup; {
	case proto.Equal(layout, clusterstate.DeclaredLayout(old)):
		return tab, nil, nil
	case !old.Model().Versioned() || !old.Source().AcceptsSQL():
		err = api.Errorf(api.ErrUnsupported.Code, "only temporal and upsert tables that accept SQL writes can be rewritten")
	case upsert != nil && upsert.TTL+upsert.DeletedTTL > 0, dedup != nil && dedup.TTL > 0:
		err = api.Errorf(api.ErrUnsupported.Code, "a table with a key TTL cannot change its buckets, because its keys expire by the other rows of their bucket")
	}
	return tab, layout, err
}

// redefine validates a table change and returns the command to propose. It converts conflict errors
// to "unsupported" errors, because brokers report a conflict as a serialization failure, which
// clients retry, and an invalid change would fail on every retry.
func (d *ddlChecker) redefine(ctx context.Context, tab *pb.Table, def *Definition, o ChangeOptions) (*pb.Command, error) {
	o.state, o.fromSQL = d.st, true
	cmd, err := d.mgr.PlanChange(ctx, tab, def, o)
	if errors.Is(err, api.ErrConflict) {
		return nil, api.Errorf(api.ErrUnsupported.Code, "%v", err)
	}
	return cmd, err
}

// rename changes the table name in the schema and the config.
func (d *ddlChecker) rename(ctx context.Context, tab *pb.Table, c *pb.ChangeTable) (*pb.Command, error) {
	def, err := d.mgr.DefineAs(c.Name, tab, tab.ConfigJson, tab.Schema)
	if err != nil {
		return nil, err
	}
	description := "renamed from " + tab.Name
	if tab.Pending != nil { // users never saw the temporary name
		description = "committed"
	}
	return d.redefine(ctx, tab, def, ChangeOptions{name: c.Name, Description: description})
}

// pendingGrace is how long DropPending waits before it drops an uncommitted table. Both the table
// and the Raft leader's term must be at least this old.
const pendingGrace = time.Minute

// DropPending drops the uncommitted tables of open transactions whose broker has died. A broker
// that restarts drops its uncommitted tables itself.
func (mgr *Manager) DropPending(ctx context.Context) error {
	if mgr.Liveness.Leases.TermAge() < pendingGrace {
		return nil
	}
	var cmds []*pb.Command
	for tab := range mgr.Cluster.State().Tables() {
		p := tab.Pending
		// A broker that is draining counts as running, because it lets its open transactions finish.
		if p == nil || mgr.Liveness.Leases.SinceHeartbeat(p.Broker) <= mgr.Liveness.Lease || mgr.Now().Sub(time.UnixMicro(p.TimeMicros)) < pendingGrace {
			continue
		}
		cmds = append(cmds, &pb.Command{Body: &pb.Command_DeleteTable{DeleteTable: &pb.DeleteTable{Name: tab.Name}}},
			&pb.Command{Body: &pb.Command_DeleteSchema{DeleteSchema: &pb.DeleteSchema{Name: tab.Name}}})
	}
	return mgr.Cluster.ProposeAll(ctx, cmds)
}

// RedactChange returns change without secrets, copying it only if necessary. For an old table
// version, it omits the schema and config entirely.
func RedactChange(change *pb.Change) *pb.Change {
	if v := change.GetTableVersion(); v != nil {
		return &pb.Change{Deleted: change.Deleted, Entity: &pb.Change_TableVersion{TableVersion: &pb.TableVersion{
			TableId: v.TableId, Version: v.Version, SchemaVersion: v.SchemaVersion, TimeMicros: v.TimeMicros, User: v.User, Change: v.Change,
		}}}
	}
	tab := change.GetTable()
	shown := clusterstate.WithoutSecrets(tab)
	if shown == tab {
		return change
	}
	return &pb.Change{Deleted: change.Deleted, Entity: &pb.Change_Table{Table: shown}}
}

// Simulate returns the roles as they would be after cmds, without proposing anything.
func (mgr *Manager) Simulate(st *state.State, cmds []*pb.Command) (authz.RoleState, error) {
	d := &ddlChecker{mgr: mgr, st: st}
	for _, cmd := range cmds {
		if err := d.apply(cmd, ""); err != nil {
			return authz.RoleState{}, err
		}
	}
	return mgr.Authz.RoleState(d.st), nil
}
