package build

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
	"github.com/alluviumdb/alluvium/segment/indextype"
)

// plan holds the encoding and index options of one column.
type plan struct {
	yielder
	grow          func(bytes int64) error // builder.grow; nil for hidden columns, whose indexes have predictable sizes
	field         *schema.Field
	sorted        bool // true if the segment's rows are sorted by this column
	inverted      bool
	dict          bool // force a dictionary
	noDict        bool
	lookedUp      bool // the column is part of a unique key; see schema.Table.LooksUp
	ranges        bool
	granularities []schema.Granularity
	pruning       []pruningPlan
	json          *segment.JSONOptions
	chunkBytes    int        // chunk size of the chunked encoding; 0 for the default
	indexedPaths  [][]string // JSON paths to index in a jsonb column
	text          bool
	maxBytes      int64 // the memory that the column's optional parts may take (see Config.Memory); 0 for no limit
	geo           bool
	geoLevel      int                       // S2 cell level
	vector        *schema.VectorIndexConfig // options of the vector index, or nil if there is none
	codec         encoding.Codec
	hasCodec      bool
	elements      elementPlan // encoding options for the elements of a list column
	// bases holds columns that are already written. If one of them functionally determines this
	// column, this column can be stored as a lookup table. bases may be nil.
	bases  *bases
	loaded *data // the column's data, if sortRows has already loaded it
}

// CheckConfig validates the schema and indexing config of t for a build and returns all errors
// joined.
func CheckConfig(t *schema.Table) error {
	_, err := planColumns(t)
	return err
}

// planColumns returns the plan of each field in the order of the schema.
func planColumns(t *schema.Table) ([]plan, error) {
	if t == nil || t.Schema == nil {
		return nil, errors.New("build: no schema")
	}
	var ix schema.IndexingConfig
	if t.Config != nil {
		ix = t.Config.Indexing
	}
	errs := []error{checkColumns(t.Schema, &ix)}
	plans := make([]plan, len(t.Schema.Fields))
	ids := map[uint32]bool{0: true, segment.SeqColumnID: true}
	for i := range plans {
		f := &t.Schema.Fields[i]
		if ids[f.ID] {
			errs = append(errs, fmt.Errorf("build: column %q has a missing or duplicate id (%d)", f.Name, f.ID))
		}
		ids[f.ID] = true
		p, err := planColumn(f, &ix)
		p.lookedUp = t.LooksUp(f)
		plans[i], errs = p, append(errs, err)
	}
	return plans, errors.Join(errs...)
}

// checkColumns rejects references to unknown columns, and indexes on unsupported types.
func checkColumns(s *schema.Schema, ix *schema.IndexingConfig) error {
	var errs []error
	check := func(what string, names ...string) {
		for _, n := range names {
			if n != "" && s.Index(n) < 0 {
				errs = append(errs, fmt.Errorf("build: %s: column %q does not exist", what, n))
			}
		}
	}
	check("sortedColumn", ix.SortedColumn)
	check("noDictionaryColumns", ix.NoDictionary...)
	check("dictionary columns", ix.Dictionary...)
	check("timestampConfig", slices.Collect(maps.Keys(ix.Timestamps))...)
	for _, t := range indextype.All {
		for _, name := range t.Columns(ix) {
			check(cmp.Or(t.FieldConfigLabel, t.ColumnsKey), name)
			if i := s.Index(name); i >= 0 {
				if err := t.CheckColumn(&s.Fields[i], ix); err != nil {
					errs = append(errs, segment.Unsupportedf("%s of column %q: %v", t.Title, name, err))
				}
			}
		}
	}
	return errors.Join(errs...)
}

func planColumn(f *schema.Field, ix *schema.IndexingConfig) (plan, error) {
	p := plan{
		field:    f,
		sorted:   f.Name == ix.SortedColumn,
		inverted: slices.Contains(ix.Inverted, f.Name),
		noDict:   slices.Contains(ix.NoDictionary, f.Name),
		dict:     slices.Contains(ix.Dictionary, f.Name) || slices.Contains(ix.FST, f.Name) || f.Type.ID == schema.TypeSymbol,
		codec:    encoding.CodecLZ4,
	}
	p.dict = p.dict || p.inverted || isStarTreeDimension(ix, f.Name) || f.Type.Kind() == schema.KindBool
	if slices.Contains(ix.Range, f.Name) {
		p.ranges = true
		p.dict = p.dict || !hasRangeKey(f.Type.Kind())
	}
	if p.granularities = ix.Timestamps[f.Name]; len(p.granularities) > 0 {
		if err := schema.CheckTimestampIndex(f.Type); err != nil {
			return p, segment.Unsupportedf("cannot build a timestamp index on column %q: %v", f.Name, err)
		}
	}
	for _, t := range indextype.Pruning {
		if options, ok := ix.Pruning[t.Name][f.Name]; ok {
			p.pruning = append(p.pruning, pruningPlan{t.Pruning, options})
		}
	}
	if name, ok := ix.Compression[f.Name]; ok {
		c, err := encoding.ParseCodec(name)
		if err != nil {
			return p, fmt.Errorf("column %q: %w", f.Name, err)
		}
		p.codec, p.hasCodec = c, true
	}
	var err error
	if p.json, err = planJSON(f, ix); err != nil {
		return p, err
	}
	if p.indexedPaths, err = planPathIndexes(f, ix); err != nil {
		return p, err
	}
	p.text = slices.Contains(ix.Text, f.Name)
	p.geoLevel, p.geo = planGeo(f, ix)
	if c, ok := ix.Vector[f.Name]; ok {
		p.vector = &c
	}
	k := f.Type.Kind()
	if k == schema.KindList {
		return p, p.planList()
	}
	if noDictKind(k) {
		p.noDict = true
	}
	switch {
	case k == schema.KindInvalid:
		return p, fmt.Errorf("build: column %q has no type", f.Name)
	case p.noDict && p.inverted:
		return p, segment.Unsupportedf("column %q cannot have an inverted index because it has no dictionary", f.Name)
	case p.noDict && p.dict && k != schema.KindBool:
		return p, segment.Unsupportedf("column %q of type %v cannot have a dictionary because it uses raw encoding", f.Name, f.Type)
	}
	if k == schema.KindBool {
		p.noDict = false // booleans are always stored as one-bit dictionary ids
	}
	// A codec on a string column selects compressed chunks instead of a dictionary, unless a
	// dictionary is forced.
	if p.hasCodec && k == schema.KindBytes && !p.dict {
		p.noDict = true
	}
	return p, nil
}

// noDictKind reports whether a kind is never dictionary-encoded at the level of
// the column: different intervals may compare equal, and lists have no order
// of their own (their elements may have a dictionary).
func noDictKind(k schema.Kind) bool { return k == schema.KindInterval || k == schema.KindList }

// cardinalityLimit returns the maximum number of distinct values for which dictionary encoding is
// considered, given the row count. It ignores how the input was encoded, so that the same rows
// always produce the same segment.
func (p *plan) cardinalityLimit(rows int) int {
	if p.dict || p.field.Type.Kind() == schema.KindBytes {
		return rows
	}
	if p.sorted {
		return max(256, rows/2)
	}
	return max(256, rows/4)
}
