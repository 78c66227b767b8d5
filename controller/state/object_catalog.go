package state

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/access"
)

// objectCatalog holds the SQL objects other than tables, and enforces their dependencies.
type objectCatalog struct {
	byID sortedMap[*pb.SQLObject]
	// Tags accumulate, while other objects are few. These maps divide byID, so that DDL need not visit
	// the tags: tags is keyed by clusterstate.TagKey, and others by ID. A tag is never renamed.
	tags, others sortedMap[*pb.SQLObject]
	// One log entry can change thousands of objects while all writes wait, so it must not scan the catalog for each
	// of them. These maps index all objects but tags: byName by objectNameKey, and byUse by each used ID. Both keys
	// end with the object's ID.
	byName, byUse sortedMap[*pb.SQLObject]
}

// relationKinds are the object kinds that share a namespace with tables.
var relationKinds = []string{"view", "materialized view", "sequence", "index"}

// objectChange wraps an object as a change for watchers and snapshots.
func objectChange(o *pb.SQLObject) *pb.Change {
	return &pb.Change{Entity: &pb.Change_Object{Object: o}}
}

// All iterates over the SQL objects other than tables, in ID order.
func (objs *objectCatalog) All() iter.Seq[*pb.SQLObject] { return valuesWithPrefix(objs.byID, "") }

// ExceptTags is like All, but omits tags. A tag uses no other object.
func (objs *objectCatalog) ExceptTags() iter.Seq[*pb.SQLObject] {
	return valuesWithPrefix(objs.others, "")
}

// Get returns the object with that id, nil if there is none.
func (objs *objectCatalog) Get(id uint32) *pb.SQLObject {
	o, _ := objs.byID.Get(key32(id))
	return o
}

// Restore stores an object without notifying watchers.
func (objs *objectCatalog) Restore(o *pb.SQLObject) {
	if old := objs.Get(o.GetId()); old != nil {
		objs.eachKey(old, (*sortedMap[*pb.SQLObject]).Delete)
	}
	objs.eachKey(o, func(m *sortedMap[*pb.SQLObject], key string) { m.Set(key, o) })
}

// eachKey calls f with each map and key under which o is stored.
func (objs *objectCatalog) eachKey(o *pb.SQLObject, f func(m *sortedMap[*pb.SQLObject], key string)) {
	id := key32(o.GetId())
	f(&objs.byID, id)
	if o.GetKind() == clusterstate.KindTag {
		f(&objs.tags, clusterstate.TagKey(o.Name))
		return
	}
	f(&objs.others, id)
	f(&objs.byName, objectNameKey(o.GetKind(), o.GetName())+id)
	for _, used := range o.GetUses() {
		f(&objs.byUse, key32(used)+id)
	}
}

// objectNameKey returns the same key for all names that are equal according to strings.EqualFold.
func objectNameKey(kind, name string) string {
	return kind + "\x00" + schema.FoldName(name) + "\x00"
}

// dependents iterates over the objects that use a table or object, in ID order.
func (objs *objectCatalog) dependents(id uint32) iter.Seq[*pb.SQLObject] {
	return valuesWithPrefix(objs.byUse, key32(id))
}

// Set stores an object without validating it.
func (objs *objectCatalog) Set(e logEntry, o *pb.SQLObject) {
	objs.Restore(o)
	e.Emit(objectChange(o))
}

// Named finds an object by kind and case-insensitive name.
func (objs *objectCatalog) Named(kind, name string) *pb.SQLObject {
	if kind == clusterstate.KindTag {
		o, _ := objs.tags.Get(clusterstate.TagKey(name))
		return o
	}
	for o := range valuesWithPrefix(objs.byName, objectNameKey(kind, name)) {
		if o.Kind == kind && strings.EqualFold(o.Name, name) {
			return o
		}
	}
	return nil
}

// CheckRelationName rejects a name used by a view, sequence or index other than self. A materialized
// view shares its name with its storage table.
func (objs *objectCatalog) CheckRelationName(name string, self uint32) error {
	for _, kind := range relationKinds {
		if o := objs.Named(kind, name); o != nil && o.Id != self && (self == 0 || definitionOf(o).Store != self) {
			return apierr.Conflict("%s %q already exists", o.Kind, o.Name)
		}
	}
	return nil
}

