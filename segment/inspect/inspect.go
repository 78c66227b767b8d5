// Package inspect describes, verifies and benchmarks segment files for diagnostic tools. It reads
// through segment/immutable, so it reports the same data that queries see.
package inspect

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/format"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

// maxSamples is the number of dictionary values shown per column.
const maxSamples = 5

// Report describes a segment file.
type Report struct {
	Version       int      `json:"formatVersion"`
	Bytes         uint64   `json:"bytes"`
	Name          string   `json:"name"`
	Table         string   `json:"table"`
	TableID       uint32   `json:"tableId"`
	SchemaVersion uint32   `json:"schemaVersion"`
	Docs          uint32   `json:"docs"`
	RowSum        string   `json:"rowSum"`
	Stream        *Stream  `json:"stream,omitempty"`
	Time          *Time    `json:"time,omitempty"`
	CreatedMicros int64    `json:"createdMicros"`
	SealedMicros  int64    `json:"sealedMicros"`
	Columns       []Column `json:"columns"`
	// StarTrees is set only if Options.Columns is empty.
	StarTrees []StarTree `json:"starTrees,omitempty"`
}

// Stream describes the source of a segment that was ingested from a stream. Offsets are
// hexadecimal.
type Stream struct {
	Partition   uint32 `json:"partition"`
	FirstSeq    uint64 `json:"firstSeq"`
	StartOffset string `json:"startOffset"`
	EndOffset   string `json:"endOffset"`
	Records     uint64 `json:"records"`
	Rejected    uint64 `json:"rejected"`
	SeqMarks    int    `json:"seqMarks"`
	Errors      int    `json:"errors"`
}

// Time is the range of the time column.
type Time struct {
	Column uint32 `json:"column"`
	Min    int64  `json:"min"`
	Max    int64  `json:"max"`
}

// Column describes one column.
type Column struct {
	ID          uint32   `json:"id"`
	Name        string   `json:"name"`
	Type        string   `json:"type"`
	Encoding    string   `json:"encoding"`
	Cardinality uint32   `json:"cardinality"`
	Nulls       uint32   `json:"nulls"`
	Sorted      bool     `json:"sorted"`
	Min         string   `json:"min,omitempty"`
	Max         string   `json:"max,omitempty"`
	Truncated   bool     `json:"truncated,omitempty"`
	Bytes       uint64   `json:"bytes"`
	BitsPerRow  float64  `json:"bitsPerRow"`
	Indexes     []string `json:"indexes,omitempty"`
	Details     []string `json:"details,omitempty"` // index summaries
	Buffers     []Buffer `json:"buffers"`
	Samples     []string `json:"samples,omitempty"`
	Elements    *Column  `json:"elements,omitempty"`
	Error       string   `json:"error,omitempty"`
}

// Buffer describes the location of one buffer.
type Buffer struct {
	Role   string `json:"role"`
	Offset uint64 `json:"offset"`
	Bytes  uint64 `json:"bytes"`
	CRC    string `json:"crc"`
	// Parts is the number of stripes or dictionary blocks that a remote reader can fetch separately.
	Parts int `json:"parts,omitempty"`
}

// Describe reads the segment file at path. Columns whose buffers are corrupt
// are described with an Error; only a corrupt footer is an error.
func Describe(fsys vfs.FS, path string) (*Report, error) {
	s, err := immutable.Open(fsys, path, immutable.Options{})
	if err != nil {
		return nil, err
	}
	defer s.Release()
	r := properties(s)
	dir := s.Directory()
	for i := range dir.Columns {
		c := &dir.Columns[i]
		d := describe(c, s.NumDocs())
		addSamples(&d, s, c.Meta.ID)
		r.Columns = append(r.Columns, d)
	}
	r.StarTrees = starTrees(s)
	return r, nil
}

func properties(s *immutable.Segment) *Report {
	m := s.Metadata()
	r := &Report{
		Version: format.Version, Bytes: s.SizeBytes(), Name: m.Name, Table: m.Table,
		TableID: m.TableID, SchemaVersion: m.SchemaVersion, Docs: m.NumDocs,
		RowSum:        fmt.Sprintf("%016x", m.RowSum),
		CreatedMicros: m.CreatedMicros, SealedMicros: m.SealedMicros,
	}
	if m.Streamed {
		r.Stream = &Stream{
			Partition: m.Partition, FirstSeq: m.FirstSeq, Records: m.Records, Rejected: m.Rejected,
			StartOffset: hex.EncodeToString([]byte(m.StartOffset)),
			EndOffset:   hex.EncodeToString([]byte(m.EndOffset)),
			SeqMarks:    len(m.SeqMarks), Errors: len(m.Errors),
		}
	}
	if m.HasTime {
		r.Time = &Time{Column: m.TimeColumn, Min: m.MinTime, Max: m.MaxTime}
	}
	return r
}

