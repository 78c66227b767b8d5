package file

import (
	"context"
	"fmt"

	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Open opens an input for reading its rows as columns of s.
func Open(ctx context.Context, in Input, s *schema.Schema, opt Options) (r Reader, err error) {
	switch in.Format {
	case Parquet:
		r, err = openParquetReader(ctx, in, s, opt)
	case CSV:
		r, err = openCSV(ctx, in, s, opt)
	case JSON:
		var file *stream
		if file, err = openJSON(ctx, in, opt); err == nil {
			r, err = newRecordReader(in, s, opt, file, file.eachObject)
		}
	case Avro:
		r, err = openAvro(ctx, in, s, opt)
	case Pinot:
		in.Partitions = nil // partition directories do not apply to Pinot segments
		r, err = openPinot(ctx, in, s, opt)
	default:
		err = &Error{Path: in.Path, Err: fmt.Errorf("%w: format %q", ErrUnsupported, in.Format)}
	}
	if err != nil {
		return nil, err
	}
	return r, nil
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
		return openParquetRows(ctx, in, s, opt)
	}
	return newRecordReader(in, s, opt, nil, func(each EachRecord) error { return parquetRecords(ctx, in, opt, each) })
}
