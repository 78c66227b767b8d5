package decode

import (
	"errors"
	"fmt"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// valueReader decodes a record's value into its decoder's columns. read returns a rejection reason,
// or "" on success.
type valueReader interface {
	read(value []byte) string
}

// Schema types, as named by the schema registry.
const (
	formatAvro     = "AVRO"
	formatProtobuf = "PROTOBUF"
	formatJSON     = "JSON"
)

// rejectAll is a valueReader that rejects every value with a fixed reason.
type rejectAll string

func (r rejectAll) read([]byte) string { return string(r) }

const unframed = rejectAll("the record does not begin with a schema registry header (magic byte and schema id)")

// prefixSkipper drops the first n bytes of each value.
type prefixSkipper struct {
	valueReader
	n int
}

func (s prefixSkipper) read(b []byte) string {
	if len(b) < s.n {
		return fmt.Sprintf("record of %d bytes is shorter than the %d-byte prefix to skip", len(b), s.n)
	}
	return s.valueReader.read(b[s.n:])
}

func newAvro(s *schema.Schema, opt Options) (ingest.Decoder, error) {
	return newBinary(s, opt, formatAvro)
}

func newProtobuf(s *schema.Schema, opt Options) (ingest.Decoder, error) {
	return newBinary(s, opt, formatProtobuf)
}

// newBinary returns a decoder for a format that needs a writer schema, from either the options or a
// registry.
func newBinary(s *schema.Schema, opt Options, format string) (ingest.Decoder, error) {
	d, err := newDecoder(s, opt)
	if err != nil {
		return nil, err
	}
	if d.plain = unframed; opt.Format.Registry {
		return d, nil
	}
	r, err := d.compile(&ingest.WriterSchema{Format: format, Text: opt.Format.Schema})
	if p, ok := r.(*protobufRows); ok && err == nil {
		err = p.selectMessage(opt.Format.Message)
	}
	if err != nil {
		return nil, fmt.Errorf("invalid decoder schema: %w", err)
	}
	d.plain = prefixSkipper{r, opt.Format.Skip}
	return d, nil
}

// These constants limit a decoder's cache of per-schema readers.
const maxCachedReaders, maxCachedSchemaBytes = 256, 4 * ingest.MaxSchemaBytes

// cachedBytes returns what a schema counts toward maxCachedSchemaBytes. A schema that is too large is not compiled, and
// must not displace all others.
func cachedBytes(w *ingest.WriterSchema) int { return min(w.TextBytes(), ingest.MaxSchemaBytes) }

// readerOf returns the cached reader for a registry schema, compiling it if necessary.
func (d *jsonDecoder) readerOf(w *ingest.WriterSchema) valueReader {
	if r := d.readers[w]; r != nil {
		return r
	}
	if d.readers == nil {
		d.readers = map[*ingest.WriterSchema]valueReader{}
	}
	d.readerBytes += cachedBytes(w)
	for old := range d.readers { // evicts at random, so that a cycle of slightly too many schemas still has hits
		if len(d.readers) < maxCachedReaders && d.readerBytes <= maxCachedSchemaBytes {
			break
		}
		d.readerBytes -= cachedBytes(old)
		delete(d.readers, old)
	}
	r, err := d.compile(w)
	if err != nil {
		r = rejectAll(fmt.Sprintf("schema %s: %v", w.Name(), err))
	}
	d.readers[w] = r
	return r
}

func (d *jsonDecoder) compile(w *ingest.WriterSchema) (valueReader, error) {
	switch {
	case w.Format == "":
		return nil, errors.New("the schema does not exist in the registry")
	case w.Format == formatJSON && d.changes == nil:
		return d, nil
	case w.TextBytes() > ingest.MaxSchemaBytes:
		return nil, fmt.Errorf("the schema and its imports are too large: the limit is %d bytes", ingest.MaxSchemaBytes)
	case w.Format == formatJSON:
		typ, err := parseJSONSchema(w.Text)
		return typedEvents{d.changes, typ}, err
	case w.Format == formatAvro:
		return d.avroRows(w)
	case w.Format == formatProtobuf && d.changes != nil:
		return nil, errors.New("change events from Debezium are supported in Avro and JSON, not in Protobuf")
	case w.Format == formatProtobuf:
		return d.protobufRows(w)
	}
	return nil, fmt.Errorf("schemas of type %s are not supported", w.Format)
}

// beginValue returns the column's Filler after discarding any value already set for the current
// row, so that the last duplicate wins.
func (t *target) beginValue() *Filler {
	if t.vec.N > t.at.row {
		truncate(t.vec, t.at.row)
	}
	return t.filler
}

// rejection converts a Filler result to the record's rejection reason, or to "" if the value was
// accepted or tolerated.
func (t *target) rejection(reason string) string {
	if t.filler.Tolerate(reason) == "" {
		return ""
	}
	return t.name + ": " + reason
}

// endRow finishes a row whose values were appended through Fillers. size is that of its record, in bytes.
func (d *jsonDecoder) endRow(size int) string {
	if !d.fillPartitions() {
		return d.reason()
	}
	// Values appended through a Filler do not update the row's count of filled columns. Zero the
	// count, so that d.end checks every column for a missing value.
	d.root.at.filled = 0
	if !d.end(d.root.at) {
		return d.reason()
	}
	return d.checkExpansion(size)
}
