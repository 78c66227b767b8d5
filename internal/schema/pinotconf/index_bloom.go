package pinotconf

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// readBlooms reads bloomFilterColumns and bloomFilterConfigs of
// tableIndexConfig.
func (r *tableReader) readBlooms(o *object) {
	for _, column := range o.names("bloomFilterColumns") {
		r.setBloom(column, schema.BloomConfig{})
	}
	configs := o.child("bloomFilterConfigs")
	if configs == nil {
		return
	}
	for _, column := range slices.Sorted(maps.Keys(configs.keys)) {
		if c := configs.child(column); c != nil {
			r.readBloom(c, column)
		}
	}
}

// readBloom reads the parameters of one column's filter.
func (r *tableReader) readBloom(o *object, column string) {
	var c schema.BloomConfig
	if fpp, ok := o.fraction("fpp"); ok {
		c.FPP = fpp
	}
	if n, ok := o.integer("maxSizeInBytes", 0); ok {
		c.MaxBytes = n
	}
	disabled := o.boolean("disabled", false)
	o.ignore("loadOnHeap")
	o.done()
	if !disabled && column != "" {
		r.setBloom(column, c)
	}
}

// fraction reads a number in (0, 1).
func (o *object) fraction(key string) (float64, bool) {
	s, ok := o.str(key)
	if !ok {
		return 0, false
	}
	f, err := strconv.ParseFloat(strings.TrimSpace(s), 64)
	if err != nil || !(f > 0 && f < 1) {
		o.fail(key, "must be a number between 0 and 1, not %q", s)
		return 0, false
	}
	return f, true
}

// setBloom adds a filter. An empty config does not overwrite an existing one.
func (r *tableReader) setBloom(column string, c schema.BloomConfig) {
	ix := &r.cfg.Indexing
	if ix.Bloom == nil {
		ix.Bloom = map[string]schema.BloomConfig{}
	}
	if old, ok := ix.Bloom[column]; ok && c == (schema.BloomConfig{}) {
		c = old
	}
	ix.Bloom[column] = c
}

// blooms checks the columns of Bloom filters.
func (v *validator) blooms(ix *schema.IndexingConfig) {
	const path = "tableIndexConfig.bloomFilterColumns"
	names := slices.Sorted(maps.Keys(ix.Bloom))
	v.columns(path, names)
	for _, n := range names {
		if i := v.schema.Index(n); i >= 0 {
			if err := schema.CheckBloom(v.schema.Fields[i].Type); err != nil {
				v.fail("%s: %q: %w", path, n, err)
			}
		}
	}
}
