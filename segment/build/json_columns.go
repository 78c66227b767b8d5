package build

import (
	"math"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/cespare/xxhash/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
	"github.com/alluviumdb/alluvium/segment/shred"
)

// minShreddedRows is the number of documents below which sub-columns would be mostly metadata.
const minShreddedRows = 32

// maxShreddedColumns is the number of columns and sub-columns, or of paths, from which a file stores further JSON columns whole.
// A build, and every reader of the file, holds the metadata of all of them.
const maxShreddedColumns = 20_000

// shouldShred reports whether a JSON column should be split into one sub-column per path. It is not
// split if the config requires a dictionary of whole documents or the PASS_THROUGH codec.
func (b *builder) shouldShred(d *data, p *plan) bool {
	return shred.Supports(d.typ) && d.n-d.nullCount() >= minShreddedRows && max(len(b.footer.Columns), b.paths) < maxShreddedColumns &&
		!p.dict && !p.sorted && p.codec != encoding.CodecNone && !d.needsDictionary(p)
}

// A jsonb column is repetitive if it has more than repetitiveBytes of text and its documents occur
// minRepeats times on average.
const (
	repetitiveBytes = 64 << 20
	minRepeats      = 32
)

// maxRepetitiveDocuments returns the number of distinct documents up to which a JSON column keeps its dictionary.
// The column has n documents, with size bytes of text. If shredding them would exceed p.maxBytes, it is enough
// that they occur twice on average.
func (p *plan) maxRepetitiveDocuments(n, size int64) int64 {
	switch {
	case p.maxBytes > 0 && stringCopies*size > p.maxBytes && !p.noDict:
		return n / 2
	case size > repetitiveBytes:
		return n / minRepeats
	}
	return 0
}

// needsDictionary reports whether a jsonb column must be dictionary-encoded instead of shredded
// into sub-columns. That is the case if it is large and repetitive, or exceeds 4 GiB, because
// shredding would expand every row in memory. The result is the same whether d currently holds ids
// or plain values.
func (d *data) needsDictionary(p *plan) bool {
	var size int64
	nulls := d.nullBits()
	text := func(i int) []byte {
		switch {
		case nulls.Get(i):
			return nil
		case d.dict != nil:
			return d.dict.Bytes(int(d.ids[i]))
		}
		return d.values.Bytes(i)
	}
	for i := range d.n {
		size += int64(len(text(i)))
	}
	if size > math.MaxUint32 {
		return true
	}
	limit, seen := int(p.maxRepetitiveDocuments(int64(d.n-d.nullCount()), size)), map[uint64]struct{}{}
	for i := 0; i < d.n && len(seen) <= limit; i++ {
		if !nulls.Get(i) {
			seen[xxhash.Sum64(text(i))] = struct{}{}
		}
	}
	return len(seen) <= limit
}

// inheritQueriedPaths adds the queried paths of a build's inputs, the newest input's first, so that a
// rewritten segment keeps their sub-columns.
func (cfg *Config) inheritQueriedPaths(inputs ...MergeInput) {
	cfg.QueriedPaths = slices.Clip(cfg.QueriedPaths)
	for _, input := range slices.Backward(inputs) {
		for _, c := range input.Metadata().Columns {
			for _, p := range storedPaths(&c) {
				if p.Queried {
					cfg.QueriedPaths = append(cfg.QueriedPaths, segment.QueriedPath{Column: c.ID, Keys: p.Keys})
				}
			}
		}
	}
}

// storedPaths returns the paths that have sub-columns in a sealed column. c may be nil.
func storedPaths(c *segment.ColumnMeta) []shred.Path {
	if c != nil {
		if dir, ok := c.JSON.(*shred.Directory); ok {
			return dir.Paths
		}
	}
	return nil
}

