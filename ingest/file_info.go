package ingest

import "github.com/alluviumdb/alluvium/internal/hive"

// FileInfo describes the file that a record came from. Such a record is one row of the file,
// in Avro or JSON. FileInfo carries the type information that JSON loses, so that a decoder
// converts the values exactly as a batch load of the file would. It is immutable and shared by many
// records.
type FileInfo struct {
	// Row is the type of a row, or nil if the file is JSON or Avro.
	Row *ValueType
	// Partitions are the key=value directories in the file's path. They supply values for columns
	// that are missing from a record.
	Partitions []hive.Partition
}

// ValueKind is the original type, in the file, of a value that a record carries as a JSON string or
// number.
type ValueKind uint8

// The kinds of values, with their JSON form.
const (
	PlainValue     ValueKind = iota // no type beyond the JSON type
	TextValue                       // a string
	CellValue                       // a string that holds a CSV cell
	DocumentValue                   // a string that contains JSON
	BinaryValue                     // a string of \x and hexadecimal digits
	UUIDValue                       // a string in the standard form
	DateValue                       // an ISO 8601 string
	TimeValue                       // an ISO 8601 string
	TimestampValue                  // an ISO 8601 string, in UTC if it has no offset
	Float32Value                    // a number, or a string for NaN and the infinities
	Float64Value                    // a number, or a string for NaN and the infinities
)

// ValueType is the type of a value in a file. Types may be recursive.
type ValueType struct {
	Kind   ValueKind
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
