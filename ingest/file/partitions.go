package file

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/hive"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// partitionValue returns, as a vector of one row, the value that the directories of the input
// assign to a field. It returns nil if they assign none.
func (in Input) partitionValue(f *schema.Field, opt decode.Options) (*column.Vector, error) {
	keys, err := decode.PathKeys(f)
	if err != nil || len(keys) != 1 {
		return nil, nil //nolint:nilerr // A path through an array is not a partition key.
	}
	p, ok := hive.Lookup(in.Partitions, keys[0])
	if !ok {
		return nil, nil
	}
	fill, err := decode.NewFiller(f, opt)
	if err != nil {
		return nil, &Error{Path: in.Path, Column: f.Name, Err: err}
	}
	if reason := fill.Excuse(fill.Partition(p.Value)); reason != "" {
		return nil, &Error{Path: in.Path, Column: f.Name, Err: fmt.Errorf("%w: partition directory: %s", ErrMismatch, reason)}
	}
	return fill.Finish(), nil
}

// partitionedReader replaces the columns of a reader that the file's directories assign.
type partitionedReader struct {
	Reader
	values []*column.Vector // one row for each partition field, nil for the other fields
	batch  column.Batch
}

// openPartitioned opens an input that lies in partition directories.
func openPartitioned(ctx context.Context, in Input, s *schema.Schema, opt Options) (Reader, error) {
	r, inner := &partitionedReader{values: make([]*column.Vector, len(s.Fields))}, *s
	inner.Fields = slices.Clone(s.Fields)
	var err error
	for i := range s.Fields {
		f := &s.Fields[i]
		if r.values[i], err = in.partitionValue(f, opt.Decode); err != nil {
			return nil, err
		} else if r.values[i] == nil {
			continue
		}
		// The file may have the column too. Its values are discarded, so they must not reject a row.
		inner.Fields[i] = schema.Field{Name: f.Name, Path: f.Path, Type: schema.JSON}
		if opt.Decode.TimeColumn == f.Name {
			opt.Decode.TimeColumn = ""
		}
	}
	in.Partitions = nil
	if r.Reader, err = open(ctx, in, &inner, opt); err != nil {
		return nil, err
	}
	return r, nil
}

// Next implements Reader.
func (r *partitionedReader) Next(ctx context.Context) (*column.Batch, error) {
	b, err := r.Reader.Next(ctx)
	if err != nil {
		return nil, err
	}
	r.batch = column.Batch{N: b.N, Cols: append(r.batch.Cols[:0], b.Cols...)}
	for i, v := range r.values {
		if v != nil {
			r.batch.Cols[i] = column.New(v.Type, b.N)
			for range b.N {
				r.batch.Cols[i].AppendFrom(v, 0)
			}
		}
	}
	return &r.batch, nil
}

// lookPartitions adds the partition keys of the inputs to the columns that the files have.
func (f *inferrer) lookPartitions(inputs []Input) {
	inFiles := map[string]bool{}
	for _, c := range f.cols {
		inFiles[strings.ToLower(c.name)] = true
	}
	for _, in := range inputs {
		for _, p := range in.Partitions {
			if inFiles[strings.ToLower(p.Key)] || in.Format == Pinot {
				continue
			}
			if c := f.column(p.Key); p.Value != nil {
				c.guess.cell(p.Value)
			}
		}
	}
}
