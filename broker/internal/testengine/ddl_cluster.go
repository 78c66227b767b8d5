package testengine

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/security/access"
)

// entities is an immutable list of tables, SQL objects and roles.
type entities []*pb.Change

var attachedKinds = []string{catalog.KindIndex, catalog.KindSequence, catalog.KindComment, access.KindACL, access.KindPolicy}

func entityID(c *pb.Change) uint32 { return cmp.Or(c.GetTable().GetId(), c.GetObject().GetId()) }

func (e entities) with(changes ...*pb.Change) entities {
	e = slices.Clone(e)
	for _, c := range changes {
		e = slices.DeleteFunc(e, func(old *pb.Change) bool {
			// Deleting an entity also deletes its indexes, sequences, comments and privileges.
			if c.Deleted && slices.Index(old.GetObject().GetUses(), entityID(c)) == 0 && slices.Contains(attachedKinds, old.GetObject().Kind) {
				return true
			}
			return entityID(old) == entityID(c) && old.GetUser().GetName() == c.GetUser().GetName()
		})
		if !c.Deleted {
			e = append(e, c)
		}
	}
	slices.SortStableFunc(e, func(a, b *pb.Change) int { return cmp.Compare(entityID(a), entityID(b)) })
	return e
}

func (e entities) byID(id uint32) *pb.Change {
	if i := slices.IndexFunc(e, func(c *pb.Change) bool { return entityID(c) == id }); i >= 0 {
		return e[i]
	}
	return nil
}

// ddlCluster extends a Cluster with a fake controller that applies DDL commands. Unlike the real
// controller, it validates nothing, so every error in a script comes from the broker. It is not
// safe for concurrent use.
type ddlCluster struct {
	*Cluster
	committed entities
	decoded   map[*pb.Table]*schema.Table
	lastID    uint32
	changes   uint64
	overlays  uint64
}

func (c *ddlCluster) Abandon(table string) {
	c.committed = slices.DeleteFunc(slices.Clone(c.committed), func(e *pb.Change) bool { return e.GetTable().GetName() == table })
}

func (c *ddlCluster) ApplyDDL(_ context.Context, r *pb.ApplyDDLRequest) (*pb.ApplyDDLResponse, error) {
	state, res := c.committed, &pb.ApplyDDLResponse{Commands: r.Commands}
	for i, cmd := range slices.Concat(r.Before, r.Commands) {
		change, err := c.changeOf(state, cmd)
		if err != nil {
			return nil, err
		}
		if change == nil {
			continue
		}
		if state = state.with(change); i >= len(r.Before) {
			res.Changes = append(res.Changes, change)
		}
	}
	if !r.Check {
		c.committed = state
		c.changes++
	}
	return res, nil
}

// changeOf returns the effect of a command on state, or nil if it has none.
func (c *ddlCluster) changeOf(state entities, cmd *pb.Command) (*pb.Change, error) {
	switch body := cmd.Body.(type) {
	case *pb.Command_PutObject:
		o := proto.CloneOf(body.PutObject.Object)
		o.Id, o.Version = cmp.Or(o.Id, c.nextID()), body.PutObject.ExpectedVersion+1
		if old := state.byID(o.Id).GetObject(); old != nil {
			// A new definition restarts the counter of a sequence.
			if o.Allocated = 0; body.PutObject.KeepAllocated || bytes.Equal(old.Definition, o.Definition) {
				o.Allocated = old.Allocated
			}
		}
		return &pb.Change{Entity: &pb.Change_Object{Object: o}}, nil
	case *pb.Command_DeleteObject:
		return &pb.Change{Deleted: true, Entity: &pb.Change_Object{Object: &pb.SQLObject{Id: body.DeleteObject.Id}}}, nil
	case *pb.Command_PutUser:
		if body.PutUser.Disown { // there are no dropped tables
			return nil, nil
		}
		return &pb.Change{Deleted: body.PutUser.Deleted, Entity: &pb.Change_User{User: body.PutUser.User}}, nil
	case *pb.Command_CreateTable:
		t := proto.CloneOf(body.CreateTable.Table)
		t.Id = c.nextID()
		return c.putTable(t)
	case *pb.Command_ChangeTable:
		return c.changeTable(state.byID(body.ChangeTable.TableId).GetTable(), body.ChangeTable)
	case *pb.Command_DeleteTable:
		for _, e := range state {
			if e.GetTable().GetName() == body.DeleteTable.Name {
				return &pb.Change{Deleted: true, Entity: e.Entity}, nil
			}
		}
		return nil, api.ErrNotFound
	case *pb.Command_DeleteSchema, *pb.Command_CommitWrites, *pb.Command_ValidateReads:
		return nil, nil
	}
	return nil, fmt.Errorf("testengine: %T is not supported", cmd.Body)
}

