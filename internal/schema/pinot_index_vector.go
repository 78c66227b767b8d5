package schema

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Distance is a vector distance metric. The values are part of the segment format.
type Distance uint8

// The distances.
const (
	DistanceL2           Distance = 1 // Euclidean
	DistanceCosine       Distance = 2 // the angle
	DistanceInnerProduct Distance = 3 // the larger the product, the nearer
)

// String returns the name that Pinot's configs have for the distance.
func (d Distance) String() string {
	switch d {
	case DistanceL2:
		return "EUCLIDEAN"
	case DistanceCosine:
		return "COSINE"
	case DistanceInnerProduct:
		return "INNER_PRODUCT"
	}
	return fmt.Sprintf("distance(%d)", uint8(d))
}

var distances = map[string]Distance{
	"EUCLIDEAN": DistanceL2, "L2": DistanceL2, "COSINE": DistanceCosine, "INNER_PRODUCT": DistanceInnerProduct, "DOT_PRODUCT": DistanceInnerProduct,
}

// VectorIndexConfig configures an HNSW index for nearest-neighbor search.
type VectorIndexConfig struct {
	Distance Distance
	// Dimensions is the length of the vectors; 0 means the one that most rows of a segment have.
	Dimensions int
	// Links is HNSW's M: the neighbors per node in upper layers. The base layer has twice as many.
	Links int
	// Breadth is HNSW's efConstruction: the candidate list size during construction.
	Breadth int
}

// Defaults and bounds of vector indexes.
const (
	DefaultVectorLinks   = 16
	DefaultVectorBreadth = 100
	MaxVectorLinks       = 512
	MaxVectorBreadth     = 3200
	MaxVectorDimensions  = 16000
)

// addVector registers a vector index with default settings.
func (r *tableReader) addVector(column string) {
	ix := &r.cfg.Indexing
	if ix.Vector == nil {
		ix.Vector = map[string]VectorIndexConfig{}
	}
	ix.Vector[column] = VectorIndexConfig{Distance: DistanceCosine, Links: DefaultVectorLinks, Breadth: DefaultVectorBreadth}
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
		o.warn("vectorIndexType", "the vector index of %q uses HNSW, which supports the same queries", column)
	default:
		o.fail("vectorIndexType", "unknown type %q; use HNSW", kind)
	}
	if name, ok := o.str("vectorDistanceFunction"); ok {
		if c.Distance, ok = distances[strings.ToUpper(name)]; !ok {
			o.fail("vectorDistanceFunction", "unknown distance %q; valid values: %s", name, strings.Join(slices.Sorted(maps.Keys(distances)), ", "))
		}
	}
	o.bounded("vectorDimension", 1, MaxVectorDimensions, &c.Dimensions)
	o.bounded("maxCon", 2, MaxVectorLinks, &c.Links)
	o.bounded("beamWidth", 1, MaxVectorBreadth, &c.Breadth)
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

func (v *validator) vectorIndexes(ix *IndexingConfig) {
	const path = "fieldConfigList: vector index"
	names := slices.Sorted(maps.Keys(ix.Vector))
	v.columns(path, names)
	for _, n := range names {
		if i := v.schema.Index(n); i >= 0 {
			if err := CheckVectorIndex(v.schema.Fields[i].Type); err != nil {
				v.fail("%s: %q: %w", path, n, err)
			}
		}
	}
}

// CheckVectorIndex returns an error if t does not support a vector index.
func CheckVectorIndex(t Type) error {
	if t.List && t.Elem().Kind() == KindFloat32 {
		return nil
	}
	return fmt.Errorf("a vector index is not supported on type %s; it requires real[] (FLOAT with singleValueField false)", t)
}
