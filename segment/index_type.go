package segment

import (
	"maps"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// IndexType describes one kind of per-column index, like PostgreSQL's IndexAmRoutine or Pinot's
// IndexType. Package segment/indextype lists the types. Exactly one of Pruning and BuiltinColumns
// is set. A type is unavailable in any interface for which its name or key is empty.
type IndexType struct {
	// Name is the access method in CREATE INDEX, in lower case. For a pruning index, it is also the
	// name in fieldConfigList and in ColumnMeta.Indexes.
	Name string
	// OID identifies the access method in pg_am. It is set if Name is.
	OID uint32
	// Title is the noun in errors and in EXPLAIN ANALYZE, such as "bloom filter". It is required.
	Title string
	// TableOption is the SQL table option, in WITH (…), that lists the indexed columns. It is the
	// SQL equivalent of ColumnsKey.
	TableOption string
	// RESTName is the name in GET /tables/{table}/indexes. It is required.
	RESTName string

	// ColumnsKey is the key in tableIndexConfig that lists the indexed columns.
	ColumnsKey string
	// ConfigsKey is the key in tableIndexConfig that maps column names to options.
	ConfigsKey string
	// FieldConfigLabel names the index in config errors, instead of ColumnsKey. It is set for index
	// types that a Pinot table config declares only in its fieldConfigList section.
	FieldConfigLabel string

	// CheckType returns an error if a column of type t cannot have the index. raw is true if the
	// config disables the column's dictionary. A nil CheckType accepts every column.
	CheckType func(t schema.Type, raw bool) error

	// Pruning implements an index that lets queries skip whole segments.
	Pruning *PruningMethod
	// BuiltinColumns returns the columns that have this index in ix. It is set only for built-in
	// index types, which have a dedicated field in IndexingConfig and dedicated code in the segment
	// builder, the readers and the executor.
	BuiltinColumns func(ix *schema.IndexingConfig) []string
}

// Columns returns the columns that have the index in ix. The caller must not modify the result.
func (t *IndexType) Columns(ix *schema.IndexingConfig) []string {
	if t.Pruning == nil {
		return t.BuiltinColumns(ix)
	}
	return slices.Sorted(maps.Keys(ix.Pruning[t.Name]))
}

// CheckColumn returns an error if f, stored as ix specifies, cannot have the index.
func (t *IndexType) CheckColumn(f *schema.Field, ix *schema.IndexingConfig) error {
	if t.CheckType == nil {
		return nil
	}
	return t.CheckType(f.Type, slices.Contains(ix.NoDictionary, f.Name))
}

// PruningMethod configures, builds and opens a PruningIndex, which occupies one buffer of a column
// in a sealed segment. The type's CheckType must reject list and JSON columns, whose values are
// stored in child columns.
type PruningMethod struct {
	// Role is the number of the buffer's role in the file format. Numbers are never reused.
	Role uint8
	// DefaultOptions applies to a column that is listed without options.
	DefaultOptions any
	// ReadOptions returns one column's options, with the Go type of DefaultOptions. Their JSON
	// encoding is hashed into Table.Layout, so a change to it rebuilds every indexed segment. Both
	// fields are nil if the type has no options.
	ReadOptions func(r IndexOptionReader) any
	// Build returns the buffer for a flat vector of a column's values. If distinct is true, the
	// vector has no duplicates and no NULLs. Build must be deterministic, because replicas compare
	// the checksums of their segments, and must not modify values.
	Build func(values *column.Vector, distinct bool, options any) []byte
	// Open returns the index in buf, which it may use in place. It must return ErrCorrupt for any
	// buffer on which a lookup could panic.
	Open func(buf []byte) (PruningIndex, error)
}

// IndexOptionReader reads the JSON object that configures one column's index. Its methods return 0
// for an absent key. An invalid value, or a key that is never read, is reported to the user.
type IndexOptionReader interface {
	// Fraction reads a number in [1e-9, 1).
	Fraction(key string) float64
	// Integer reads a non-negative integer.
	Integer(key string) int
	// Ignore accepts keys with a warning that they have no effect.
	Ignore(keys ...string)
}

// PruningIndex summarizes the values of a column, so that a query with an equality or IN predicate
// can skip the segment. It must be safe for concurrent use.
type PruningIndex interface {
	// MayContain reports whether a row may equal v, which has the representation of the column's
	// type. There are no false negatives.
	MayContain(v column.Value) bool
	// Verify returns ErrCorrupt if MayContain is false for a non-NULL row of a flat vector.
	Verify(values *column.Vector) error
}

// PruningIndexed is a segment whose columns may have pruning indexes. An index is read without
// opening its column, which makes segment pruning cheap.
type PruningIndexed interface {
	// PruningIndex returns a column's index of the registered pruning type t, nil if it has none,
	// and ErrCorrupt if its buffer is damaged.
	PruningIndex(t *IndexType, columnID uint32) (PruningIndex, error)
}