func (c *ddlCluster) changeTable(old *pb.Table, change *pb.ChangeTable) (*pb.Change, error) {
	if old == nil {
		return nil, api.ErrNotFound
	}
	t := proto.CloneOf(old)
	t.Schema = cmp.Or(change.Schema, t.Schema)
	if change.ConfigJson != nil {
		t.ConfigJson = change.ConfigJson
	}
	if change.Name != "" {
		t.Name, t.Pending = change.Name, nil
	}
	return c.putTable(t)
}

// putTable decodes the next version of a table.
func (c *ddlCluster) putTable(t *pb.Table) (*pb.Change, error) {
	s, schemaErr := clusterstate.DecodeSchema(t.Schema)
	config, _, typ, _, configErr := pinotconf.ParsePinotTable(t.ConfigJson)
	if err := errors.Join(schemaErr, configErr); err != nil {
		return nil, err
	}
	t.Version++
	s.Name, s.Version = t.Name, t.Version
	c.decoded[t] = schema.NewTable(t.Id, t.Version, t.Name, typ, s, config).Visible()
	return &pb.Change{Entity: &pb.Change_Table{Table: t}}, nil
}

func (c *ddlCluster) nextID() uint32 {
	c.lastID++
	return c.lastID
}

func (c *ddlCluster) AllocateSequence(_ context.Context, id uint32, count uint64) (*pb.SQLObject, error) {
	if id == 0 {
		return &pb.SQLObject{Id: c.nextID()}, nil
	}
	o := c.committed.byID(id).GetObject()
	if o == nil {
		return nil, api.ErrNotFound
	}
	o.Allocated += count
	return o, nil
}

func (c *ddlCluster) With(changes clusterview.Overlay, temps []*plan.Virtual) catalog.Reader {
	c.overlays++
	return catalog.New(&overlay{c, changes.Changes, temps, c.overlays})
}

// overlay is a ddlCluster with the uncommitted DDL and the temporary objects of a session.
type overlay struct {
	*ddlCluster
	uncommitted []*pb.Change
	temps       []*plan.Virtual
	id          uint64
}

func (o *overlay) Version() uint64 { return o.id<<32 | (o.Cluster.Version() + o.changes) }

func (o *overlay) Tables() []*schema.Table {
	tables := slices.Clone(o.Cluster.Tables())
	for _, e := range o.committed.with(o.uncommitted...) {
		if t := e.GetTable(); t != nil && t.Pending == nil {
			tables = append(tables, o.decoded[t])
		}
	}
	return tables
}

func (o *overlay) Objects() (objects []*pb.SQLObject, temps []*plan.Virtual) {
	for _, e := range o.committed.with(o.uncommitted...) {
		if x := e.GetObject(); x != nil {
			objects = append(objects, x)
		}
	}
	return objects, o.temps
}

func (o *overlay) Tags() clusterview.Tags {
	objects := slices.DeleteFunc(slices.Clone(o.committed.with(o.uncommitted...)), func(e *pb.Change) bool { return e.GetObject() == nil })
	return (&clusterview.State{}).With(objects).Tags
}

func (o *overlay) Users() (users []*pb.User) {
	for _, e := range o.committed.with(o.uncommitted...) {
		if u := e.GetUser(); u != nil {
			users = append(users, u)
		}
	}
	return users
}
