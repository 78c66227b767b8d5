// Package decode turns raw stream records into typed column vectors against a
// schema. It knows record formats, JSON paths, type coercions and time
// formats; it knows nothing of streams, segments or queries.
//
// A decoder is a pure function of the record's bytes, the stream's record
// timestamp and the schema: it never reads the wall clock and never depends on
// what it decoded before, so that replicas agree. The caches that it keeps
// (expected field order, last parsed time) change its speed only.
package decode

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// DefaultMaxDepth is the nesting of objects and arrays that a record may have
// when Options.MaxDepth is zero.
const DefaultMaxDepth = 256

// BytesFormat says how BYTES values are written in text records.
type BytesFormat uint8

// The formats of BYTES values.
const (
	BytesHex    BytesFormat = iota // pairs of hexadecimal digits, as Pinot writes them; a leading \x is allowed
	BytesBase64                    // RFC 4648, with or without padding
)

// Options configure a decoder. The zero value is useful.
type Options struct {
	// TimeColumn names the table's time column: a record without a value for
	// it is rejected. Empty means that the table has none.
	TimeColumn string
	// MaxRecordBytes rejects longer records; 0 means no limit.
	MaxRecordBytes int
	// MaxDepth bounds nesting; 0 means DefaultMaxDepth.
	MaxDepth int
	// IgnoreCase lets a record's key match a field whose name differs only by
	// case when no key matches exactly. Fields without upper-case letters always do.
	IgnoreCase bool
	// Bytes is the format of BYTES values.
	Bytes BytesFormat
	// FillDefault tells for which fields a missing value is the field's default;
	// nil means for none.
	FillDefault func(*schema.Field) bool
	// Runs asks for the columns as Decoded.Runs: texts of a record that repeat for each of its rows are
	// there once, with the places of those of the rows.
	Runs bool
	// Unknown, if set, is told of the keys of records that no field takes or looks
	// into, at least once each. It must not keep them.
	Unknown func(key []byte)
	// Lenient keeps a row of which a value does not fit its field, without the value.
	Lenient bool
	// Strict names the fields that are exempt from Lenient.
	Strict map[string]bool
	// Delimiter, if set, lets a field with a path also take the key that is its keys joined by this.
	Delimiter string
	// Format is what binary records and CSV do not tell of themselves.
	Format schema.RecordFormat
	// ParseSQL, if set, parses the text of types that have no form in JSON, such as interval and inet.
	ParseSQL func(text []byte, t schema.Type) (column.Value, error)
}

// LenientFor reports whether a row is kept if its value for a field is invalid.
func (o *Options) LenientFor(f *schema.Field) bool { return o.Lenient && !o.Strict[f.Name] }

// factories holds the record formats by name.
var factories = map[string]func(*schema.Schema, Options) (ingest.Decoder, error){
	"json": NewJSON, "debezium": NewDebezium, "avro": newAvro, "protobuf": newProtobuf, "csv": newCSV,
}

// New returns a decoder for the record format kind, such as "json". An unknown
// kind, and a schema that the format cannot fill, is refused by name.
func New(kind string, s *schema.Schema, opt Options) (ingest.Decoder, error) {
	f, ok := factories[strings.ToLower(kind)]
	if !ok {
		return nil, fmt.Errorf("decoder %q is not supported (known: %s)", kind, strings.Join(Kinds(), ", "))
	}
	return f(s, opt)
}

// Kinds lists the supported record formats.
func Kinds() []string { return slices.Sorted(maps.Keys(factories)) }