// Delete drops an object that nothing else uses.
func (objs *objectCatalog) Delete(e logEntry, c *pb.DeleteObject) (proto.Message, error) {
	o := objs.Get(c.Id)
	if o == nil {
		return nil, apierr.NotFound("object with id %d does not exist", c.Id)
	}
	if err := objs.CheckUnused(o.Id, o.Kind+" "+o.Name); err != nil {
		return nil, err
	}
	objs.drop(e, o)
	return nil, nil
}

func (objs *objectCatalog) drop(e logEntry, o *pb.SQLObject) {
	objs.eachKey(o, (*sortedMap[*pb.SQLObject]).Delete)
	c := objectChange(o)
	c.Deleted = true
	e.Emit(c)
	objs.DropDependents(e, o.Id)
}

// droppedWith reports whether o is dropped automatically when the given object that it depends on
// is dropped.
func droppedWith(o *pb.SQLObject, to uint32) bool {
	if o.Kind == access.KindPolicy {
		return slices.Index(o.Uses, to) == 0
	}
	return o.Kind == "comment" || o.Kind == "index" || o.Kind == "sequence" || o.Kind == access.KindACL
}

// CheckUnused fails if a dependent object prevents dropping id.
func (objs *objectCatalog) CheckUnused(id uint32, what string) error {
	for o := range objs.dependents(id) {
		if !droppedWith(o, id) {
			return apierr.Conflict("cannot drop %s because %s %s depends on it", what, o.Kind, o.Name)
		}
	}
	return nil
}

// CheckAcyclic fails if a cycle of dependencies can be reached from the given objects. Brokers check each statement,
// but two transactions can each add half of a cycle. It visits every object at most once.
func (objs *objectCatalog) CheckAcyclic(ids []uint32) error {
	onPath := map[uint32]bool{} // has an entry for each visited object
	var visit func(ids []uint32) error
	visit = func(ids []uint32) error {
		for _, id := range ids {
			o := objs.Get(id)
			if cyclic, visited := onPath[id]; cyclic {
				return apierr.Conflict("%s %q would depend on itself, because a dependency was modified concurrently", o.Kind, o.Name)
			} else if visited {
				continue
			}
			onPath[id] = true
			if err := visit(o.GetUses()); err != nil {
				return err
			}
			onPath[id] = false
		}
		return nil
	}
	return visit(ids)
}

// OwnedBy returns the objects that DropDependents would drop, each after its owner.
func (objs *objectCatalog) OwnedBy(id uint32) (owned []*pb.SQLObject) {
	for o := range objs.dependents(id) {
		if droppedWith(o, id) {
			owned = append(append(owned, o), objs.OwnedBy(o.Id)...)
		}
	}
	return owned
}

// DropDependents drops the objects owned by a table or object.
func (objs *objectCatalog) DropDependents(e logEntry, id uint32) {
	for o := range objs.dependents(id) { // the map is copy-on-write, so the loop may modify it
		if droppedWith(o, id) {
			objs.drop(e, o)
		}
	}
}

// AdvanceSequence allocates sequence values. Watchers are not notified.
func (objs *objectCatalog) AdvanceSequence(c *pb.AllocateSequence) (proto.Message, error) {
	o := objs.Get(c.ObjectId)
	switch {
	case o == nil:
		return nil, apierr.NotFound("the sequence was dropped")
	case c.Count == 0:
		return o, nil
	case o.Allocated > math.MaxInt64-min(c.Count, math.MaxInt64):
		return nil, apierr.Invalid("sequence %q is exhausted", o.Name)
	}
	o = proto.CloneOf(o)
	o.Allocated += c.Count
	objs.Restore(o)
	return o, nil
}

// InitACL sets the owner of a new table or object and applies its creator's default privileges.
func (objs *objectCatalog) InitACL(e logEntry, kind access.Kind, id uint32, raw string) {
	space, name := schema.SplitSchema(raw)
	if kind == access.Function {
		name, _, _ = strings.Cut(name, "(") // strip the parameter list
	}
	o := access.Object{Kind: kind, ID: id, Name: name, Schema: cmp.Or(space, schema.PublicSchema)}
	acl := access.Initial(o, cmp.Or(e.Command.Owner, e.Command.User), e.Command.Owner, func(name string) *pb.SQLObject {
		return objs.Named(access.KindACL, name)
	})
	if acl != nil {
		acl.Version, acl.CreatedMicros = 1, e.Command.TimeMicros
		objs.Set(e, acl)
	}
}
