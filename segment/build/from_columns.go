package build

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
)

// Columns supplies the input of a build column by column, so that only one column is in memory at a
// time.
type Columns interface {
	// Rows returns the number of rows.
	Rows() int
	// Read passes the values of schema field i to f in consecutive batches, Rows rows in total. It
	// may be called more than once for a column. A batch is valid until f returns, and its
	// dictionary until Read returns.
	Read(ctx context.Context, i int, f func(*column.Encoded) error) error
}

// FromColumns writes the rows of src as one segment, as Segment does.
func FromColumns(ctx context.Context, fsys vfs.FS, path string, src Columns, cfg Config) (Result, error) {
	plans, err := planColumns(cfg.Table)
	if err != nil {
		return Result{}, err
	}
	if src.Rows() > math.MaxInt32 {
		return Result{}, segment.Unsupportedf("more than 2^31 rows in one segment")
	}
	return write(ctx, fsys, path, &columnSource{ctx, src, plans, cfg.ColumnMemory}, cfg)
}

// columnSource adapts Columns to source.
type columnSource struct {
	ctx    context.Context
	src    Columns
	plans  []plan
	memory func(bytes int64) error // Config.ColumnMemory; may be nil
}

func (s *columnSource) rows() int { return s.src.Rows() }

func (s *columnSource) seqs() ([]int64, error) { return nil, nil }

func (s *columnSource) load(f *schema.Field) (*data, error) {
	for i := range s.plans {
		if s.plans[i].field.ID == f.ID {
			return s.column(i)
		}
	}
	return nil, nil
}

func (s *columnSource) column(i int) (*data, error) {
	p := &s.plans[i]
	a := newAccumulator(p)
	a.expect(s.src.Rows())
	add := func(e *column.Encoded) error {
		if err := a.addRun(e); err != nil {
			return err
		}
		// postponeDictionary may switch the column to plain values, which can take more memory than
		// dictionary ids. So call it only if there is no memory limit.
		if s.memory == nil {
			a.postponeDictionary()
			return nil
		}
		return s.memory(a.buildBytes())
	}
	if err := s.src.Read(s.ctx, i, add); err != nil {
		return nil, err
	}
	d := &a.data
	if d.n != s.src.Rows() {
		return nil, fmt.Errorf("build: column %q has %d rows, expected %d", p.field.Name, d.n, s.src.Rows())
	}
	if a.dict != nil {
		d.dict = a.dict.values
	}
	d.normalise()
	return d, nil
}

// expect records the final row count and preallocates the ids.
func (a *accumulator) expect(n int) {
	a.rows = n
	if a.dict != nil {
		a.data.ids = make([]uint32, 0, n)
	}
}

// Sentinels in accumulator.remap: unknownID is not mapped yet, and newID is queued for lookup.
const (
	unknownID = math.MaxUint32
	newID     = math.MaxUint32 - 1
)

// addRun appends a batch of rows, which may be dictionary-encoded.
func (a *accumulator) addRun(e *column.Encoded) error {
	t := a.plan.field.Type
	if e.Values.Kind() != t.Kind() {
		return fmt.Errorf("build: column %q: got values of type %v, expected %v", a.plan.field.Name, e.Values.Kind(), t.Kind())
	}
	if a.resumeDictionary(e, maxPostponedText); a.dict == nil {
		reserveRows(a.data.values, e.N, a.rows)
	}
	if e.IDs == nil {
		return a.add(e.Values.Flatten())
	}
	d := &a.data
	d.addNullBits(e.Nulls, e.N)
	if a.dict == nil {
		d.n += e.N
		return appendByID(d.values, e)
	}
	a.addIDs(e)
	d.n += e.N
	return a.enforceLimits()
}

// addIDs appends a dictionary-encoded batch, translating its ids to the accumulator's dictionary.
// Each distinct value is looked up only once.
func (a *accumulator) addIDs(e *column.Encoded) {
	if a.last != e.Values {
		a.last, a.remap = e.Values, a.remap[:0]
		for range e.Values.N {
			a.remap = append(a.remap, unknownID)
		}
		a.unknown = e.Values.N
		a.dict.reserve(e.Values.N)
	}
	at := len(a.data.ids)
	a.data.ids = slices.Grow(a.data.ids, len(e.IDs))[:at+len(e.IDs)]
	a.translate(a.data.ids[at:], e)
}

// translate sets dst[i] to the id that row i of e has in the accumulator's dictionary.
func (a *accumulator) translate(dst []uint32, e *column.Encoded) {
	if a.unknown > 0 {
		a.mapNewIDs(e)
	}
	remap := a.remap
	if e.Nulls == nil {
		for i, id := range e.IDs {
			dst[i] = remap[id]
		}
		return
	}
	for i, id := range e.IDs {
		if e.Nulls.Get(i) {
			dst[i] = 0
		} else {
			dst[i] = remap[id]
		}
	}
}

// mapNewIDs fills in remap for the ids that occur for the first time in e.
func (a *accumulator) mapNewIDs(e *column.Encoded) {
	a.fresh = a.fresh[:0]
	for i, id := range e.IDs {
		if a.remap[id] == unknownID && !e.Nulls.Get(i) {
			a.remap[id] = newID
			if a.fresh = append(a.fresh, id); len(a.fresh) == a.unknown {
				break
			}
		}
	}
	a.unknown -= len(a.fresh)
	a.found = a.dict.encodeSelected(e.Values, a.fresh, a.found[:0])
	for i, id := range a.fresh {
		a.remap[id] = a.found[i]
	}
}

// addNullBits records the NULLs of the next n rows.
func (d *data) addNullBits(nulls column.Bitmap, n int) {
	if !nulls.Any() {
		return
	}
	if d.nulls == nil {
		d.nulls = roaring.New()
	}
	for i := range n {
		if nulls.Get(i) {
			d.nulls.Add(uint32(d.n + i))
		}
	}
}

// appendByID decodes a dictionary-encoded batch and appends its values to dst. NULL rows become
// zero or empty values.
func appendByID(dst *column.Vector, e *column.Encoded) error {
	src := e.Values
	if e.Nulls.Any() && src.Kind() != schema.KindBytes {
		for i, id := range e.IDs {
			if e.Nulls.Get(i) {
				dst.AppendNull()
			} else {
				appendRow(dst, src, int(id))
			}
		}
		dst.Nulls = nil
		return nil
	}
	if src.Kind() != schema.KindBytes {
		return appendRows(dst, gatherRows(src, e.IDs))
	}
	size := uint64(len(dst.Data))
	for i, id := range e.IDs {
		if e.Nulls.Get(i) {
			dst.AppendBytes(nil)
			continue
		}
		b := src.Bytes(int(id))
		if size += uint64(len(b)); size > math.MaxUint32 {
			return segment.Unsupportedf("more than 4 GiB of text in one column of a segment")
		}
		dst.Data = grow(dst.Data, len(b))
		dst.AppendBytes(b)
	}
	return nil
}
