package file

import (
	"context"

	"github.com/alluviumdb/alluvium/internal/column"
)

// chunkReader converts the pages of one column of one row group to the type of a field. Its memory
// is reused for other columns.
type chunkReader struct {
	p     *ParquetFile
	field int
	col   *parquetColumn
	conv  converter
	pages pageDecoder

	group    int
	row      int64 // the row group's row that the next page begins with
	from, to int64
	emit     func(*column.Encoded) error
	reject   rejectFunc

	dict          *column.Vector // converted; nil until a page uses it
	badDictValues []badValue
}

func (p *ParquetFile) chunkReader(field int) (*chunkReader, error) {
	r, _ := p.states.Get().(*chunkReader)
	if r == nil {
		r = &chunkReader{p: p}
	}
	r.field, r.col = field, &p.cols[field]
	return r, r.conv.init(r.col.leaf, &p.schema.Fields[field], p.opt)
}

func (r *chunkReader) read(ctx context.Context, memory *reservation, group int, from, to int64, f func(*column.Encoded) error) error {
	r.group, r.row, r.from, r.to, r.emit = group, 0, from, to, f
	defer func() {
		r.emit, r.reject, r.pages.rest, r.pages.dict, r.dict, r.badDictValues = nil, nil, nil, nil, nil, nil
	}()
	if err := r.pages.open(ctx, r.p.file, group, r.col.leaf, r.p.in.pageBudget(memory)); err != nil {
		return err
	}
	if r.col.node.kind == listNode {
		return r.readLists(ctx)
	}
	for r.row < to {
		ok, err := r.nextPage(ctx, from-r.row)
		if err != nil {
			return err
		}
		if !ok {
			return corruptf("column chunk ends after %d of %d rows", r.row, r.p.file.groups[group])
		}
		if err := r.flat(); err != nil {
			return err
		}
	}
	return nil
}

func (r *chunkReader) nextPage(ctx context.Context, skip int64) (bool, error) {
	if err := ctx.Err(); err != nil {
		return false, err
	}
	return r.pages.next(skip)
}

// values returns the converted values of the current page, or the dictionary if the page has ids.
func (r *chunkReader) values() (_ *column.Vector, _ []badValue, err error) {
	if !r.pages.byID {
		return r.conv.convert(&r.pages.native)
	}
	if r.dict == nil {
		r.dict, r.badDictValues, err = r.conv.convert(r.pages.dict)
	}
	return r.dict, r.badDictValues, err
}

// flat emits the requested rows of a page of non-repeated values.
func (r *chunkReader) flat() error {
	d, n, first := &r.pages, r.pages.n, r.row
	if int64(n) > r.p.file.groups[r.group]-first {
		return corruptf("column chunk has more values than the %d rows of its row group", r.p.file.groups[r.group])
	}
	r.row += int64(n)
	lo, hi := max(r.from-first, 0), min(r.to-first, int64(n))
	if lo >= hi {
		return nil
	}
	values, faults, err := r.values()
	if err != nil {
		return err
	}
	e := column.Encoded{N: n, Values: values}
	switch {
	case d.present < n:
		e.Nulls = d.spread()
		e.IDs = d.ids
	case d.byID:
		e.IDs = d.ids
	}
	if err := r.checkNulls(e.Nulls, int(lo), int(hi), first); err != nil {
		return err
	}
	if err := r.checkValues(&e, faults, int(lo), int(hi), first); err != nil {
		return err
	}
	return r.emit(sliceRun(&e, int(lo), int(hi)))
}

// spread expands d.ids to one ID per row (0 for NULL) and returns the null bitmap. Values without a
// dictionary get sequential IDs.
func (d *pageDecoder) spread() column.Bitmap {
	n, top := d.n, uint32(d.leaf.maxDef)
	nulls := column.NewBitmap(n)
	if !d.byID {
		d.ids = d.ids[:0]
		for i := range d.present {
			d.ids = append(d.ids, uint32(i))
		}
	}
	from := len(d.ids)
	d.ids = extend(d.ids, n-from)
	for i := n - 1; i >= 0; i-- {
		if d.defs[i] == top {
			from--
			d.ids[i] = d.ids[from]
		} else {
			d.ids[i] = 0
			nulls.Set(i)
		}
	}
	return nulls
}

// checkNulls rejects NULLs of a required field in rows [lo, hi) of a run that starts at row first.
func (r *chunkReader) checkNulls(nulls column.Bitmap, lo, hi int, first int64) error {
	if nulls == nil || r.conv.required == "" || r.col.defaultValue != nil {
		return nil
	}
	for i := lo; i < hi; i++ {
		if nulls.Get(i) {
			if err := r.reject(first+int64(i), r.conv.required); err != nil {
				return err
			}
		}
	}
	return nil
}

// sliceRun returns rows [lo, hi) of a run.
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

// checkValues rejects the rows in [lo, hi) whose values could not be converted.
func (r *chunkReader) checkValues(e *column.Encoded, faults []badValue, lo, hi int, first int64) error {
	if len(faults) == 0 {
		return nil
	}
	reasons := reasonsOf(faults)
	for i := lo; i < hi; i++ {
		id := uint32(i)
		if e.IDs != nil {
			id = e.IDs[i]
		}
		if reason, bad := reasons[id]; bad && !e.Nulls.Get(i) {
			if err := r.reject(first+int64(i), reason); err != nil {
				return err
			}
		}
	}
	return nil
}

// reasonsOf indexes rejection reasons by value position.
func reasonsOf(faults []badValue) map[uint32]string {
	reasons := make(map[uint32]string, len(faults))
	for _, f := range faults {
		reasons[uint32(f.at)] = f.reason
	}
	return reasons
}
