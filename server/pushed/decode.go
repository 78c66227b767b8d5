// Package pushed decodes the rows that producers push over HTTP. It splits a request body into
// records and passes them through the decoders and transforms of stream ingestion. It runs on
// brokers, which receive Decode from package node.
package pushed

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/csvtext"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/server/transform"
)

const (
	batchRecords, batchBytes = 4096, 1 << 20
	batchValues              = 1 << 18
	maxRecordBytes           = 8 << 20
	maxHeaderBytes           = 64 << 10
)

// Decode converts body to rows with the columns of input, a subset of t's columns. format is
// "ndjson", "exported" (NDJSON with decode.Options.Exported), "json" (arrays of records, or concatenated
// records), "csv" (with a header), "arrow" (an IPC stream) or "firehose" (the array of records in a
// Firehose delivery).
//
// accept receives each batch, possibly empty, with the line on which each row's record starts.
// nulls[k], unless nil, is true where a record has an explicit null for column probed[k] of input.
// record returns the text of one of the batch's records. The arguments are valid only during the
// call. Lines count from 1 and identify the records. In formats other than NDJSON and CSV, they are
// the positions of the records.
// reject receives the invalid records. ignored names fields that match no column. The caller must
// apply the table's privacy rules. Each batch is charged to memory, which may be nil.
func Decode(ctx context.Context, memory *resource.Account, t *schema.Table, input *schema.Schema, probed []int, format string, body []byte,
	accept func(rows *column.Batch, nulls []*column.Vector, lines []int32, record func(line int32) []byte) error,
	reject func(line int32, reason string, record []byte)) (ignored []string, err error) {
	body = bytes.TrimPrefix(body, []byte("\ufeff"))
	fixed := decoderBytes(t, input, format, body)
	if err := memory.Reserve(fixed); err != nil {
		return nil, err
	}
	defer memory.Release(fixed)
	spec := decoderSpec{table: t, input: input, probed: probed, format: format}
	ctx, cancel := memory.Pool().WithScope(ctx, memory.User())
	defer cancel()
	b := &batcher{ctx: ctx, accept: accept, reject: reject, arrival: time.Now().UnixMicro()}
	split := func() error { return b.addNDJSON(body) }
	switch format {
	case "json":
		split = func() error { return b.addJSON(body) }
	case "firehose":
		split = func() error { return b.addFirehose(body) }
	case "arrow":
		spec.row = arrowRowType(body)
		split = func() error { return b.addArrow(body) }
	case "csv":
		length := csvRecordLength(len(body))
		header := body[:length(body)]
		if len(bytes.TrimSpace(header)) == 0 || len(header) > maxHeaderBytes {
			return nil, invalidBody("CSV must start with a header line of at most %d bytes", maxHeaderBytes)
		}
		spec.header, spec.row = string(header), decode.CSVRow(csvFields(header))
		split = func() error {
			return b.addCSV(body[len(header):], 1+countLines(header), length, len(spec.row.Fields) == 1)
		}
	}
	if b.decoder, err = acquireDecoder(spec); err != nil {
		return nil, invalidBody("cannot decode rows for table %q: %w", t.Name, err)
	}
	b.held.Account = memory
	defer func() { memory.Release(b.held.Held()) }()
	if err = split(); err == nil {
		err = b.flush()
	}
	// Do not reuse a decoder that has seen unknown field names. It remembers them and would leak
	// them to another request.
	if err == nil && max(len(body), b.total) <= maxPooledBody && format != "arrow" && b.out.Rows.N > 0 && len(b.out.Unmatched) == 0 {
		b.decoder.release()
	}
	return b.out.Unmatched, err
}

// decoderBytes estimates the memory that decoding body takes before its first record, for the columns and for the fields that
// the body declares. Hundreds of small requests can each need megabytes.
func decoderBytes(t *schema.Table, input *schema.Schema, format string, body []byte) int64 {
	const csvFieldBytes, arrowFactor, maxArrowBytes = 256, 128, 12 << 20
	read := input
	if input.UnknownFieldsColumn() >= 0 { // newRowDecoder then reads the other columns too
		read = t.Schema
	}
	n := decode.EstimateBytes(read)
	switch format {
	case "csv":
		header := body[:min(csvRecordLength(len(body))(body), maxHeaderBytes)]
		n += csvFieldBytes * bytes.Count(header, []byte(","))
	case "arrow":
		if len(body) >= 8 { // a marker and the length of the schema
			n += min(arrowFactor*int(binary.LittleEndian.Uint32(body[4:])), maxArrowBytes)
		}
	}
	return int64(n)
}

func invalidBody(format string, args ...any) error {
	const badCopyFormat = "22P04"
	return sqlerr.New(badCopyFormat, format, args...)
}

func countLines(b []byte) int32 { return int32(bytes.Count(b, []byte{'\n'})) }

// lineLength returns the length of the first line, including its terminator.
func lineLength(b []byte) int { return cmp.Or(bytes.IndexByte(b, '\n')+1, len(b)) }

var csvDialect = csvtext.Dialect{Syntax: csvtext.Message, Delimiter: ',', Quote: '"'}

func csvFields(record []byte) (fields []string) {
	csvtext.NewTokenizer(csvDialect).EachField(record, func(f csvtext.Field) bool {
		fields = append(fields, string(bytes.TrimSpace(f.Text)))
		return true
	})
	return fields
}