func describe(c *format.Column, rows uint32) Column {
	m := c.Meta
	d := Column{
		ID: m.ID, Name: m.Name, Type: m.Type.String(), Encoding: EncodingName(m.Encoding),
		Cardinality: m.Cardinality, Nulls: m.Nulls, Sorted: m.Sorted, Truncated: m.Truncated,
		Bytes: m.Bytes, Indexes: m.Indexes, Buffers: []Buffer{},
	}
	if rows > 0 {
		d.BitsPerRow = float64(m.Bytes*8*100/uint64(rows)) / 100
	}
	if m.HasRange {
		d.Min, d.Max = Text(m.Min), Text(m.Max)
	}
	for i := range c.Buffers {
		b := &c.Buffers[i]
		d.Buffers = append(d.Buffers, Buffer{
			Role: b.Role.String(), Offset: b.Offset, Bytes: b.Length, CRC: fmt.Sprintf("%08x", b.CRC), Parts: countParts(c, b, rows),
		})
	}
	if c.Child != nil {
		child := describe(c.Child, c.ChildRows)
		d.Elements = &child
	}
	return d
}

// countParts returns 0 for a buffer that is not divided, or whose directory is corrupt; Verify reports that.
func countParts(c *format.Column, b *format.Buffer, rows uint32) int {
	if b != c.Dictionary() {
		_, stripes, _ := b.Stripes(rows)
		return len(stripes)
	}
	if dir, _ := b.DictionaryBlocks(c.Meta.Cardinality); dir != nil {
		return len(dir.Blocks)
	}
	return 0
}

func addSamples(d *Column, s *immutable.Segment, id uint32) {
	c, err := s.Column(id)
	if err != nil {
		d.Error = err.Error()
		return
	}
	d.Details = indexDetails(c)
	dict := c.Dictionary()
	if dict == nil {
		return
	}
	values := dict.Values()
	n := min(maxSamples, values.N)
	for i := range n {
		// Space the samples evenly over the dictionary, including its first and last value.
		at := i
		if n > 1 {
			at = int(int64(i) * int64(values.N-1) / int64(n-1))
		}
		d.Samples = append(d.Samples, Text(values.Value(at)))
	}
}

// EncodingName returns the name of an encoding.
func EncodingName(e segment.Encoding) string {
	names := [...]string{1: "dict", "sorted-runs", "raw", "for", "delta", "chunked", "const", "rle", "alp", "derived", "shredded"}
	if int(e) < len(names) && e > 0 {
		return names[e]
	}
	return fmt.Sprintf("encoding(%d)", e)
}

// maxText is the length in bytes at which values are truncated for display.
const maxText = 60

// Text formats a value for display. Strings are quoted and truncated, binary data is hexadecimal,
// and dates and timestamps are raw integers.
func Text(v column.Value) string {
	if v.Null {
		return "NULL"
	}
	switch v.Type.Kind() {
	case schema.KindBool:
		return strconv.FormatBool(v.I != 0)
	case schema.KindFloat32:
		return strconv.FormatFloat(v.F, 'g', -1, 32)
	case schema.KindFloat64:
		return strconv.FormatFloat(v.F, 'g', -1, 64)
	case schema.KindDecimal:
		return v.D.String()
	case schema.KindInterval:
		return fmt.Sprintf("%d mon %d days %d us", v.Iv.Months, v.Iv.Days, v.Iv.Micros)
	case schema.KindBytes:
		return bytesText(v)
	case schema.KindInt64:
		if v.Type.ID == schema.TypeNumeric {
			return column.DecimalFromInt64(v.I, v.Type.Scale).String()
		}
	}
	return strconv.FormatInt(v.I, 10)
}

func bytesText(v column.Value) string {
	b, more := v.B, ""
	if len(b) > maxText {
		b, more = b[:maxText], "…"
	}
	if v.Type.ID == schema.TypeBytea || v.Type.ID == schema.TypeUUID || more == "" && !utf8.Valid(b) {
		return hex.EncodeToString(b) + more
	}
	return strconv.Quote(string(b)) + more
}

// WriteJSON writes the report as JSON.
func (r *Report) WriteJSON(w io.Writer) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(r)
}
