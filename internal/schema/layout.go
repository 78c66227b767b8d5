package schema

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
)

// Layout returns a hash of IndexingConfig and PartitionBy, which identifies how sealed segments
// should be encoded and indexed. It is "" without a config.
func (t *Table) Layout() string {
	if t.Config == nil {
		return ""
	}
	ix := t.Config.Indexing
	ix.Partition = nil // stream partitioning does not affect how a segment is encoded
	// Segments store this hash, so the JSON that is hashed must not change between releases. That
	// JSON has a top-level Bloom field after Range, although IndexingConfig holds Bloom filters in
	// Pruning. The struct below repeats the first five fields of IndexingConfig to put Bloom in
	// that position.
	bloom := ix.Pruning["bloom"]
	ix.Pruning = maps.Clone(ix.Pruning)
	maps.DeleteFunc(ix.Pruning, func(name string, columns IndexOptions) bool { return name == "bloom" || len(columns) == 0 })
	b, err := json.Marshal(struct {
		SortedColumn                              string
		Inverted, NoDictionary, Dictionary, Range []string
		Bloom                                     IndexOptions
		*IndexingConfig
		PartitionBy []PartitionTerm `json:",omitempty"`
	}{ix.SortedColumn, ix.Inverted, ix.NoDictionary, ix.Dictionary, ix.Range, bloom, &ix, t.PartitionBy()})
	if err != nil {
		return "" // unreachable: the config has no cycles, functions or channels
	}
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:8])
}

// For restricts the config to the columns of s, so that rows of an older schema are sealed without
// indexes on newer columns. A star-tree is dropped if any of its columns is missing.
func (ix *IndexingConfig) For(s *Schema) IndexingConfig {
	fields := make(map[string]*Field, len(s.Fields))
	for i := range s.Fields {
		fields[s.Fields[i].Name] = &s.Fields[i]
	}
	has := func(name string) bool { return fields[name] != nil }
	out := *ix
	if !has(ix.SortedColumn) {
		out.SortedColumn = ""
	}
	// Drop dictionaries and inverted indexes on columns whose type cannot be dictionary-encoded.
	// The config is valid for the current schema, but a column may have had another type in s.
	encodable := func(name string) bool { return has(name) && fields[name].Type.AllowsDictionary() }
	out.Inverted, out.NoDictionary = filterNames(ix.Inverted, encodable), filterNames(ix.NoDictionary, has)
	out.Dictionary, out.Range = filterNames(ix.Dictionary, encodable), filterNames(ix.Range, has)
	out.Text, out.FST, out.Geo = filterNames(ix.Text, has), filterNames(ix.FST, has), filterKeys(ix.Geo, has)
	out.JSON, out.Timestamps = filterKeys(ix.JSON, has), filterKeys(ix.Timestamps, has)
	out.Vector, out.JSONPaths = filterKeys(ix.Vector, has), filterKeys(ix.JSONPaths, has)
	out.Compression, out.Partition = filterKeys(ix.Compression, has), filterKeys(ix.Partition, has)
	out.Pruning = maps.Clone(ix.Pruning)
	for name, columns := range ix.Pruning {
		out.Pruning[name] = filterKeys(columns, has)
	}
	out.StarTrees = nil
	for _, t := range ix.StarTrees {
		if t.within(has) {
			out.StarTrees = append(out.StarTrees, t)
		}
	}
	return out
}

func (t *StarTreeConfig) within(has func(string) bool) bool {
	for _, m := range t.Metrics {
		if m.Column != "" && !has(m.Column) {
			return false
		}
	}
	return !slices.ContainsFunc(t.Dimensions, func(n string) bool {
		_, computed := ParseExpressionDimension(n) // the build skips the tree if the expression's column is missing
		return !computed && !has(n) && !has(baseColumn(n))
	})
}

// filterNames returns the names for which has is true, without copying if that is all of them.
func filterNames(names []string, has func(string) bool) []string {
	missing := func(n string) bool { return !has(n) }
	if !slices.ContainsFunc(names, missing) {
		return names
	}
	return slices.DeleteFunc(slices.Clone(names), missing)
}

func filterKeys[V any](m map[string]V, has func(string) bool) map[string]V {
	if len(m) == 0 {
		return m
	}
	out := maps.Clone(m)
	maps.DeleteFunc(out, func(n string, _ V) bool { return !has(n) })
	return out
}
