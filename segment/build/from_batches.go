package build

import (
	"cmp"
	"context"
	"fmt"
	"math"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
)

// Builder collects batches of rows in memory and writes them as one segment.
// Columns whose values repeat are held as dictionary ids. It is used by one
// goroutine.
type Builder struct {
	cfg  Config
	cols []*accumulator
	n    int
	seqs []int64 // see Number
}

// NewBuilder returns an empty Builder.
func NewBuilder(cfg Config) (*Builder, error) {
	plans, err := planColumns(cfg.Table)
	if err != nil {
		return nil, err
	}
	b := &Builder{cfg: cfg}
	for i := range plans {
		b.cols = append(b.cols, newAccumulator(&plans[i]))
	}
	return b, nil
}

// SetRejected records the number of rejected rows and the first few errors. Config.Meta must not be
// nil.
func (b *Builder) SetRejected(rows uint64, first []segment.RowError) {
	m := *b.cfg.Meta
	m.Rejected, m.Errors, b.cfg.Meta = rows, first, &m
}

// SetGrow replaces Config.Grow. The sizes that grow receives exclude MemoryBytes.
func (b *Builder) SetGrow(grow func(bytes int64) error) { b.cfg.Grow = grow }

// Rows returns the number of rows so far.
func (b *Builder) Rows() int { return b.n }

// Add appends rows: batch.Cols are in the order of the schema's fields and are
// copied. A nil column is all NULL. It fails with SQLSTATE 53200 if the process lacks
// the memory. After an error the Builder is unusable.
func (b *Builder) Add(batch *column.Batch) error {
	if len(batch.Cols) != len(b.cols) {
		return fmt.Errorf("build: batch has %d columns, but the schema has %d", len(batch.Cols), len(b.cols))
	}
	if b.n+batch.N > math.MaxInt32 {
		return segment.Unsupportedf("more than 2^31 rows in one segment")
	}
	for i, v := range batch.Cols {
		f := b.cols[i].plan.field
		if v == nil {
			v = column.NewConst(column.NullValue(f.Type), batch.N)
		}
		if v.N != batch.N || v.Kind() != f.Type.Kind() {
			return fmt.Errorf("build: column %q: got %d values of type %v, expected %d values of type %v",
				f.Name, v.N, v.Kind(), batch.N, f.Type.Kind())
		}
		if err := resource.Abortable(func() error { return b.cols[i].add(v.Flatten()) }); err != nil {
			return fmt.Errorf("column %q: %w", f.Name, err)
		}
	}
	b.n += batch.N
	return nil
}

// Number assigns ascending sequence numbers to the next rows. It must cover all rows or none. Without
// it, the rows are numbered consecutively.
func (b *Builder) Number(seqs []int64) { b.seqs = append(b.seqs, seqs...) }

// Write writes the rows as a segment, as Segment does. Afterwards, the only valid use of the Builder is
// to repeat a Write that has failed.
func (b *Builder) Write(ctx context.Context, fsys vfs.FS, path string) (Result, error) {
	return write(ctx, fsys, path, builderSource{b}, b.cfg)
}

// FromBatches writes batches as one segment.
func FromBatches(ctx context.Context, fsys vfs.FS, path string, batches []*column.Batch, cfg Config) (Result, error) {
	b, err := NewBuilder(cfg)
	if err != nil {
		return Result{}, err
	}
	for _, batch := range batches {
		if err := b.Add(batch); err != nil {
			return Result{}, err
		}
	}
	return b.Write(ctx, fsys, path)
}

// accumulator collects one column, as dictionary ids as long as values repeat.
type accumulator struct {
	plan *plan
	data data
	dict *dictEncoder // assigns dictionary ids; nil if the column is collected as plain values
	rows int          // final row count, 0 if unknown
	// postponed is true once postponeDictionary has dropped dict, which it does at most once.
	postponed bool
	// keepsDictionary is true if later rows may be too repetitive to expand, however distinct the first ones are.
	keepsDictionary bool
	footprint       columnFootprint // as of the last call of buildBytes

	// Input batches can arrive with their own dictionary. last is the most recent such dictionary,
	// and remap translates its ids to ids in dict.
	last    *column.Vector
	remap   []uint32
	unknown int // number of unmapped ids in remap

	fresh, found []uint32 // buffers of mapNewIDs: newly seen input ids, and their ids in dict
}

// If the final row count is unknown, the dictionary is dropped once its cardinality exceeds both
// minCardinalityLimit and half of the rows so far.
const minCardinalityLimit = 1 << 16

func newAccumulator(p *plan) *accumulator {
	a := &accumulator{plan: p, data: data{typ: p.field.Type}}
	if p.noDict {
		a.data.values = column.New(p.field.Type, 0)
	} else {
		a.dict = newDictEncoder(p.field.Type)
	}
	return a
}