// addShredded writes a column and then its sub-columns. A jsonb column keeps only its NULLs and
// indexes, whereas a json column also keeps its text.
func (b *builder) addShredded(d *data, p *plan) error {
	var sel shred.Selection
	if b.cfg.PathsOf != nil {
		if sel.Fixed = storedPaths(b.cfg.PathsOf.Column(p.field.ID)); sel.Fixed == nil {
			return b.add(d, p)
		}
	}
	d.materialise()
	firstID := segment.FirstSubColumnID + uint32(len(b.footer.Columns))
	for _, q := range b.cfg.QueriedPaths {
		if q.Column == p.field.ID {
			sel.Queried = append(sel.Queried, q.Keys)
		}
	}
	var subs []*shred.SubColumn
	if d.typ == schema.JSON {
		d.paths, subs = shred.Copy(d.values, d.nullBits(), sel, p.field.ID, firstID, p.yield)
	} else {
		sel.Forced = p.indexedPaths
		d.paths, subs = shred.Split(d.values, d.nullBits(), sel, firstID, p.yield)
	}
	if d.paths != nil {
		b.paths += len(d.paths.Paths)
	}
	if err := b.add(d, p); err != nil {
		return err
	}
	for i, sub := range subs {
		if err := b.ctx.Err(); err != nil {
			return err
		}
		if err := b.add(spread(sub, d.n), withPathIndex(subColumnPlan(sub, p), sub, p)); err != nil {
			return err
		}
		subs[i] = nil
	}
	return nil
}

// subColumnChunkBytes is small because reading one document decompresses a chunk of each sub-column.
const subColumnChunkBytes = 4 << 10

// subColumnPlan returns the options of a sub-column of the column that parent describes.
func subColumnPlan(sub *shred.SubColumn, parent *plan) *plan {
	v := sub.Values
	return &plan{
		yielder:    parent.yielder,
		field:      &schema.Field{ID: sub.ID, Name: "$" + parent.field.Name + sub.Name, Type: v.Type},
		codec:      parent.codec,
		chunkBytes: subColumnChunkBytes,
		dict:       v.Kind() == schema.KindBool,
		noDict:     v.Kind() == schema.KindBytes && nearlyUnique(v),
	}
}

// nearlyUnique estimates whether at least 90% of the strings in v are distinct. It returns false
// for small inputs. JSON documents often contain identifiers and free text, and building
// dictionaries for them would dominate the build time. It samples by hash, so that the sample
// includes all occurrences of a sampled value.
func nearlyUnique(v *column.Vector) bool {
	const samples = 2048
	if v.N < samples {
		return false
	}
	limit, seen := math.MaxUint64/uint64(v.N)*samples, make(map[uint64]struct{}, samples)
	for i := range v.N {
		if h := xxhash.Sum64(v.Bytes(i)); h <= limit {
			seen[h] = struct{}{}
		}
	}
	return len(seen) >= samples*9/10
}

// spread expands a sparse sub-column to n rows, with NULL in the rows that have no value.
func spread(sub *shred.SubColumn, n int) *data {
	src := sub.Values
	if src.N == n {
		return &data{typ: src.Type, n: n, values: src}
	}
	v := &column.Vector{Type: src.Type, N: n}
	switch src.Kind() {
	case schema.KindInt64:
		v.Int64s = spreadValues(src.Int64s, sub.Rows, n)
	case schema.KindFloat64:
		v.Float64s = spreadValues(src.Float64s, sub.Rows, n)
	case schema.KindBool:
		v.Bools = spreadValues(src.Bools, sub.Rows, n)
	default:
		v.Data, v.Offsets = src.Data, make([]uint32, n+1)
		for i, row := range sub.Rows {
			v.Offsets[row+1] = src.Offsets[i+1]
		}
		var end uint32
		for i, offset := range v.Offsets {
			end = max(end, offset)
			v.Offsets[i] = end
		}
	}
	nulls := roaring.BitmapOf(sub.Rows...)
	nulls.Flip(0, uint64(n))
	return &data{typ: src.Type, n: n, values: v, nulls: nulls}
}

func spreadValues[T any](values []T, rows []uint32, n int) []T {
	out := make([]T, n)
	for i, row := range rows {
		out[row] = values[i]
	}
	return out
}
