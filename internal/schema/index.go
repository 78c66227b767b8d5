package schema

import (
	"errors"
	"fmt"
)

// IndexingConfig specifies how columns are stored and indexed.
type IndexingConfig struct {
	SortedColumn string
	Inverted     []string
	NoDictionary []string
	Dictionary   []string // columns that must be dictionary-encoded
	Range        []string // range indexes
	JSON         map[string]JSONIndexConfig
	JSONPaths    map[string][]string          `json:",omitempty"` // indexed paths such as $.a.b, by jsonb column
	Text         []string                     `json:",omitempty"` // full-text indexes
	FST          []string                     `json:",omitempty"` // Pinot's FST indexes, implemented as sorted dictionaries
	Geo          map[string]GeoIndexConfig    `json:",omitempty"`
	Vector       map[string]VectorIndexConfig `json:",omitempty"`
	Timestamps   map[string][]Granularity     `json:",omitempty"` // timestamp indexes, by column
	// Compression maps a column without a dictionary to its compression codec.
	Compression map[string]string
	// Partition maps a column to the function that derives a row's stream partition from the
	// column's value.
	Partition map[string]Partitioning
	StarTrees []StarTreeConfig `json:",omitempty"`
	// Pruning configures the indexes that let queries skip data, such as Bloom filters. It maps the
	// name of an index type to the indexed columns and their options. See segment.PruningMethod.
	Pruning map[string]IndexOptions `json:",omitempty"`
	// DefaultStarTree enables a star-tree index whose dimensions are chosen automatically for each
	// segment.
	DefaultStarTree bool `json:",omitempty"`
	// KeepNulls stores a missing value as NULL instead of as the field's default. It is Pinot's
	// nullHandlingEnabled; Table.FillsDefault has the exact rules.
	KeepNulls bool `json:",omitempty"`
}

// IndexOptions maps each column with an index of one type to the options of that index. The index
// type defines the Go type of the options.
type IndexOptions map[string]any

// GeoIndexConfig is Pinot's configuration of an H3 index.
type GeoIndexConfig struct {
	Resolutions []int // H3 resolutions, from 0 to 15
}

// CheckGeoIndex returns an error if t does not support a geo index.
func CheckGeoIndex(t Type) error {
	if t.ID == TypeBytea && !t.List {
		return nil
	}
	return fmt.Errorf("an H3 index is not supported on type %s; it requires a BYTES column of ST_POINT values", DataTypeName(t))
}

// JSONIndexConfig limits which parts of a document a JSON index covers.
type JSONIndexConfig struct {
	MaxLevels     int // maximum depth of objects and arrays; 0 means unlimited
	ExcludeArrays bool
	// IncludePaths and ExcludePaths select subtrees, such as $.a.b[*]. They are mutually exclusive.
	IncludePaths, ExcludePaths []string
	ExcludeFields              []string
}

// CheckJSONIndex returns an error if t does not support a JSON index.
func CheckJSONIndex(t Type) error {
	if !t.List && (t.ID == TypeJSON || t.ID == TypeJSONB || t.ID == TypeText || t.ID == TypeVarchar) {
		return nil
	}
	return fmt.Errorf("a JSON index is not supported on type %s; it requires JSON or STRING", DataTypeName(t))
}

// CheckTextIndex returns an error if t does not support a text index.
func CheckTextIndex(t Type) error {
	if IsString(t) || !t.List && t.ID == TypeJSON {
		return nil
	}
	return fmt.Errorf("a text index is not supported on type %s; it requires STRING or JSON", DataTypeName(t))
}

// IsString reports whether t is a scalar text or varchar.
func IsString(t Type) bool { return !t.List && (t.ID == TypeText || t.ID == TypeVarchar) }

// Distance is a vector distance metric. The values are part of the segment format.
type Distance uint8

// The supported distance metrics.
const (
	DistanceL2           Distance = 1 // Euclidean
	DistanceCosine       Distance = 2 // based on the angle between the vectors
	DistanceInnerProduct Distance = 3 // the larger the product, the nearer
)

// String returns the metric's name in Pinot table configs.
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

// VectorIndexConfig configures an HNSW index for nearest-neighbor search.
type VectorIndexConfig struct {
	Distance Distance
	// Dimensions is the length of the vectors. If it is 0, each segment uses the most common length
	// among its rows.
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

// CheckVectorIndex returns an error if t does not support a vector index.
func CheckVectorIndex(t Type) error {
	if t.List && t.Elem().Kind() == KindFloat32 {
		return nil
	}
	return fmt.Errorf("a vector index is not supported on type %s; it requires real[]", t)
}

// CheckRange returns an error if t does not support a range index. raw means no dictionary.
func CheckRange(t Type, raw bool) error {
	switch t.Kind() {
	case KindInt32, KindInt64, KindFloat32, KindFloat64:
		return nil
	case KindList:
		return errors.New("a range index on a multi-value column is not supported")
	case KindBool:
		return errors.New("a range index on BOOLEAN is not supported; use an inverted index")
	}
	switch {
	case t.ID == TypeJSON || t.ID == TypeJSONB || t.ID == TypeInterval || t.ID == TypeChar:
		return fmt.Errorf("a range index on %s is not supported, because its storage order differs from its sort order", DataTypeName(t))
	case raw:
		return fmt.Errorf("a range index on %s requires a dictionary, but the column is in noDictionaryColumns", DataTypeName(t))
	}
	return nil
}

// AllowsDictionary reports whether values of the type, or its elements, can be dictionary-encoded.
// Intervals cannot, because values such as '1 month' and '30 days' compare equal but must remain
// distinct.
func (t Type) AllowsDictionary() bool { return t.ID != TypeInterval }