// csvRecordLength returns a function that finds the length of the first CSV record, in which quoted
// fields can span lines. A malformed record ends with its first line, so that a stray quote does
// not hide later records. Rescanning the other lines can take quadratic time, so the function
// returns -1 once malformed records have cost several passes over a body of the given size.
func csvRecordLength(size int) func([]byte) int {
	budget := 8*size + batchBytes
	tokenizer := csvtext.NewTokenizer(csvDialect)
	return func(b []byte) int {
		n, scanned := lineLength(b), 0
		if bytes.IndexByte(b[:n], '"') < 0 {
			return n
		}
		rest, status := tokenizer.EachField(b, func(f csvtext.Field) bool {
			scanned += len(f.Text) + 1
			return true
		})
		if status == csvtext.OK {
			return max(n, len(b)-len(rest))
		}
		if status == csvtext.Incomplete {
			scanned = len(b)
		}
		if budget -= scanned; budget < 0 {
			return -1
		}
		return n
	}
}

// batcher collects records and decodes them in batches.
type batcher struct {
	ctx     context.Context
	decoder *rowDecoder
	accept  func(*column.Batch, []*column.Vector, []int32, func(int32) []byte) error
	reject  func(int32, string, []byte)
	arrival int64 // the timestamp of all records, in µs since 1970

	position int32 // the number of the latest JSON record

	records []ingest.Record
	lines   []int32
	size    int // bytes in records
	pinned  int // bytes in the decompressed texts that records point into
	total   int // bytes in the records that have been flushed
	out     ingest.Decoded

	// held covers the largest batch so far, because the decoder keeps its buffers. needed is the size of the
	// current batch, and refused is the error of reserving it.
	held    resource.Reservation
	needed  int
	refused error
}

// batchCopies is how often a batch counts, because its vectors are copied as they grow, and again by the writer.
const batchCopies = 3

// reserve adds bytes to the current batch, and reports whether they fit.
func (b *batcher) reserve(bytes int) bool {
	if b.needed += batchCopies * bytes; b.refused == nil && int64(b.needed) > b.held.Held() {
		b.refused = cmp.Or(context.Cause(b.ctx), b.held.Set(int64(b.needed)))
	}
	return b.refused == nil
}

// addCSV adds the records of a text that starts on the given line. An empty line is a record with a
// NULL if there is one column, and is skipped otherwise.
func (b *batcher) addCSV(text []byte, line int32, recordLength func([]byte) int, oneColumn bool) error {
	for len(text) > 0 {
		n := recordLength(text)
		if n < 0 {
			return invalidBody("malformed CSV: too many unbalanced quotes up to line %d", line)
		}
		record := text[:n]
		// Reslice the record, because TrimRight can return nil, which would be a tombstone.
		if value := record[:len(bytes.TrimRight(record, "\r\n"))]; len(value) > 0 || oneColumn {
			if err := b.add(value, line); err != nil {
				return err
			}
		}
		text, line = text[len(record):], line+countLines(record)
	}
	return nil
}

func (b *batcher) add(value []byte, line int32) error {
	return b.addRecord(ingest.Record{Value: value, Timestamp: b.arrival}, line)
}

func (b *batcher) addRecord(r ingest.Record, line int32) error {
	b.records, b.lines = append(b.records, r), append(b.lines, line)
	if b.size += len(r.Value); len(b.records) < batchRecords && b.size < batchBytes && len(b.records)*len(b.decoder.input.Fields) < batchValues {
		return nil
	}
	return b.flush()
}

func (b *batcher) flush() error {
	b.pinned = 0
	if len(b.records) == 0 {
		return nil
	}
	err := b.decode(b.records, b.lines)
	clear(b.records) // the spare capacity must not keep their texts in memory
	b.records, b.lines, b.size, b.total = b.records[:0], b.lines[:0], 0, b.total+b.size
	return err
}

// decodeSlots limits each user's concurrent decoding to the number of CPUs. Decoding a record can take ten
// times its size in scratch memory, which is not charged to any memory budget. Users do not share the
// slots, because a table's transforms can hold one for any time. Small batches have slots of their own, so that they do
// not wait behind large ones.
var decodeSlots, smallDecodeSlots resource.KeyedSlots

func (b *batcher) runDecoder(records []ingest.Record) (err error) {
	slots := &decodeSlots
	if b.size <= maxPooledBody {
		slots = &smallDecodeSlots
	}
	canceled := slots.Run(b.ctx, b.held.Account.User(), func() { err = b.decodeBatch(records) })
	return cmp.Or(canceled, err)
}

func (b *batcher) decodeBatch(records []ingest.Record) error {
	b.needed = 0
	err := transform.Decode(b.ctx, b.decoder.Decoder, records, &b.out, b.reserve)
	if err == nil && !b.out.TooLarge {
		b.reserve(transform.KeptBytes(b.decoder.Decoder))
		// The estimates miss some growth, such as that of a jsonb number with a large exponent.
		decoded := 0
		for _, v := range b.out.Rows.Cols {
			decoded += len(v.Data)
		}
		b.reserve(max(decoded-b.needed/batchCopies, 0))
	}
	return cmp.Or(b.refused, err)
}

func (b *batcher) decode(records []ingest.Record, lines []int32) error {
	if err := b.runDecoder(records); err != nil {
		return err
	}
	if b.out.TooLarge {
		half := len(records) / 2
		if err := b.decode(records[:half], lines[:half]); err != nil {
			return err
		}
		return b.decode(records[half:], lines[half:])
	}
	for _, r := range b.out.Rejected {
		b.reject(lines[r.Record], r.Reason, records[r.Record].Text())
	}
	record := func(line int32) []byte {
		i, _ := slices.BinarySearch(lines, line)
		return records[i].Text()
	}
	rows, nulls := b.decoder.splitProbes(&b.out.Rows)
	rowLines := make([]int32, 0, b.out.Rows.N)
	for i := range records {
		for range b.out.RowsOf(i) {
			rowLines = append(rowLines, lines[i])
		}
	}
	return b.accept(rows, nulls, rowLines, record)
}
