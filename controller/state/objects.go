package state

import (
	"bytes"
	"cmp"
	"iter"
	"math"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/security/access"
)

// relationKinds are the object kinds that share a namespace with tables.
var relationKinds = []string{"view", "materialized view", "sequence"}

func objectEntity(o *pb.SQLObject) *pb.Change {
	return &pb.Change{Entity: &pb.Change_Object{Object: o}}
}

// Objects iterates over the SQL objects other than tables, in ID order.
func (s *State) Objects() iter.Seq[*pb.SQLObject] { return s.objects.values("") }

// Object returns the object with that id, nil if there is none.
func (s *State) Object(id uint32) *pb.SQLObject {
	o, _ := s.objects.get(tableKey(id))
	return o
}

// objectNamed finds an object by kind and case-insensitive name. A scan suffices, because objects
// are few and DDL is rare.
func (s *State) objectNamed(kind, name string) *pb.SQLObject {
	for o := range s.Objects() {
		if o.Kind == kind && strings.EqualFold(o.Name, name) {
			return o
		}
	}
	return nil
}

// checkRelationName rejects a name used by a view or sequence other than self.
func (s *State) checkRelationName(name string, self uint32) error {
	for _, kind := range relationKinds {
		if o := s.objectNamed(kind, name); o != nil && o.Id != self {
			return conflict("%s %q already exists", o.Kind, o.Name)
		}
	}
	return nil
}

// putObject creates or updates an object.
func (t *tx) putObject(c *pb.PutObject) (proto.Message, error) {
	if c.Object.GetKind() == "" || c.Object.GetName() == "" {
		return nil, invalid("the object has no kind or no name")
	}
	next, old := clone(c.Object), t.Object(c.Object.Id)
	reserved := c.ExpectedVersion == 0 && next.Id < t.nextTableID && t.Table(next.Id) == nil
	reserved = reserved || c.ExpectedVersion == 0 && next.Kind == access.KindACL && len(next.Uses) == 1 && next.Id == access.ACLID(next.Uses[0])
	if old == nil && c.Object.Id != 0 && !reserved {
		return nil, notFound("%s %q was dropped concurrently", next.Kind, next.Name)
	}
	if old != nil && old.Version != c.ExpectedVersion {
		return nil, conflict("%s %q was modified concurrently (version %d, expected %d)", old.Kind, old.Name, old.Version, c.ExpectedVersion)
	}
	if same := t.objectNamed(next.Kind, next.Name); same != nil && same.Id != next.Id {
		return nil, conflict("%s %q already exists", next.Kind, same.Name)
	}
	if slices.Contains(relationKinds, next.Kind) {
		if err := t.checkRelationName(next.Name, next.Id); err != nil {
			return nil, err
		}
		if tab := t.TableByName(next.Name); tab != nil {
			return nil, conflict("table %q already exists", tab.Name)
		}
	}
	for _, id := range next.Uses {
		if t.Table(id) == nil && t.Object(id) == nil {
			return nil, notFound("%s %q: a dependency was dropped concurrently", next.Kind, next.Name)
		}
	}
	if err := cmp.Or(t.checkRetained(next), t.checkRolesExist(next)); err != nil {
		return nil, err
	}
	next.Version = old.GetVersion() + 1
	switch {
	case old == nil:
	case bytes.Equal(old.Definition, next.Definition):
		next.Drawn = old.Drawn
	case next.Drawn != 0 && next.Drawn != old.Drawn:
		return nil, conflict("values of %s %q were allocated concurrently", old.Kind, old.Name)
	default: // a new definition restarts the sequence counter
		next.Drawn = 0
	}
	if old == nil {
		next.CreatedMicros = t.cmd.TimeMicros
	}
	if next.Id == 0 {
		next.Id = t.nextTableID
		t.nextTableID++
	}
	t.setObject(next)
	if kind, ok := grantedKinds[next.Kind]; ok && old == nil {
		t.initACL(kind, next.Id, next.Name)
	}
	return next, nil
}

// drawNumbers allocates sequence values. Watchers are not notified.
func (t *tx) drawNumbers(c *pb.DrawNumbers) (proto.Message, error) {
	if c.ObjectId == 0 { // reserve an object ID for an open transaction
		t.nextTableID++
		return &pb.SQLObject{Id: t.nextTableID - 1}, nil
	}
	o := t.Object(c.ObjectId)
	switch {
	case o == nil:
		return nil, notFound("the sequence was dropped")
	case c.Count == 0:
		return o, nil
	case o.Drawn > math.MaxInt64-min(c.Count, math.MaxInt64):
		return nil, invalid("sequence %q is exhausted", o.Name)
	}
	o = clone(o)
	o.Drawn += c.Count
	t.objects.set(tableKey(o.Id), o)
	return o, nil
}

// deleteObject drops an object that nothing else uses.
func (t *tx) deleteObject(c *pb.DeleteObject) (proto.Message, error) {
	o := t.Object(c.Id)
	if o == nil {
		return nil, notFound("object with id %d does not exist", c.Id)
	}
	if err := t.checkUnused(o.Id, o.Kind+" "+o.Name); err != nil {
		return nil, err
	}
	t.dropObject(o)
	return nil, nil
}

func (t *tx) dropObject(o *pb.SQLObject) {
	t.objects.delete(tableKey(o.Id))
	c := objectEntity(o)
	c.Deleted = true
	t.changed(c)
	t.dropDependents(o.Id)
}

// droppedWith reports whether o is dropped automatically with its dependency to.
func droppedWith(o *pb.SQLObject, to uint32) bool {
	if o.Kind == access.KindPolicy {
		return slices.Index(o.Uses, to) == 0
	}
	return o.Kind == "comment" || o.Kind == "index" || o.Kind == "sequence" || o.Kind == access.KindACL
}

// checkUnused fails if a dependent object prevents dropping id.
func (t *tx) checkUnused(id uint32, what string) error {
	for o := range t.Objects() {
		if !droppedWith(o, id) && slices.Contains(o.Uses, id) {
			return conflict("cannot drop %s because %s %s depends on it", what, o.Kind, o.Name)
		}
	}
	return nil
}

// dropDependents drops the objects owned by a table or object.
func (t *tx) dropDependents(id uint32) {
	for o := range t.Objects() { // safe to modify: the map is persistent
		if droppedWith(o, id) && slices.Contains(o.Uses, id) {
			t.dropObject(o)
		}
	}
}
