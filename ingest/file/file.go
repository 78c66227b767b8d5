// Package file reads the files of a batch load – Parquet, CSV, JSON, Avro and
// segments of Apache Pinot, in local folders or in S3 – as typed columns against
// a schema, and proposes a schema and a table config for files that have no table
// yet. It knows file formats and the decoding rules of ingest/decode; it knows
// nothing of our segments, servers or clusters.
//
// Bad bytes never panic: every fault is an *Error that names the file and,
// where they are known, the column and the row.
package file

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/hive"
	"github.com/alluviumdb/alluvium/internal/objstore"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
)

// Errors, checked with errors.Is.
var (
	// ErrCorrupt marks a file whose bytes are not what its format says, or
	// that ends too early.
	ErrCorrupt = errors.New("corrupt file")
	// ErrMismatch marks a file whose columns or values do not fit the schema.
	ErrMismatch = errors.New("file does not match the schema")
	// ErrUnsupported marks something that the format allows and the reader lacks.
	ErrUnsupported = errors.New("not supported")
	// ErrNoFiles is returned by Find when a path leads to no file.
	ErrNoFiles = errors.New("no files found")
)

// Error is a fault of one file.
type Error struct {
	Path   string
	Column string // "" when the fault is not one column's
	Row    int64  // counted from 1 in the file; 0 when the fault is not one row's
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
	// Pinot is a sealed segment of Apache Pinot: a tar archive, compressed or not, or a local folder.
	Pinot Format = "pinot"
)

// allFormats lists the formats.
var allFormats = []Format{Parquet, CSV, JSON, Avro, Pinot}

// ParseFormat reads the name of a format; "" stays "", which means that the
// file's name decides.
func ParseFormat(name string) (Format, error) {
	f := Format(strings.ToLower(name))
	if f == "" || slices.Contains(allFormats, f) {
		return f, nil
	}
	return "", fmt.Errorf("unknown file format %q; the formats are parquet, csv, json, avro, pinot", name)
}

// Options say how files are found and read. The zero value is useful.
type Options struct {
	// Format is the format of all files; "" means that each name decides
	// (.parquet, .csv, .tsv, .psv, .tbl, .json, .jsonl, .ndjson, .avro; csv and json also
	// with .gz, .zst, .bz2 or .lz4 behind; .tar, likewise, and .tgz for Pinot).
	Format Format
	// Delimiter separates the fields of CSV; 0 means that the file tells: comma,
	// semicolon, tab, bar, or a rarer one.
	Delimiter byte
	// Null is how CSV spells NULL without quotes; "" means an empty field, or \N
	// as databases write it.
	Null string
	// Escape is the byte that stands before quotes within quotes of CSV; 0 means
	// that the file tells: doubled quotes, or backslashes.
	Escape byte
	// NoQuotes makes the quote an ordinary character of CSV. Without it, only tab-separated files
	// whose quotes make no sense are read that way.
	NoQuotes bool
	// Encoding names the encoding of CSV and JSON as the web does, such as
	// windows-1252; "" means UTF-8, or UTF-16 and UTF-32 where the first bytes say so.
	Encoding string
	// ListDelimiter separates the values of a multi-value field in a CSV cell;
	// 0 means a semicolon.
	ListDelimiter byte
	// Header names the columns of CSV files without a header row; nil means
	// that the first row is one.
	Header []string
	// Decode holds the options of ingest/decode.
	Decode decode.Options
	// Skipped, if set, is told of the files in folders whose names tell no format.
	Skipped func(path string)
	// Unused, if set, is told of the columns that no field takes, in the words of the
	// function Unused, once or several times for each file. It is safe for concurrent
	// use.
	Unused func(what string)
	// Rejected, if set, is told of each row that does not fit the schema, in their order
	// and no later than with the batch that follows it. The row is left out. Without it
	// such a row is the error of the reader. ParquetFile.ReadColumn always fails for it.
	Rejected func(*Error)
	// Fetch, if set, gives the bytes of all inputs, whose paths then only name them. They must be of
	// formats that are read from start to end: any but Parquet.
	Fetch func(context.Context, Input) (io.ReadCloser, error)
	// TempDir is where archives are unpacked; "" means the system's folder.
	TempDir string
	// S3 says how to reach s3:// paths.
	S3 objstore.Options
	// Stores, if set, are shared by all inputs of S3.
	Stores *Stores
	// FS, if set, reads the local files: they are encrypted.
	FS vfs.FS

	content blob                 // of the one file that Records reads
	pool    *resource.DecodePool // nil means the pool of the process
}

// null tells whether a cell of CSV that is not in quotes is NULL.
func (o *Options) null(cell []byte) bool {
	return string(cell) == o.Null || o.Null == "" && string(cell) == `\N`
}

// Input is one file to read.
type Input struct {
	// Path is a local path or an s3:// address.
	Path   string
	Format Format
	Bytes  int64
	// Version changes when the content does: the entity tag of an object, the
	// modification time of a local file. ModifiedMicros is the latter in µs.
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

// Find expands paths (files, folders, globs, s3:// addresses, prefixes ending
// in a slash and globs) into inputs in a fixed order, without repetitions. Globs
// know *, ?, [a-z], [!a-z], {csv,json} and ** for folders of any depth.
// Names that begin with a dot or an underscore are left out of folders, as are
// files of folders whose name tells no format.
func Find(ctx context.Context, paths []string, opt Options) ([]Input, error) {
	return find(ctx, paths, opt)
}

// Open opens an input for reading its rows as columns of s.
func Open(ctx context.Context, in Input, s *schema.Schema, opt Options) (Reader, error) {
	return open(ctx, in, s, opt)
}
