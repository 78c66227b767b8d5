package ingest

import (
	"slices"

	"github.com/alluviumdb/alluvium/ingest/decode/jsonscan"
	"github.com/alluviumdb/alluvium/internal/hive"
)

// FileInfo describes the file that a record came from. Such a record is one row of the file,
// in Avro or JSON. FileInfo is immutable and shared by many records.
type FileInfo struct {
	// Row is the type of a row, or nil if the file is JSON or Avro. If it is set, the records are typed
	// JSON (see decode.JSONWriter), so that a decoder converts the values exactly as a batch load would.
	Row *ValueType
	// Partitions are the key=value directories in the file's path. They supply values for columns
	// that are missing from a record.
	Partitions []hive.Partition
}

// Text returns the record's value as users should see it, without the tags of typed JSON.
func (r *Record) Text() []byte {
	if r.File == nil || r.File.Row == nil {
		return r.Value
	}
	return slices.DeleteFunc(slices.Clone(r.Value), jsonscan.IsTag)
}

// ValueType is the structure of a value in a file.
type ValueType struct {
	Fields []FieldType // set for a struct
	Elem   *ValueType  // element type of a list
	Values *ValueType  // value type of a map
	// Unreadable, if set, is the reason why the value could not be read from the file and is
	// omitted from the records. A table that needs the value rejects these records.
	Unreadable error
}

// FieldType is a field of a struct.
type FieldType struct {
	Name string
	Type *ValueType
}
