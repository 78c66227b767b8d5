package build

import (
	"cmp"
	"context"
	"fmt"
	"math"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
)

// Aggregate is the aggregation function of a metric in a rollup.
type Aggregate string

// The aggregates of roll-ups.
const (
	Sum Aggregate = "sum"
	Min Aggregate = "min"
	Max Aggregate = "max"
)

// Rollup configures the aggregation of rows that are equal in all non-metric columns. A group is
// split into several rows if a sum could overflow its column.
type Rollup struct {
	// Metrics maps column names to aggregates. The default is Sum.
	Metrics map[string]Aggregate
	// Round maps time columns to a bucket width in the column's own unit. Times are rounded down to
	// a multiple of the width before rows are grouped.
	Round map[string]int64
}

// MergeRolledUp is like Merge, but aggregates rows as specified by how. The output rows have no
// sequence numbers.
func MergeRolledUp(ctx context.Context, fsys vfs.FS, path string, pieces []MergeInput, cfg Config, how Rollup) (Result, error) {
	all, err := newMergeSource(pieces, cfg)
	if err != nil {
		return Result{}, err
	}
	src := &rollupSource{yielder: cfg.Yield, all: all, how: how, fields: cfg.Table.Schema.Fields}
	if err := resource.Abortable(func() error { return src.group(ctx) }); err != nil {
		return Result{}, err
	}
	cfg.inheritQueriedPaths(pieces...)
	return write(ctx, fsys, path, src, cfg)
}

// rollupSource produces one row per group of the merged segments.
type rollupSource struct {
	yielder
	all    *mergeSource
	how    Rollup
	fields []schema.Field
	groups []uint32 // group of each row
	first  []uint32 // first row of each group
}

func (r *rollupSource) rows() int { return len(r.first) }

func (r *rollupSource) seqs() ([]int64, error) { return nil, nil }

// group assigns rows to groups by partition refinement, one dimension at a time. Groups are ordered
// by their first row.
func (r *rollupSource) group(ctx context.Context) error {
	r.groups = make([]uint32, r.all.n)
	r.first = []uint32{0}
	for i := range r.fields {
		f := &r.fields[i]
		if f.Role == schema.Metric {
			continue
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		d, err := r.dimension(f)
		if err != nil {
			return err
		}
		if !d.allNull {
			r.refine(d.keys())
		}
	}
	if r.all.n == 0 {
		r.first = nil
	}
	return r.boundSums(ctx)
}

// yieldRows is the number of rows that a rollup groups or aggregates between two yields.
const yieldRows = 1 << 15

// refine splits each group by the keys of its rows.
func (r *rollupSource) refine(keys []uint32) {
	next := map[uint64]uint32{}
	r.first = r.first[:0]
	for row, key := range keys {
		if row%yieldRows == 0 {
			r.yield()
		}
		at := uint64(r.groups[row])<<32 | uint64(key)
		g, known := next[at]
		if !known {
			g = uint32(len(r.first))
			next[at] = g
			r.first = append(r.first, uint32(row))
		}
		r.groups[row] = g
	}
}

// keys returns a number for each row that is equal for equal values, 0 for NULL.
func (d *data) keys() []uint32 {
	ids := d.ids
	if d.dict == nil {
		ids = newDictEncoder(d.typ).encode(d.values, d.nullBits(), 0, make([]uint32, 0, d.n))
	}
	nulls := d.nullBits()
	out := make([]uint32, d.n)
	for i, id := range ids {
		if nulls == nil || !nulls.Get(i) {
			out[i] = id + 1
		}
	}
	return out
}

// dimension loads a column that rows are grouped by.
func (r *rollupSource) dimension(f *schema.Field) (*data, error) {
	d, err := r.all.load(f)
	width := r.how.Round[f.Name]
	if err != nil || width <= 1 || d.allNull {
		return d, err
	}
	d.materialise()
	switch f.Type.Kind() {
	case schema.KindInt64:
		for i, v := range d.values.Int64s {
			if v != math.MaxInt64 && v != math.MinInt64 { // infinity stays infinite
				d.values.Int64s[i] = v - floorMod(v, width)
			}
		}
	case schema.KindInt32:
		for i, v := range d.values.Int32s {
			if v != math.MaxInt32 && v != math.MinInt32 {
				d.values.Int32s[i] = int32(int64(v) - floorMod(int64(v), width))
			}
		}
	default:
		return nil, segment.Unsupportedf("cannot apply time rounding to column %q of type %v", f.Name, f.Type)
	}
	d.manyValues = false
	d.normalise()
	return d, nil
}

func floorMod(v, width int64) int64 { return ((v % width) + width) % width }

func (r *rollupSource) load(f *schema.Field) (*data, error) {
	load := r.dimension
	if f.Role == schema.Metric {
		load = r.all.load
	}
	d, err := load(f)
	switch {
	case err != nil || d == nil:
		return nil, err
	case d.allNull: // d may have buffers for the rows before the rollup, which reorder would keep
		return &data{typ: d.typ, n: len(r.first), allNull: true}, nil
	case f.Role != schema.Metric:
		d.reorder(r.first)
		d.n, d.manyValues = len(r.first), false
		d.trim()
		return d, nil
	}
	d.materialise()
	out, err := r.fold(d, r.aggregate(f))
	if err != nil {
		return nil, fmt.Errorf("column %q: %w", f.Name, err)
	}
	return out, nil
}

func (r *rollupSource) aggregate(metric *schema.Field) Aggregate {
	return cmp.Or(r.how.Metrics[metric.Name], Sum)
}

// trim removes unreferenced dictionary values.
func (d *data) trim() {
	if d.dict != nil && !d.allNull {
		d.dict = usedValues(d.dict, d.ids, d.nullBits())
	}
}
