// Package pinotseg reads the rows of sealed Apache Pinot segments (formats v1 and v3) from
// directories and tar archives, so that ingest/file can import them. It reads dictionaries, forward
// indexes and null vectors, and an inverted index only if the forward index is disabled.
//
// A segment is a directory with a metadata.properties file. In v1, each index is a separate file.
// In v3, the indexes are concatenated in v3/columns.psf and located by v3/index_map. Integers are
// big-endian unless stated otherwise.
//
// Input is untrusted: declared sizes are validated before memory is allocated.
package pinotseg

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
)

// Errors, checked with errors.Is.
var (
	// ErrCorrupt marks a malformed segment.
	ErrCorrupt = errors.New("corrupt Pinot segment")
	// ErrUnsupported marks something that Pinot writes and this package does not read.
	ErrUnsupported = errors.New("not supported")
)

func corrupt(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrCorrupt, fmt.Sprintf(format, args...))
}

func unsupported(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrUnsupported, fmt.Sprintf(format, args...))
}

// Type is the name of a Pinot data type.
type Type string

// The types whose values can be read. A Cursor gives each value as the bytes that Pinot stores.
const (
	Int        Type = "INT"         // 4 bytes
	Long       Type = "LONG"        // 8 bytes
	Float      Type = "FLOAT"       // 4 bytes
	Double     Type = "DOUBLE"      // 8 bytes
	Boolean    Type = "BOOLEAN"     // an INT, 0 or 1
	Timestamp  Type = "TIMESTAMP"   // a LONG of Unix milliseconds
	BigDecimal Type = "BIG_DECIMAL" // a scale and an unscaled integer; see AppendDecimal
	String     Type = "STRING"      // UTF-8
	JSON       Type = "JSON"        // JSON text, stored like a STRING
	Bytes      Type = "BYTES"
	Map        Type = "MAP" // length-prefixed keys and JSON values; see Members
)

// widths holds the value size of each type in bytes, or 0 for variable length.
var widths = map[Type]int{Int: 4, Long: 8, Float: 4, Double: 8, Boolean: 4, Timestamp: 8, BigDecimal: 0, String: 0, JSON: 0, Bytes: 0, Map: 0}

// Segment is an open Pinot segment. Different cursors may be used concurrently, each by one
// goroutine.
type Segment struct {
	Rows    int
	Columns []Column
	// Reserve is called before a cursor allocates n bytes for a dictionary, ids or a chunk, which
	// Cursor.Bytes does not include yet. It may block, and its error is returned unchanged. The
	// default does nothing; replace it before opening a cursor.
	Reserve func(n int) error

	meta    properties
	files   files
	indexes properties // offset and size of each index, from v3/index_map; nil for a v1 segment
	close   func() error
}

// Column describes a column of a segment.
type Column struct {
	Name string
	Type Type
	// List is true for a multi-value column.
	List bool
}

// files maps segment-relative paths to file contents.
type files map[string]*io.SectionReader

const (
	metadataFile = "metadata.properties"
	indexMapFile = "v3/index_map"
	indexesFile  = "v3/columns.psf"
)

// open reads the metadata. closeFiles is called on error or by Segment.Close.
func open(f files, closeFiles func() error) (*Segment, error) {
	s := &Segment{files: f, close: closeFiles, Reserve: func(int) error { return nil }}
	if err := s.readMetadata(); err != nil {
		_ = closeFiles() // read-only files, so a close error cannot lose data
		return nil, err
	}
	return s, nil
}

// Close releases the files.
func (s *Segment) Close() error { return s.close() }

func (s *Segment) readMetadata() (err error) {
	name := metadataFile
	if s.files["v3/"+name] != nil {
		name = "v3/" + name
		if s.indexes, _, err = readProperties(s.files, indexMapFile); err != nil {
			return err
		}
	}
	var keys []string
	if s.meta, keys, err = readProperties(s.files, name); err != nil {
		return err
	}
	if pad := s.meta["segment.padding.character"]; pad != "" && pad != "\x00" && pad != `\u0000` {
		return unsupported("strings padded with %q", pad)
	}
	if s.Rows, err = s.meta.count("segment.total.docs"); err != nil {
		return err
	}
	for _, key := range keys {
		rest, isColumn := strings.CutPrefix(key, "column.")
		name, isType := strings.CutSuffix(rest, ".dataType")
		// Skip Pinot's virtual columns, whose names begin with $, and the internal key and value
		// columns of a map, whose names contain $$.
		if isColumn && isType && !strings.HasPrefix(name, "$") && !strings.Contains(name, "$$") {
			list := strings.EqualFold(s.meta["column."+name+".isSingleValues"], "false")
			s.Columns = append(s.Columns, Column{Name: name, Type: Type(strings.ToUpper(s.meta[key])), List: list})
		}
	}
	if len(s.Columns) > maxColumns {
		return unsupported("more than %d columns", maxColumns)
	}
	return nil
}

