package file

import (
	"context"
	"errors"

	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
)

// chunkReader decodes a Parquet column chunk (one column of one row group) and converts its values
// to the type of a table field. Instances are pooled to reuse their buffers.
type chunkReader struct {
	p     *ParquetFile
	field int
	col   *parquetColumn
	conv  parquetConverter
	pages pageDecoder

	group    int
	row      int64 // first row of the next page, relative to the row group
	from, to int64
	emit     func(*column.Encoded) error
	reject   rejectFunc

	dict          *column.Vector // the column chunk's dictionary in the field's type; nil until a page uses it
	badDictValues column.Bitmap
	// byValue is set once a page or the dictionary is too large to convert as a whole. The rest of the
	// column chunk is then converted value by value.
	byValue bool
}

func (p *ParquetFile) chunkReader(field int) (*chunkReader, error) {
	r, _ := p.chunkReaders.Get().(*chunkReader)
	if r == nil {
		r = &chunkReader{p: p}
	}
	r.field, r.col = field, &p.cols[field]
	return r, r.conv.Init(r.col.leaf, &p.schema.Fields[field], p.opt.Decode)
}

func (r *chunkReader) read(ctx context.Context, memory *reservation, group int, from, to int64, f func(*column.Encoded) error) error {
	r.group, r.row, r.from, r.to, r.emit, r.byValue = group, 0, from, to, f, false
	defer func() {
		r.emit, r.reject, r.pages.Rest, r.pages.Dict, r.dict, r.badDictValues = nil, nil, nil, nil, nil, nil
	}()
	if err := r.pages.Open(ctx, r.p.file, group, r.col.leaf, r.p.in.pageBudget(memory)); err != nil {
		return err
	}
	if r.col.node.Kind == listNode {
		return r.readLists(ctx)
	}
	for r.row < to {
		ok, err := r.nextPage(ctx, from-r.row)
		if err != nil {
			return err
		}
		if !ok {
			return corruptf("column chunk ends after %d of %d rows", r.row, r.p.file.Groups[group])
		}
		if err := r.flat(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (r *chunkReader) nextPage(ctx context.Context, skip int64) (bool, error) {
	if err := ctx.Err(); err != nil {
		return false, err
	}
	return r.pages.Next(skip)
}

// values returns the current page's values converted to the field's type. For a dictionary-encoded
// page, it returns the converted dictionary instead. If the values are too large to convert at once,
// it sets r.byValue and returns nil.
func (r *chunkReader) values() (values *column.Vector, bad column.Bitmap, err error) {
	switch {
	case r.byValue:
		return nil, nil, nil
	case r.pages.ByID && r.dict != nil:
		return r.dict, r.badDictValues, nil
	}
	values, bad, err = r.conv.Convert(r.physicalValues(), r.pages.Budget)
	if r.byValue = errors.Is(err, errConversionTooLarge); r.byValue {
		return nil, nil, nil
	}
	if r.pages.ByID {
		r.dict, r.badDictValues = values, bad
	}
	return values, bad, err
}

// physicalValues returns the unconverted values of the current page, or its dictionary.
func (r *chunkReader) physicalValues() *column.Vector {
	if r.pages.ByID {
		return r.pages.Dict
	}
	return &r.pages.Native
}

// appendValue converts the physical value with the given index and appends it to out. If the conversion
// fails, it appends NULL and rejects the row.
func (r *chunkReader) appendValue(ctx context.Context, out *column.Vector, row int64, id uint32) error {
	value, reason := r.conv.ConvertValue(r.physicalValues(), int(id))
	out.AppendFrom(value, 0)
	if reason != "" {
		return r.reject(row, reason)
	}
	return ctx.Err()
}

// flat emits the requested rows of a page of non-repeated values.
func (r *chunkReader) flat(ctx context.Context) error {
	d, n, first := &r.pages, r.pages.N, r.row
	if int64(n) > r.p.file.Groups[r.group]-first {
		return corruptf("column chunk has more values than the %d rows of its row group", r.p.file.Groups[r.group])
	}
	r.row += int64(n)
	lo, hi := max(r.from-first, 0), min(r.to-first, int64(n))
	if lo >= hi {
		return nil
	}
	values, bad, err := r.values()
	if err != nil {
		return err
	}
	e := column.Encoded{N: n, Values: values}
	switch {
	case d.Present < n:
		e.Nulls = d.Spread()
		e.IDs = d.IDs
	case d.ByID:
		e.IDs = d.IDs
	}
	if r.byValue {
		return r.flatByValue(ctx, &e, first, int(lo), int(hi))
	}
	for i := int(lo); i < int(hi) && (bad != nil || e.Nulls != nil && r.col.required != ""); i++ {
		if err := r.check(first+int64(i), e.Nulls.Get(i), bad, valueIndex(&e, i)); err != nil {
			return err
		}
	}
	return r.emit(sliceRun(&e, int(lo), int(hi)))
}

// flatByValue converts rows [lo, hi) of a page that starts at row first, and emits them in runs of limited size.
func (r *chunkReader) flatByValue(ctx context.Context, page *column.Encoded, first int64, lo, hi int) error {
	for i := lo; i < hi; {
		run := column.New(r.conv.elem, 0)
		for ; i < hi && decode.VectorBytes(run) < targetBatchBytes; i++ {
			var err error
			if row := first + int64(i); page.Nulls.Get(i) {
				run.AppendNull()
				err = r.check(row, true, nil, 0)
			} else {
				err = r.appendValue(ctx, run, row, valueIndex(page, i))
			}
			if err != nil {
				return err
			}
		}
		decode.NormalizeNulls(run)
		if err := r.emit(&column.Encoded{N: run.N, Values: run}); err != nil {
			return err
		}
	}
	return nil
}

// valueIndex returns the position of row i's value among the values of e.
func valueIndex(e *column.Encoded, i int) uint32 {
	if e.IDs != nil {
		return e.IDs[i]
	}
	return uint32(i)
}

// sliceRun returns rows [lo, hi) of e, keeping its dictionary if it has one.
func sliceRun(e *column.Encoded, lo, hi int) *column.Encoded {
	if lo == 0 && hi == e.N {
		return e
	}
	out := column.Encoded{N: hi - lo, Values: e.Values}
	if e.IDs == nil {
		out.Values = e.Values.Slice(lo, hi)
		return &out
	}
	out.IDs = e.IDs[lo:hi]
	if e.Nulls != nil {
		out.Nulls = column.NewBitmap(hi - lo)
		for i := lo; i < hi; i++ {
			if e.Nulls.Get(i) {
				out.Nulls.Set(i - lo)
			}
		}
	}
	return &out
}

// check rejects a row that is NULL although the field is required, or whose value could not be converted.
// id is the position of the value in bad, and in the current page or its dictionary.
func (r *chunkReader) check(row int64, null bool, bad column.Bitmap, id uint32) error {
	switch {
	case null && r.col.required != "":
		return r.reject(row, r.col.required)
	case null || !bad.Get(int(id)):
		return nil
	}
	// Repeat the conversion, because storing a reason for each value could take far more memory than the page.
	_, reason := r.conv.ConvertValue(r.physicalValues(), int(id))
	return r.reject(row, reason)
}
