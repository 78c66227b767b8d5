package file

import (
	"errors"
	"io"
	"iter"
	"slices"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// NeedsRecords reports whether a field reads a whole row or its unknown fields, or has a path through an array ([*]).
// Files cannot be read column by column for such a schema, because their rows and columns do not
// map one-to-one to the table's.
func NeedsRecords(s *schema.Schema) bool {
	return slices.ContainsFunc(s.Fields, func(f schema.Field) bool {
		keys, err := decode.PathKeys(&f)
		return err != nil || len(keys) == 0 || f.Path == schema.UnknownFieldsPath
	})
}

// recordReader reads a Parquet or CSV file the way an S3 source does: it converts each row to a
// record and decodes that. It is slower than the format's own reader but supports every path.
type recordReader struct {
	recordDecoder
	file       *stream // the CSV file; nil for Parquet
	nextRecord func() (ingest.Record, bool)
	stop       func()
	err        error // the error that ended the iteration over records
	values     []byte
}

var errReaderClosed = errors.New("reader closed")

// newRecordReader decodes the JSON records of produce. It takes ownership of file, even on error.
func newRecordReader(in Input, s *schema.Schema, opt Options, file *stream, produce func(EachRecord) error) (_ Reader, err error) {
	r := &recordReader{file: file}
	r.nextRecord, r.stop = iter.Pull(func(yield func(ingest.Record) bool) {
		r.err = produce(func(record ingest.Record) error {
			if !yield(record) {
				return errReaderClosed
			}
			return nil
		})
	})
	if r.recordDecoder, err = newRecordDecoder(in, s, opt, "", r.pullRecords); err != nil {
		_ = r.Close() // never fails
		return nil, err
	}
	return r, nil
}

func (r *recordReader) pullRecords() error {
	r.records, r.values = r.records[:0], r.values[:0]
	for len(r.records) < batchRows && len(r.values) < windowBytes {
		record, ok := r.nextRecord()
		if !ok {
			break
		}
		start := len(r.values)
		r.values = append(r.values, record.Value...)
		record.Value = r.values[start:]
		r.records = append(r.records, record)
	}
	if _, named := errors.AsType[*Error](r.err); named {
		return r.err
	} else if r.err != nil {
		return &Error{Path: r.path, Err: r.err}
	}
	if r.todo = r.records; len(r.todo) == 0 {
		return io.EOF
	}
	return nil
}

// BytesRead implements Reader. Progress within a Parquet file is not known.
func (r *recordReader) BytesRead() int64 {
	if r.file == nil {
		return 0
	}
	return r.file.BytesRead()
}

// Close implements Reader.
func (r *recordReader) Close() error {
	if r.stop(); r.file != nil {
		r.file.close()
	}
	return nil
}