const maxColumns = 1 << 15

// The kinds of indexes that are read, as index_map names them.
const (
	dictionaryIndex = "dictionary"
	forwardIndex    = "forward_index"
	invertedIndex   = "inverted_index"
	nullIndex       = "nullvalue_vector"
)

// extensions maps index kinds to their v1 file extensions.
var extensions = map[string][]string{
	dictionaryIndex: {".dict"},
	forwardIndex:    {".sv.unsorted.fwd", ".sv.sorted.fwd", ".sv.raw.fwd", ".mv.raw.fwd", ".mv.fwd"},
	invertedIndex:   {".bitmap.inv"},
	nullIndex:       {".bitmap.nullvalue"},
}

// indexMarker precedes each index in columns.psf.
const indexMarker = 0xdeadbeefdeafbead

// index returns the bytes of an index of a column, nil if it has none of that kind.
func (s *Segment) index(column, kind string) (*io.SectionReader, error) {
	if s.indexes == nil {
		for _, ext := range extensions[kind] {
			if f := s.files[column+ext]; f != nil {
				return f, nil
			}
		}
		return nil, nil
	}
	key := column + "." + kind
	if s.indexes[key+".size"] == "" {
		return nil, nil
	}
	start, err1 := strconv.ParseInt(s.indexes[key+".startOffset"], 10, 64)
	size, err2 := strconv.ParseInt(s.indexes[key+".size"], 10, 64)
	if err1 != nil || err2 != nil || s.files[indexesFile] == nil {
		return nil, corrupt("%s has no location in index_map", kind)
	}
	if size == 0 {
		return nil, unsupported("a %s stored outside the segment", kind)
	}
	whole, err := section(s.files[indexesFile], start, size)
	if err != nil {
		return nil, err
	}
	marker, err := read(whole, 0, 8)
	if err != nil {
		return nil, err
	}
	if binary.BigEndian.Uint64(marker) != indexMarker {
		return nil, corrupt("%s was not found at the offset that index_map specifies", kind)
	}
	return section(whole, 8, size-8)
}

// section returns a bounds-checked range of r.
func section(r *io.SectionReader, start, size int64) (*io.SectionReader, error) {
	if start < 0 || size < 0 || start > r.Size() || size > r.Size()-start {
		return nil, corrupt("cannot read %d bytes at offset %d: the data is only %d bytes long", size, start, r.Size())
	}
	return io.NewSectionReader(r, start, size), nil
}

// maxBufferBytes limits a single read. Pinot's heap buffers have the same limit.
const maxBufferBytes = 2 << 30

// read returns a part of r.
func read(r *io.SectionReader, start, size int64) ([]byte, error) {
	part, err := section(r, start, size)
	if err != nil {
		return nil, err
	}
	if size > maxBufferBytes {
		return nil, unsupported("oversized block of %d bytes", size)
	}
	b := make([]byte, size)
	_, err = io.ReadFull(part, b)
	return b, eofAsCorrupt(err)
}

// readReserved is like read, but reserves the memory first.
func readReserved(r *io.SectionReader, start, size int64, reserve func(int) error) ([]byte, error) {
	// Reserve nothing for an invalid size, which the call to read below rejects.
	if size > 0 && size <= min(r.Size(), maxBufferBytes) {
		if err := reserve(int(size)); err != nil {
			return nil, err
		}
	}
	return read(r, start, size)
}

// eofAsCorrupt converts an unexpected EOF to ErrCorrupt.
func eofAsCorrupt(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return corrupt("unexpected end of data")
	}
	return err
}

// word reads a big-endian uint32 at b[at].
func word(b []byte, at int) int64 { return int64(binary.BigEndian.Uint32(b[at:])) }
