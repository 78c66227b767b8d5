// Package file reads Parquet, CSV, JSON and Avro files and Apache Pinot segments, from local
// directories or S3. Find expands paths, Open reads a file as typed columns for batch loads,
// Records reads it as JSON records for S3 stream sources, and Infer proposes a schema and table
// config. Values are converted by the rules of ingest/decode. The package is independent of
// Alluvium's segments and servers.
//
// Malformed input must not cause a panic. Readers return an *Error with the file and, if known, the
// column and row.
package file

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/hive"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

// Error is an error with its location in a file.
type Error struct {
	Path   string
	Column string // "" if not specific to a column
	Row    int64  // 1-based; 0 if not specific to a row
	Err    error
}

func (e *Error) Error() string {
	var b strings.Builder
	b.WriteString(e.Path)
	if e.Row > 0 {
		fmt.Fprintf(&b, ", row %d", e.Row)
	}
	if e.Column != "" {
		fmt.Fprintf(&b, ", column %q", e.Column)
	}
	return b.String() + ": " + e.Err.Error()
}

func (e *Error) Unwrap() error { return e.Err }

// Format is a file format.
type Format string

// The formats.
const (
	Parquet Format = "parquet"
	CSV     Format = "csv"
	JSON    Format = "json"
	Avro    Format = "avro"
	// Pinot is a sealed Apache Pinot segment: an optionally compressed tar archive, or a local
	// directory.
	Pinot Format = "pinot"
)

// allFormats lists the formats.
var allFormats = []Format{Parquet, CSV, JSON, Avro, Pinot}

// ParseFormat parses a format name. The empty format means that the file extension decides.
func ParseFormat(name string) (Format, error) {
	f := Format(strings.ToLower(name))
	if f == "" || slices.Contains(allFormats, f) {
		return f, nil
	}
	return "", fmt.Errorf("unknown file format %q; the formats are parquet, csv, json, avro, pinot", name)
}

// Options configure how files are found and read. The zero value is usable.
type Options struct {
	// Format applies to all files. If it is "", the extension decides: .parquet, .csv, .tsv, .psv,
	// .tbl, .json, .jsonl, .ndjson, .avro, and .tar or .tgz for Pinot. CSV, JSON and tar files may
	// have an additional .gz, .zst, .bz2 or .lz4.
	Format Format
	// Delimiter separates CSV fields; 0 means auto-detect.
	Delimiter byte
	// Null is the unquoted CSV value that means NULL. As in COPY, the default is an empty field.
	Null string
	// Escape escapes a quote inside a quoted CSV field; 0 auto-detects doubled quotes or
	// backslashes.
	Escape byte
	// NoQuotes disables CSV quoting. If it is false, quoting is disabled only for tab-separated
	// files whose quotes are malformed.
	NoQuotes bool
	// Encoding is the WHATWG name of the CSV or JSON encoding, e.g. windows-1252. If it is "",
	// UTF-16 and UTF-32 are auto-detected and the default is UTF-8.
	Encoding string
	// Header names the columns of CSV files without a header row; nil means
	// that the first row is one.
	Header []string
	// Decode holds the options of ingest/decode.
	Decode decode.Options
	// Skipped, if set, is called for each file that is ignored because its format is unknown.
	Skipped func(path string)
	// Unused, if set, receives a message for each file column that no field reads, possibly
	// repeatedly. It must be safe for concurrent use.
	Unused func(what string)
	// Rejected, if set, is called for each row that does not fit the schema, and the row is
	// skipped. Calls are in row order and precede the batch with the following row. If Rejected is
	// nil, such a row fails the read, as it always does in ParquetFile.ReadColumn.
	Rejected func(*Error)
	// TempDir is where archives are unpacked; "" means the system's temporary directory.
	TempDir string
	// S3 configures access to s3:// paths.
	S3 objstore.Options
	// Stores, if set, provides S3 clients that all inputs share.
	Stores *Stores
	// FS, if set, is used to read local files, e.g. to decrypt them.
	FS vfs.FS

	content Content              // the file's bytes, if the caller supplied them through Records
	pool    *resource.DecodePool // memory budget for decoding; nil means the process-wide pool
}

// Input is one file to read.
type Input struct {
	// Path is a local path or an s3:// address.
	Path   string
	Format Format
	Bytes  int64
	// Version changes whenever the content does. It is the ETag of an S3 object or the modification
	// time of a local file. ModifiedMicros is the modification time in µs.
	Version        string
	ModifiedMicros int64
	// Partitions are the key=value directories between the path that was searched and the file.
	// They supply the columns that the file, or a record of a JSON file, does not have.
	Partitions []hive.Partition
}

// Reader reads the rows of one input in order. It is used by one goroutine.
type Reader interface {
	// Next returns the next rows, columns in the order of the schema's fields,
	// or io.EOF after the last. The batch is valid until the next call.
	Next(ctx context.Context) (*column.Batch, error)
	// BytesRead returns how much of the input's Bytes was consumed so far.
	BytesRead() int64
	Close() error
}
