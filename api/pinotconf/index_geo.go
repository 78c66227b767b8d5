package pinotconf

import (
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
)

const finestH3 = 15

// addGeo registers a geo index. Its resolutions are read later.
func (r *tableReader) addGeo(column string) {
	ix := &r.cfg.Indexing
	if ix.Geo == nil {
		ix.Geo = map[string]schema.GeoIndexConfig{}
	}
	ix.Geo[column] = schema.GeoIndexConfig{}
}

// readGeoProperties reads the properties of a field with an H3 index.
func (r *tableReader) readGeoProperties(o *object, column string) {
	if c, ok := r.cfg.Indexing.Geo[column]; !ok || len(c.Resolutions) > 0 {
		return
	}
	p := o.child("properties")
	if p == nil {
		o.fail("properties", `resolutions is missing: an H3 index requires cell resolutions, such as "5,6"`)
		return
	}
	r.readResolutions(p, column, "resolutions")
	p.ignoreFilled(p.unreadKeys()...)
}

// readGeoIndex reads the object that configures an H3 index.
func (r *tableReader) readGeoIndex(o *object, column string) {
	key := "resolutions"
	if o.keys[key] == nil {
		key = "resolution"
	}
	if o.boolean("disabled", false) {
		o.silent(key)
	} else {
		r.addGeo(column)
		r.readResolutions(o, column, key)
	}
	o.done()
}

// readResolutions reads "5,6", 5 or [5, 6].
func (r *tableReader) readResolutions(o *object, column, key string) {
	var texts []string
	if _, isArray := o.keys[key].([]any); isArray {
		for _, v := range o.list(key) {
			s, _ := scalarText(v)
			texts = append(texts, s)
		}
	} else if s, ok := o.str(key); ok {
		texts = strings.Split(s, ",")
	}
	if len(texts) == 0 {
		o.fail(key, `is missing: an H3 index requires cell resolutions, such as "5,6"`)
		return
	}
	var c schema.GeoIndexConfig
	for _, s := range texts {
		n, err := strconv.Atoi(strings.TrimSpace(s))
		if err != nil || n < 0 || n > finestH3 {
			o.fail(key, "%q is not a valid H3 resolution (0 to %d)", s, finestH3)
			return
		}
		c.Resolutions = append(c.Resolutions, n)
	}
	slices.Sort(c.Resolutions)
	c.Resolutions = slices.Compact(c.Resolutions)
	r.cfg.Indexing.Geo[column] = c
	o.warn(key, "the geo index of %q uses S2 cells of about the size of H3 resolution %d; coarser resolutions need no separate index",
		column, c.Resolutions[len(c.Resolutions)-1])
}
