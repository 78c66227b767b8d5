package segment

import (
	"context"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// JSONType classifies a JSON value. The numbers are part of the segment format.
type JSONType uint8

// The JSON types.
const (
	JSONString JSONType = iota
	JSONInt             // a number written exactly like an int64: 1, but not 1.0
	JSONBool
	JSONNull
	JSONNumber // any other number
	JSONArray
	JSONObject
	NumJSONTypes
)

// ColumnType returns the type of the sub-column that stores values of type t. Strings are stored
// without quotes and escapes.
func (t JSONType) ColumnType() schema.Type {
	switch t {
	case JSONString:
		return schema.Text
	case JSONInt:
		return schema.Int64
	case JSONBool:
		return schema.Bool
	}
	return schema.JSONB
}

// FirstSubColumnID is the first id of the hidden columns that store parts of jsonb columns. These
// ids are local to a segment.
const FirstSubColumnID = hiddenColumns | 1<<30

// JSONPath describes the values at one path of a jsonb column in one segment.
type JSONPath struct {
	// Keys are the object keys from the root. A path never passes through an array.
	Keys []string
	// Counts is the number of rows per type, including rows that a mask or a view hides.
	Counts [NumJSONTypes]uint32
	// Columns is the id of the sub-column per type, or 0 if there is none. A sub-column has one row
	// per document, and is NULL unless the path has a value of that type. Objects have no sub-column.
	Columns [NumJSONTypes]uint32
	// Floats and Scales are the ids of two sub-columns that store each number at the path as a
	// float8 and a count of fractional digits, from which package jsonnum restores the exact
	// number. Both are 0 if the path has no JSONNumber, or has a number that cannot be stored this
	// way. If they are set, Columns[JSONNumber] may be 0.
	Floats, Scales uint32
	// Times is the id of a timestamptz sub-column that holds a copy of each string at the path, read
	// in UTC. It is 0 unless all the strings are ISO 8601 dates or timestamps. Zones describes them.
	Times uint32
	Zones ZoneSet
	// Queried is true if the path has sub-columns because it was a QueriedPath when the segment was built.
	Queried bool
}

// QueriedPath is a path that queries read in a json or jsonb column. It gets sub-columns before the
// paths that are merely frequent.
type QueriedPath struct {
	Column uint32 // the column's id
	Keys   []string
}

// MaxQueriedPaths limits the queried paths that a server tracks per table, and that get sub-columns per column.
const MaxQueriedPaths = 128

// ZoneSet tells how the timestamps at a path state their time zone.
type ZoneSet uint8

// The members of a ZoneSet. A timestamp with the offset zero is in neither.
const (
	ZoneMissing ZoneSet = 1 << iota // some timestamp has no offset
	ZoneShifted                     // some timestamp has an offset other than zero
)

// JSONPaths reads a jsonb column by path. It is safe for concurrent use. The seg arguments are the
// segment of the column, or a view that exposes its hidden columns.
type JSONPaths interface {
	// Lookup describes a path. If ok is true, every value other than an object is in a sub-column,
	// and zero Counts prove that the path is absent. Otherwise the path must be read with Open.
	//
	// A sealed segment does no I/O. A consuming segment extracts the path from the rows added since
	// the last lookup, and does not list its sub-columns in Metadata.Columns.
	Lookup(ctx context.Context, keys []string) (path JSONPath, ok bool, err error)
	// Open returns a reader of any path. It opens columns at their first use.
	Open(seg Segment, keys []string) JSONReader
	// Inputs returns the ids of the columns that the reader of a path may read.
	Inputs(keys []string) []uint32
}

// JSONReader reads the values at one path as jsonb, with NULL where the path is missing. The
// methods behave like those of Column and are safe for concurrent use.
type JSONReader interface {
	Read(from uint32, n int, dst *column.Vector) error
	Gather(docs []uint32, dst *column.Vector) error
}
