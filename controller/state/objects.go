package state

import (
	"bytes"
	"cmp"
	"iter"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/security/access"
)

// Objects iterates over the SQL objects other than tables, in ID order.
func (s *State) Objects() iter.Seq[*pb.SQLObject] { return s.objects.All() }

// ObjectsExceptTags is like Objects, but its cost does not grow with the number of tags.
func (s *State) ObjectsExceptTags() iter.Seq[*pb.SQLObject] { return s.objects.ExceptTags() }

// Object returns the object with that id, nil if there is none.
func (s *State) Object(id uint32) *pb.SQLObject { return s.objects.Get(id) }

// Sequence returns the sequence with that raw name, nil if there is none.
func (s *State) Sequence(name string) *pb.SQLObject { return s.objects.Named("sequence", name) }

// SQLIndex returns the index of CREATE INDEX with the given name, or nil.
func (s *State) SQLIndex(name string) *pb.SQLObject { return s.objects.Named("index", name) }

// HasRelation reports whether a table, view, sequence or index has that raw name, ignoring case.
func (s *State) HasRelation(name string) bool {
	return s.TableByName(name) != nil || s.objects.CheckRelationName(name, 0) != nil
}

// putObject creates or updates an object.
func (t *tx) putObject(c *pb.PutObject) (proto.Message, error) {
	if c.Object.GetKind() == "" || c.Object.GetName() == "" {
		return nil, apierr.Invalid("cannot store a catalog object without a kind and a name")
	}
	next, old := clone(c.Object), t.Object(c.Object.Id)
	reserved := c.ExpectedVersion == 0 && next.Id < t.nextTableID && t.Table(next.Id) == nil
	reserved = reserved || c.ExpectedVersion == 0 && next.Kind == access.KindACL && len(next.Uses) == 1 && next.Id == access.ACLID(next.Uses[0])
	if old == nil && c.Object.Id != 0 && !reserved {
		return nil, apierr.NotFound("%s %q was dropped concurrently", next.Kind, next.Name)
	}
	if old != nil && old.Version != c.ExpectedVersion {
		return nil, apierr.Conflict("%s %q was modified concurrently (version %d, expected %d)", old.Kind, old.Name, old.Version, c.ExpectedVersion)
	}
	if err := t.checkObjectName(next); err != nil {
		return nil, err
	}
	if t.lacksDependency(next) {
		return nil, apierr.NotFound("%s %q: a dependency was dropped concurrently", next.Kind, next.Name)
	}
	if err := cmp.Or(t.checkRetained(next), t.roles.CheckReferences(t.entry(), next), t.checkNewMask(old, next), t.recordExtension(old, next)); err != nil {
		return nil, err
	}
	next.Version = old.GetVersion() + 1
	switch {
	case old == nil:
	case c.KeepAllocated || bytes.Equal(old.Definition, next.Definition):
		next.Allocated = old.Allocated
	case next.Allocated != 0 && next.Allocated != old.Allocated:
		return nil, apierr.Conflict("cannot alter %s %q: another session allocated values from it concurrently", old.Kind, old.Name)
	default: // a new definition restarts the sequence counter
		next.Allocated = 0
	}
	if old == nil {
		next.CreatedMicros = t.cmd.TimeMicros
	} else if !slices.Equal(old.Uses, next.Uses) {
		t.replaced = append(t.replaced, next.Id)
	}
	if next.NameGapsMicros = old.GetNameGapsMicros(); old.GetKind() == "sequence" && old.Name != next.Name {
		next.NameGapsMicros = []int64{0, t.cmd.TimeMicros}
	}
	if next.Id == 0 {
		next.Id = t.nextTableID
		t.nextTableID++
	}
	t.objects.Set(t.entry(), next)
	t.linkStorage(next)
	if kind, ok := grantedKinds[next.Kind]; ok && old == nil {
		t.objects.InitACL(t.entry(), kind, next.Id, next.Name)
	}
	// The response omits the definition, which can be large, because the state keeps recent responses.
	return &pb.SQLObject{Id: next.Id, Kind: next.Kind, Name: next.Name, Owner: next.Owner, Version: next.Version}, nil
}

// markRestarts makes TRUNCATE … RESTART IDENTITY fail the uncommitted rows whose values the sequences will repeat.
// It runs at the end of the command, which can truncate a table several times.
func (t *tx) markRestarts() {
	for _, c := range t.changes {
		if o := c.GetObject(); o.GetKind() == "sequence" && len(o.Uses) > 0 {
			t.keys.MarkRestart(o.Uses[0], t.Index)
		}
	}
}

// checkObjectName rejects an object whose name is in use, and the renaming of a tag.
func (s *State) checkObjectName(o *pb.SQLObject) error {
	if old := s.Object(o.Id); old != nil && (old.Kind == clusterstate.KindTag || o.Kind == clusterstate.KindTag) && (old.Kind != o.Kind || old.Name != o.Name) {
		return apierr.Invalid("cannot replace %s %q with %s %q", old.Kind, old.Name, o.Kind, o.Name)
	}
	if same := s.objects.Named(o.Kind, o.Name); same != nil && same.Id != o.Id {
		return apierr.Conflict("%s %q already exists", o.Kind, same.Name)
	}
	if !slices.Contains(relationKinds, o.Kind) {
		return nil
	}
	if tab := s.TableByName(o.Name); tab != nil && tab.Id != definitionOf(o).Store {
		return apierr.Conflict("table %q already exists", tab.Name)
	}
	return s.objects.CheckRelationName(o.Name, o.Id)
}

// lacksDependency reports whether o uses a table or object that does not exist.
func (s *State) lacksDependency(o *pb.SQLObject) bool {
	return slices.ContainsFunc(o.Uses, func(id uint32) bool { return s.Table(id) == nil && s.Object(id) == nil })
}

// allocateSequenceValues allocates sequence values. Watchers are not notified.
func (t *tx) allocateSequenceValues(c *pb.AllocateSequence) (proto.Message, error) {
	// Without a sequence ID, the command instead reserves an ID for a catalog object that an open
	// transaction creates.
	if c.ObjectId == 0 {
		t.nextTableID++
		return &pb.SQLObject{Id: t.nextTableID - 1}, nil
	}
	return t.objects.AdvanceSequence(c)
}
