// Package load builds immutable segments from files for batch ingestion. It assigns input rows to
// segments, builds them in parallel with bounded memory, and passes each one to the caller, which
// uploads and publishes them.
//
// Segment names and contents depend only on the inputs and Options, and not on the worker count, so
// an interrupted load can be resumed.
package load

import (
	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
)

// DefaultRowsPerSegment applies if neither Options nor the table config sets a segment size.
const DefaultRowsPerSegment = 3_000_000

// Options configure Build.
type Options struct {
	// Table is the table to build for; its fields must have column ids. Its
	// Config decides sorting, encodings, indexes and partitions.
	Table *schema.Table
	// Dir is the output directory, which Build creates. The caller owns each file once it is
	// emitted.
	Dir string
	// FS is the file system of Dir; nil means the operating system's.
	FS vfs.FS
	// RowsPerSegment limits the rows of a segment. Zero uses the table config, or else
	// DefaultRowsPerSegment.
	RowsPerSegment int
	// Load is included in segment names to distinguish loads of the same inputs. It may contain
	// letters, digits and hyphens.
	Load string
	// Name, if set, puts all rows in a single segment with that name. It requires exactly one
	// input.
	Name string
	// Workers is the number of concurrent workers. Zero means GOMAXPROCS.
	Workers int
	// File configures how the inputs are read.
	File file.Options
	// Strict fails the load on a row that does not match the schema. Otherwise the row is skipped
	// and the error is recorded in the segment.
	Strict bool
	// Progress, if set, receives progress updates. Calls are serialized and must not block.
	Progress func(Progress)
	// Done, if set, reports whether an earlier attempt finished the named segment, which is then
	// skipped. It may be called concurrently.
	Done func(segment string) bool

	// reserve, if set, receives the memory that building the rows read so far will need, after each
	// batch. An error aborts the load. It requires a single worker.
	reserve func(bytes int64) error
	// grow is like reserve, but never lowers the reservation. It is for build.Config.Grow, and is set if reserve is.
	grow func(bytes int64) error
	// buildMemory, if positive, ends a segment once building it needs that many bytes. The segments then
	// depend on the machine, so the load cannot be resumed.
	buildMemory int64
}

func (o *Options) exceedsBuildMemory(bytes int64) bool {
	return o.buildMemory > 0 && bytes > o.buildMemory
}

// Progress describes a running load.
type Progress struct {
	Rows          int64 // rows read; TotalRows is 0 if unknown
	TotalRows     int64
	Bytes         int64 // input bytes read
	TotalBytes    int64
	Segments      int // emitted or skipped; TotalSegments is 0 while it is unknown
	TotalSegments int
}

// Built is a finished segment.
type Built struct {
	Name     string // segment name
	Path     string
	Metadata *segment.Metadata
	CRC      uint32 // CRC32C of the file
	Bytes    int64  // size of the file
	// Inputs are the files that rows of the segment come from.
	Inputs []file.Input
}

// Summary is the result of a load.
type Summary struct {
	// Rejected counts the rows that were skipped because they do not match the schema.
	Rejected Rejected
	// Names lists all segments of the load in order, including skipped ones. They must be published
	// together.
	Names []string
}
