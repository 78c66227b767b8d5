// Package decode converts raw stream records (JSON, Avro, Protobuf, CSV, Debezium) to typed column
// vectors. It implements JSON paths, array unnesting, type coercion and time formats, and is
// independent of stream sources and segments. Text is parsed by package textio, as in INSERT and COPY.
//
// A target builds one output column. The JSON paths of all columns form a tree of nodes. A level
// holds the columns of the top-level object or of one unnested array. Functions that convert a
// value return the reason for rejecting it, or "" on success.
//
// Replicas must produce identical rows, so a decoder's rows depend only on the record and the
// schema, never on the wall clock or on earlier records. Its caches (predicted key order, last
// parsed time) affect only speed.
package decode

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/payload"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// DefaultMaxDepth is the maximum nesting depth of objects and arrays in a record if
// Options.MaxDepth is zero.
const DefaultMaxDepth = 256

// Options configure a decoder. The zero value is useful.
type Options struct {
	// Reserve, if not nil, is called as a batch takes more memory, with the bytes since the last call.
	// If it returns false, the caller must discard the output of Decode.
	Reserve func(bytes int) bool
	// Scope, if not nil, returns the context whose memory scope pays for parsing long values (see resource.Pool.WithScope).
	// If that context ends, valid values are rejected, and the caller must discard the output of Decode or of a Filler.
	Scope func() context.Context
	// TimeColumn names the table's time column: a record without a value for
	// it is rejected. Empty means that the table has none.
	TimeColumn string
	// MaxRecordBytes rejects longer records; 0 means no limit.
	MaxRecordBytes int
	// MaxDepth bounds nesting; 0 means DefaultMaxDepth.
	MaxDepth int
	// PostgresInput turns off Pinot's formats for bytes, timestamps, arrays and JSON, except where
	// Field.Format or Format.ListDelimiter declares one. See schema.Schema.PostgresInput.
	PostgresInput bool
	// Exported declares that JSON records may be rows of an export, which can begin with
	// ndjson.AnnotationPrefix. Otherwise such a record is rejected: an annotation overrides the table's
	// paths, so the author of a forwarded record could replace the fields that the forwarder has set.
	Exported bool
	// RequireMatch rejects a record in which no field matches a column.
	RequireMatch bool
	// DefaultsOmitted reports whether a field that a record omits gets its SQL DEFAULT. If that is not
	// a constant, the record is rejected. DefaultsOmitted may be nil.
	DefaultsOmitted func(*schema.Field) bool
	// FillDefault reports whether both a missing value and a null become the field's default. It
	// may be nil.
	FillDefault func(*schema.Field) bool
	// VerbatimJSON reports whether a json field keeps its whitespace. If VerbatimJSON is nil,
	// whitespace is removed from all json fields.
	VerbatimJSON func(*schema.Field) bool
	// TypedJSON reports whether a json field is an intermediate value that keeps the types of the values
	// within it (see JSONWriter). It may be nil. A decoder with Typed reads such values as records.
	TypedJSON func(*schema.Field) bool
	Typed     bool
	// UncheckedJSONB reports whether a jsonb field is exempt from jsonb.Check. It may be nil.
	UncheckedJSONB func(*schema.Field) bool
	// Runs allows the decoder to return its columns in Decoded.Runs. There, strings that unnesting
	// repeats across rows are dictionary-encoded instead of copied.
	Runs bool
	// Unknown, if set, is called at least once for each top-level key that no field uses. It must
	// not retain key.
	Unknown func(key []byte)
	// Lenient treats an inconvertible value as missing instead of rejecting the record.
	Lenient bool
	// Strict names the fields that are exempt from Lenient.
	Strict map[string]bool
	// SampledTypes says that the types were inferred from a sample. A date column then rejects text that
	// is not a plain date, and a double column rejects an integer that it would round, so that the caller
	// can infer a wider type.
	SampledTypes bool
	// Delimiter joins the keys of a path in FlatKey. The default is a dot.
	Delimiter string
	// Format holds the settings of formats that are not self-describing.
	Format schema.RecordFormat
	// Avro configures how Avro field aliases and a reader schema's defaults are applied.
	Avro schema.AvroResolution
}

// ContinueOnErrorFor reports whether a row is kept if its value for a field is invalid.
func (o *Options) ContinueOnErrorFor(f *schema.Field) bool { return o.Lenient && !o.Strict[f.Name] }

// FlatKey returns the top-level key, such as "a.b", that a nested path reads if the nested value is missing.
func (o *Options) FlatKey(keys []string) string { return strings.Join(keys, cmp.Or(o.Delimiter, ".")) }

// factories holds the record formats by name.
var factories = map[string]func(*schema.Schema, Options) (ingest.Decoder, error){
	"json": NewJSON, "debezium": NewDebezium, "avro": newAvro, "protobuf": newProtobuf, "csv": newCSV,
}

// New returns a decoder for a record format such as "json". It fails if the format is unknown or
// cannot fill the schema. CloudWatch Logs records also need payload.NewLogDecoder.
func New(kind string, s *schema.Schema, opt Options) (ingest.Decoder, error) {
	f, ok := factories[strings.ToLower(kind)]
	if !ok {
		return nil, fmt.Errorf("decoder %q is not supported (known: %s)", kind, strings.Join(Kinds(), ", "))
	}
	if !opt.Format.Wrapped() {
		return f(s, opt)
	}
	limit := opt.MaxRecordBytes
	opt.MaxRecordBytes = 0 // the payload decoder below enforces the size limit instead
	d, err := f(s, opt)
	if err != nil {
		return nil, err
	}
	return payload.NewDecoder(d, opt.Format, limit, opt.Reserve), nil
}

// Kinds lists the supported record formats.
func Kinds() []string { return slices.Sorted(maps.Keys(factories)) }
