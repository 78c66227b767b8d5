package pinotconf

import (
	"maps"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/schema"
)

var distances = map[string]schema.Distance{
	"EUCLIDEAN":     schema.DistanceL2,
	"L2":            schema.DistanceL2,
	"COSINE":        schema.DistanceCosine,
	"INNER_PRODUCT": schema.DistanceInnerProduct,
	"DOT_PRODUCT":   schema.DistanceInnerProduct,
}

// addVector registers a vector index with default settings.
func (r *tableReader) addVector(column string) {
	ix := &r.cfg.Indexing
	if ix.Vector == nil {
		ix.Vector = map[string]schema.VectorIndexConfig{}
	}
	ix.Vector[column] = schema.VectorIndexConfig{Distance: schema.DistanceCosine, Links: schema.DefaultVectorLinks, Breadth: schema.DefaultVectorBreadth}
}

// readVectorProperties reads the properties of a field with a vector index.
func (r *tableReader) readVectorProperties(o *object, column string) {
	if _, ok := r.cfg.Indexing.Vector[column]; !ok || o.taken["properties"] {
		return
	}
	if p := o.child("properties"); p != nil {
		r.readVectorSettings(p, column)
		p.done()
	}
}

// readVectorIndex reads the object that configures a vector index.
func (r *tableReader) readVectorIndex(o *object, column string) {
	if o.boolean("disabled", false) {
		delete(r.cfg.Indexing.Vector, column)
		return
	}
	r.addVector(column)
	r.readVectorProperties(o, column)
	r.readVectorSettings(o, column)
	o.done()
}

func (r *tableReader) readVectorSettings(o *object, column string) {
	c := r.cfg.Indexing.Vector[column]
	switch kind, _ := o.str("vectorIndexType"); strings.ToUpper(kind) {
	case "", "HNSW":
	case "IVF_FLAT", "IVF_PQ", "IVF_ON_DISK":
		o.warn("vectorIndexType", "the vector index of %q uses HNSW instead of the requested type; HNSW supports the same queries", column)
	default:
		o.fail("vectorIndexType", "unknown type %q; use HNSW", kind)
	}
	if name, ok := o.str("vectorDistanceFunction"); ok {
		if c.Distance, ok = distances[strings.ToUpper(name)]; !ok {
			o.fail("vectorDistanceFunction", "unknown distance function %q; valid values: %s", name, strings.Join(slices.Sorted(maps.Keys(distances)), ", "))
		}
	}
	o.bounded("vectorDimension", 1, schema.MaxVectorDimensions, &c.Dimensions)
	o.bounded("maxCon", 2, schema.MaxVectorLinks, &c.Links)
	o.bounded("beamWidth", 1, schema.MaxVectorBreadth, &c.Breadth)
	o.silent("version")
	o.ignore("maxDimensions", "maxBufferSizeMB", "useCompoundFile", "mode", "commit", "commitIntervalMs", "commitDocs", "storeInSegmentFile",
		"quantizer", "nlist", "trainSampleSize", "trainingSeed", "minRowsForIndex", "pqM", "pqNbits")
	r.cfg.Indexing.Vector[column] = c
}

// bounded reads an integer in [lo, hi] into dst, which is unchanged if the key is absent.
func (o *object) bounded(key string, lo, hi int, dst *int) {
	switch n, ok := o.integer(key, lo); {
	case ok && n > hi:
		o.fail(key, "must be at most %d, not %d", hi, n)
	case ok:
		*dst = n
	}
}
