package clusterview

import (
	"cmp"
	"iter"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/treemap"
)

// Tags is an immutable set of tags. A cluster gains a tag with every publication, so tags are kept apart
// from the other SQL objects, which are copied and parsed again after each DDL statement.
type Tags struct {
	byName treemap.Map[tagKey, *pb.SQLObject]
}

type tagKey string

// Compare implements treemap.Key.
func (k tagKey) Compare(o tagKey) int { return cmp.Compare(k, o) }

// Named returns the tag with a name, ignoring case, or nil.
func (t Tags) Named(name string) *pb.SQLObject {
	o, _ := treemap.Get(t.byName, tagKey(clusterstate.TagKey(name)))
	return o
}

// All iterates over the tags.
func (t Tags) All() iter.Seq[*pb.SQLObject] {
	return func(yield func(*pb.SQLObject) bool) {
		for _, o := range treemap.All(t.byName) {
			if !yield(o) {
				return
			}
		}
	}
}

func (t Tags) with(o *pb.SQLObject, deleted bool) Tags {
	key := tagKey(clusterstate.TagKey(o.Name))
	if deleted {
		return Tags{treemap.Delete(t.byName, key)}
	}
	return Tags{treemap.Set(t.byName, key, o)}
}

// ObjectsAndTags iterates over all SQL objects other than tables.
func (s *State) ObjectsAndTags() iter.Seq[*pb.SQLObject] {
	return func(yield func(*pb.SQLObject) bool) {
		for _, o := range s.Objects {
			if !yield(o) {
				return
			}
		}
		s.Tags.All()(yield)
	}
}
