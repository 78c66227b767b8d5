package clusterview

import (
	"slices"
	"sort"

	"github.com/alluviumdb/alluvium/api/pb"
)

// addDefinitions appends the DDL changes of a commit or of a run of archived commits. A run repeats
// the changes of the commits that it replaces, so changes that are already recorded are skipped.
func (c *commits) addDefinitions(changes []*pb.Definition) {
	if n := len(c.definitions); n > 0 {
		changes = changes[len(definitionsUpTo(changes, c.definitions[n-1].Commit)):]
	}
	c.definitions = append(slices.Clip(c.definitions), changes...)
}

func definitionsUpTo(list []*pb.Definition, commit uint64) []*pb.Definition {
	return list[:sort.Search(len(list), func(i int) bool { return list[i].Commit > commit })]
}

// DefinitionHistory returns the DDL changes to temporal tables and SQL objects up to and including
// a commit, oldest first. The caller must not modify the result.
func (s *State) DefinitionHistory(commit uint64) []*pb.Definition {
	return definitionsUpTo(s.commits.definitions, commit)
}
