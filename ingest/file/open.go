package file

import (
	"context"
	"errors"
	"fmt"

	"github.com/alluviumdb/alluvium/internal/schema"
)

func open(ctx context.Context, in Input, s *schema.Schema, opt Options) (Reader, error) {
	var r Reader
	var err error
	if in.Format == Parquet && NeedsRecords(s) {
		if s, err = withOwnColumns(ctx, in, s, opt); err != nil {
			return nil, err
		}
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

// withOwnColumns returns s, except that a field for whole records or unknown fields reads the Parquet
// column of its own name if there is one. An export of the table then loads unchanged.
func withOwnColumns(ctx context.Context, in Input, s *schema.Schema, opt Options) (*schema.Schema, error) {
	p, err := OpenParquet(ctx, in, nil, opt)
	if err != nil {
		return nil, err
	}
	defer p.Close()
	s = s.Clone()
	columns, _ := p.indexColumns(s)
	for i := range s.Fields {
		f := &s.Fields[i]
		if _, own := columns.exact[f.Name]; own && (f.Path == schema.WholeRecordPath || f.Path == schema.UnknownFieldsPath) {
			f.Path = ""
		}
	}
	return s, nil
}
