package clusterview

import (
	"slices"
	"sort"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// definitionList is an immutable list that is extended in amortized constant time. Successive versions
// share an array. Several states can derive from one, so only the first to extend a version uses the array's
// spare capacity.
type definitionList struct {
	items []*pb.Definition
	used  *atomic.Int64 // length of the longest version that shares the array
}

func (l definitionList) with(d *pb.Definition) definitionList {
	if n := int64(len(l.items)); l.used == nil || !l.used.CompareAndSwap(n, n+1) {
		l = definitionList{slices.Clip(l.items), new(atomic.Int64)}
		l.used.Store(n + 1)
	}
	l.items = append(l.items, d)
	return l
}

// addDefinitions appends the DDL changes of a commit or of a run of archived commits. A run repeats
// the changes of the commits that it replaces, so changes that are already recorded are skipped.
func (c *commits) addDefinitions(changes []*pb.Definition) {
	if known := c.definitions.items; len(known) > 0 {
		changes = changes[len(definitionsUpTo(changes, known[len(known)-1].Commit)):]
	}
	for _, d := range changes {
		c.definitions = c.definitions.with(d)
		if d.Kind != clusterstate.KindTag && d.Kind != clusterstate.KindHold {
			c.catalog = c.catalog.with(d)
		}
	}
}

func definitionsUpTo(list []*pb.Definition, commit uint64) []*pb.Definition {
	return slices.Clip(list[:sort.Search(len(list), func(i int) bool { return list[i].Commit > commit })])
}

// DefinitionHistory returns the DDL changes to temporal tables and SQL objects up to and including
// a commit, oldest first. The caller must not modify the result.
func (s *State) DefinitionHistory(commit uint64) []*pb.Definition {
	return definitionsUpTo(s.commits.definitions.items, commit)
}

// CatalogHistory is like DefinitionHistory, but omits tags and legal holds.
func (s *State) CatalogHistory(commit uint64) []*pb.Definition {
	return definitionsUpTo(s.commits.catalog.items, commit)
}
