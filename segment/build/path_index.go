package build

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/json/jsonmatch"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment/shred"
)

// planPathIndexes returns the keys of the indexed paths of a field.
func planPathIndexes(f *schema.Field, ix *schema.IndexingConfig) (paths [][]string, err error) {
	for _, path := range ix.JSONPaths[f.Name] {
		keys, err := jsonmatch.ParseKeys(path)
		if err != nil {
			return nil, err
		}
		paths = append(paths, keys)
	}
	return paths, nil
}

// withPathIndex adds an index to p, the plan of sub, if the path of sub is indexed. Integers,
// floats and timestamps get a range index, and all other types an inverted index.
func withPathIndex(p *plan, sub *shred.SubColumn, parent *plan) *plan {
	switch {
	case sub.Path == nil || !slices.ContainsFunc(parent.indexedPaths, func(keys []string) bool { return slices.Equal(keys, sub.Path.Keys) }):
	case p.field.Type == schema.Int64, p.field.Type == schema.Float64, p.field.Type == schema.TimestampTZ:
		p.ranges = true
	default:
		p.inverted, p.dict, p.noDict = true, true, false
	}
	return p
}
