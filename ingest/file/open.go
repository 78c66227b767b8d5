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
	switch format := in.Format; {
	case (format == Parquet || format == Avro) && NeedsRecords(s):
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
