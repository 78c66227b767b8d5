package pinotconf

import (
	"maps"
	"slices"

	"github.com/alluviumdb/alluvium/internal/json/jsonmatch"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// readJSONIndexes reads jsonIndexColumns, jsonIndexConfigs and jsonPathIndexes of
// tableIndexConfig.
func (r *tableReader) readJSONIndexes(o *object) {
	for _, column := range o.names("jsonIndexColumns") {
		r.addJSON(column, schema.JSONIndexConfig{})
	}
	r.readPathIndexes(o.child("jsonPathIndexes"))
	configs := o.child("jsonIndexConfigs")
	if configs == nil {
		return
	}
	for _, column := range slices.Sorted(maps.Keys(configs.keys)) {
		if c := configs.child(column); c != nil {
			r.readJSONIndex(c, column)
		}
	}
}

// readPathIndexes reads a map from columns to lists of paths. o may be nil.
func (r *tableReader) readPathIndexes(o *object) {
	if o == nil {
		return
	}
	r.cfg.Indexing.JSONPaths = map[string][]string{}
	for _, column := range slices.Sorted(maps.Keys(o.keys)) {
		r.cfg.Indexing.JSONPaths[column] = o.names(column)
	}
}

// maxPathIndexes limits the indexed JSON paths per column, because each indexed path is always
// stored as separate sub-columns.
const maxPathIndexes = 64

func (v *validator) pathIndexes(ix *schema.IndexingConfig) {
	const key = "tableIndexConfig.jsonPathIndexes"
	names := slices.Sorted(maps.Keys(ix.JSONPaths))
	v.columns(key, names)
	for _, n := range names {
		if i := v.schema.Index(n); i >= 0 && v.schema.Fields[i].Type != schema.JSONB {
			v.fail("%s: column %q is not of type jsonb", key, n)
		}
		if len(ix.JSONPaths[n]) > maxPathIndexes {
			v.fail("%s: column %q has more than %d indexed paths", key, n, maxPathIndexes)
		}
		for _, p := range ix.JSONPaths[n] {
			if _, err := jsonmatch.ParseKeys(p); err != nil {
				v.fail("%s: %q: %v", key, n, err)
			}
		}
	}
}

func (r *tableReader) addJSON(column string, c schema.JSONIndexConfig) {
	ix := &r.cfg.Indexing
	if ix.JSON == nil {
		ix.JSON = map[string]schema.JSONIndexConfig{}
	}
	ix.JSON[column] = c
}

// maxJSONIndexPaths limits each list of paths or fields, because a build compares every distinct path of the
// documents with each entry.
const maxJSONIndexPaths = 256

// readJSONIndex reads the object that configures one index.
func (r *tableReader) readJSONIndex(o *object, column string) {
	if o.boolean("disabled", false) {
		o.silent("maxLevels", "excludeArray", "disableCrossArrayUnnest", "includePaths", "excludePaths", "excludeFields",
			"indexPaths", "maxValueLength", "skipInvalidJson", "maxBytesSize")
		o.done()
		return
	}
	var c schema.JSONIndexConfig
	if n, ok := o.integer("maxLevels", -1); ok {
		c.MaxLevels = max(n, 0)
	}
	c.ExcludeArrays = o.boolean("excludeArray", false)
	names := func(key string) []string {
		list := o.names(key)
		if len(list) > maxJSONIndexPaths {
			o.fail(key, "has %d entries, but the limit is %d", len(list), maxJSONIndexPaths)
		}
		return list
	}
	c.IncludePaths, c.ExcludePaths, c.ExcludeFields = names("includePaths"), names("excludePaths"), names("excludeFields")
	if len(c.IncludePaths) > 0 && len(c.ExcludePaths) > 0 {
		o.fail("excludePaths", "cannot be combined with includePaths")
	}
	if o.boolean("disableCrossArrayUnnest", false) {
		o.warn("disableCrossArrayUnnest",
			"has no effect: the index never stores the cross product of sibling arrays, and predicates over several arrays still work")
	}
	if n, ok := o.integer("maxValueLength", 0); ok && n > 0 {
		o.fail("maxValueLength", "is not supported: values are always indexed in full")
	}
	o.reject("indexPaths")
	o.ignore("skipInvalidJson", "maxBytesSize")
	o.done()
	r.addJSON(column, c)
}

func (v *validator) jsonIndexes(ix *schema.IndexingConfig) {
	v.pathIndexes(ix)
	const path = "tableIndexConfig.jsonIndexColumns"
	for n, c := range ix.JSON {
		for _, p := range slices.Concat(c.IncludePaths, c.ExcludePaths) {
			if _, err := jsonmatch.ParsePath(p); err != nil {
				v.fail("%s: %q: %v", path, n, err)
			}
		}
	}
}
