package file

import (
	"context"
	"errors"
	"fmt"

	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func open(ctx context.Context, in Input, s *schema.Schema, opt Options) (Reader, error) {
	var r Reader
	var err error
	// The column names decide whether the file must be read as records. The other readers call
	// WithOwnColumns themselves, so that they open the file only once.
	if in.Format == Parquet && NeedsRecords(s) || in.Format == CSV && s.UnknownFieldsColumn() >= 0 {
		names, err := readColumnNames(ctx, in, opt)
		if err != nil {
			return nil, err
		}
		s = decode.WithOwnColumns(s, names)
	}
	switch format := in.Format; {
	case (format == Parquet || format == Avro) && NeedsRecords(s), format == CSV && s.UnknownFieldsColumn() >= 0:
		r, err = openRecords(ctx, in, s, opt)
	case format == Parquet:
		r, err = openParquetRows(ctx, in, s, opt)
	case format == CSV:
		r, err = openCSV(ctx, in, s, opt)
	case format == JSON:
		r, err = openJSON(ctx, in, s, opt)
	case format == Avro:
		if r, err = openAvro(ctx, in, s, opt); errors.Is(err, errPathIntoMap) {
			r, err = openRecords(ctx, in, s, opt)
		}
	case format == Pinot:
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

// readColumnNames returns the names of the top-level columns of a CSV or Parquet file.
func readColumnNames(ctx context.Context, in Input, opt Options) ([]string, error) {
	if in.Format == CSV {
		r := &csvReader{rows: &rowFiller{in: in}, opt: opt}
		if err := r.openText(ctx, in); err != nil {
			return nil, err
		}
		defer r.close()
		return r.names()
	}
	p, err := OpenParquet(ctx, in, nil, opt)
	if err != nil {
		return nil, err
	}
	defer p.Close()
	return p.columnNames(), nil
}
