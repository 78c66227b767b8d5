// Package indextype is the registry of per-column index types. SQL, the catalog, table configs, the
// REST API, segment files and the executor derive their lists of indexes from it. CONTRIBUTING.md
// explains how to add a type.
package indextype

import (
	"slices"

	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/bloom"
)

// All lists the index types and must not be modified. Add a new type at the end, because the order
// determines the order of the buffers of pruning indexes in a segment file.
var All = []*segment.IndexType{
	Inverted,
	Range,
	bloom.Type,
	JSON,
	text,
	fst,
	geo,
	vector,
}

// Pruning lists the types in All that have a segment.PruningMethod.
var Pruning = slices.DeleteFunc(slices.Clone(All), func(t *segment.IndexType) bool { return t.Pruning == nil })

// ByName returns the type with the given Name, or nil.
func ByName(name string) *segment.IndexType {
	for _, t := range All {
		if name != "" && t.Name == name {
			return t
		}
	}
	return nil
}

// IsConfigsKey reports whether key is the ConfigsKey of a type. The value of such a key is an
// object whose keys are column names.
func IsConfigsKey(key string) bool {
	return key != "" && slices.ContainsFunc(All, func(t *segment.IndexType) bool { return t.ConfigsKey == key })
}