func (a *accumulator) add(v *column.Vector) error {
	if v.Wide() || v.Kind() == schema.KindList && v.Elems.Wide() {
		return segment.Unsupportedf("cannot store a numeric value with more than 38 digits")
	}
	d := &a.data
	d.addNulls(v, d.n)
	if a.dict == nil {
		d.n += v.N
		if a.holdsDocuments() && v.N > 0 {
			// If the final row count is unknown, reserve space for twice the rows so far.
			reserveData(d.values, int(v.Offsets[v.N]-v.Offsets[0]), d.n, cmp.Or(a.rows, 2*d.n))
		}
		return appendRows(d.values, v)
	}
	d.ids = a.dict.encode(v, v.Nulls, 0, d.ids)
	d.n += v.N
	return a.enforceLimits()
}

// enforceLimits falls back to raw values if the cardinality is too high, and rejects more than 4
// GiB of string data.
func (a *accumulator) enforceLimits() error {
	if a.dict.values.N > a.maxCardinality() {
		d := &a.data
		d.dict, a.dict = a.dict.values, nil
		d.materialise()
		d.manyValues = a.rows > 0 && !a.holdsDocuments()
	}
	if uint64(a.textBytes()) > math.MaxUint32 {
		return segment.Unsupportedf("more than 4 GiB of text in one column of a segment")
	}
	return nil
}

// holdsDocuments reports whether the column holds JSON that is likely to be shredded into
// sub-columns. Shredding needs plain values instead of dictionary ids.
func (a *accumulator) holdsDocuments() bool { return a.data.typ == schema.JSONB && !a.plan.dict }

// maxCardinality returns the number of distinct values above which the accumulator switches from
// dictionary ids to plain values.
func (a *accumulator) maxCardinality() int {
	switch {
	case a.keepsDictionary:
		return math.MaxInt
	case a.rows > 0 && a.holdsDocuments() && a.textBytes()/max(1, a.dict.values.N) < math.MaxInt32/a.rows:
		// Splitting JSON into sub-columns needs plain values, so keep the dictionary only if
		// documents repeat often. The condition above checks that the plain values are expected to
		// take less than 2 GiB, half of a column's size limit.
		return max(smallCardinality, a.rows/minRepeats)
	case a.rows > 0:
		return a.plan.cardinalityLimit(a.rows)
	case a.plan.dict:
		return math.MaxInt
	}
	return max(minCardinalityLimit, a.data.n/2)
}

// textBytes returns the size of the variable-length data that the column holds.
func (a *accumulator) textBytes() int {
	if a.dict != nil {
		return len(a.dict.values.Data)
	}
	return len(a.data.values.Data)
}

// addNulls records the NULL rows of v. Row 0 of v is row base of the column.
func (d *data) addNulls(v *column.Vector, base int) {
	if !v.HasNulls() {
		return
	}
	if d.nulls == nil {
		d.nulls = roaring.New()
	}
	for i := range v.N {
		if v.Nulls.Get(i) {
			d.nulls.Add(uint32(base + i))
		}
	}
}

// builderSource adapts a Builder to source.
type builderSource struct{ b *Builder }

func (s builderSource) rows() int { return s.b.n }

func (s builderSource) seqs() ([]int64, error) {
	if n := len(s.b.seqs); n == 0 || s.b.seqs[n-1] == int64(s.b.cfg.Meta.FirstSeq)+int64(n-1) {
		return nil, nil
	}
	return s.b.seqs, nil
}

// load returns a column. It copies the ids, because the build modifies them and loads the sort
// column twice.
func (s builderSource) load(f *schema.Field) (*data, error) {
	for _, a := range s.b.cols {
		if a.plan.field.ID != f.ID {
			continue
		}
		d := a.data
		if a.dict != nil {
			d.dict = a.dict.values
			d.ids = append([]uint32(nil), d.ids...)
		}
		d.normalise()
		return &d, nil
	}
	return nil, nil
}

// MemoryBytes estimates the memory used by the buffered rows.
func (b *Builder) MemoryBytes() int64 {
	var n int64
	for _, a := range b.cols {
		n += a.memoryBytes()
	}
	return n
}

func (a *accumulator) memoryBytes() int64 {
	n := int64(4 * len(a.data.ids))
	if a.dict != nil {
		return n + vectorBytes(a.dict.values) + int64(16*len(a.dict.slots))
	}
	return n + vectorBytes(a.data.values)
}

func vectorBytes(v *column.Vector) int64 {
	n := len(v.Bools) + 4*len(v.Int32s) + 8*len(v.Int64s) + 4*len(v.Float32s) + 8*len(v.Float64s) +
		24*len(v.Decimals) + 16*len(v.Intervals) + 4*len(v.Offsets) + len(v.Data)
	if v.Elems != nil {
		return int64(n) + vectorBytes(v.Elems)
	}
	return int64(n)
}
