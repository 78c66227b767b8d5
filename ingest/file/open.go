package file

import (
	"context"
	"fmt"
	"io"

	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Open opens an input for reading its rows as columns of s.
func Open(ctx context.Context, in Input, s *schema.Schema, opt Options) (Reader, error) {
	switch in.Format {
	case Parquet:
		return openParquetReader(ctx, in, s, opt)
	case Pinot:
		return openPinot(ctx, in, s, opt)
	}
	f, err := openSequential(ctx, in, opt)
	if err != nil {
		return nil, err
	}
	r, err := f.readAs(s, opt)
	if err != nil {
		f.Close()
		return nil, err
	}
	return r, nil
}

// sequentialFile is an open CSV, JSON or Avro file. Call one of the first three methods, and then Close.
type sequentialFile interface {
	eachRecord(each EachRecord) error
	// readAs returns a reader of the columns of s. Closing the reader closes the file.
	readAs(s *schema.Schema, opt Options) (Reader, error)
	// sample adds the file's columns to inf, from its schema or from the given number of rows.
	sample(inf *inferrer, rows int) error
	io.Closer
}

// openSequential opens a file and reads its header.
func openSequential(ctx context.Context, in Input, opt Options) (f sequentialFile, err error) {
	s, err := openStream(ctx, in, opt)
	if err != nil {
		return nil, err
	}
	switch s.skipBOM(); in.Format {
	case JSON:
		f = jsonReader{s}
	case CSV:
		f, err = newCSVReader(s, opt)
	case Avro:
		r := &avroReader{stream: s}
		f, err = r, r.header()
	default:
		err = fmt.Errorf("%w: format %q", ErrUnsupported, in.Format)
	}
	if err != nil {
		s.Close()
	}
	return f, located(Error{Path: in.Path}, err)
}

// openParquetReader reads a Parquet file column by column, unless s needs records for the file's columns.
func openParquetReader(ctx context.Context, in Input, s *schema.Schema, opt Options) (Reader, error) {
	if NeedsRecords(s) {
		p, err := OpenParquet(ctx, in, nil, opt)
		if err != nil {
			return nil, err
		}
		defer p.Close()
		s = decode.WithOwnColumns(s, p.file.Root.ValueType())
		p.reportUnused(s)
	}
	if !NeedsRecords(s) {
		return OpenParquetRows(ctx, in, s, opt)
	}
	return newRecordReader(in, s, opt, nil, func(each EachRecord) error { return parquetRecords(ctx, in, opt, each) })
}
