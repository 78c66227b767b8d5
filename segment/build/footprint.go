package build

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"unicode"

	"github.com/cespare/xxhash/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/hnsw"
	"github.com/alluviumdb/alluvium/segment/shred"
)

// Footprint predicts the memory of a build from the uncompressed size of its input. That can be
// thousands of times the size of the files, in which JSON documents are shredded and strings are
// compressed. The zero value describes no input.
type Footprint struct {
	rows    int64
	groups  int64                      // upper bound on the groups of a rollup, or 0
	columns map[uint32]columnFootprint // by column ID
}

// RolledUp returns the footprint of MergeRolledUp for the same input, in which every row may be a group.
func (f Footprint) RolledUp() Footprint {
	f.groups = f.rows
	return f
}

// sharedBytes returns the memory that a build needs besides that of its current column.
func (f Footprint) sharedBytes() int64 { return RowBytes*f.rows + groupBytes*f.groups }

// Plus returns the footprint of a merge of both inputs.
func (f Footprint) Plus(other Footprint) Footprint {
	sum := Footprint{rows: f.rows + other.rows, groups: f.groups + other.groups, columns: map[uint32]columnFootprint{}}
	for _, input := range []Footprint{f, other} {
		for id, c := range input.columns {
			sum.columns[id] = c.plus(sum.columns[id])
		}
	}
	return sum
}

// Bytes returns the peak memory of a sequential build, which holds one column at a time.
func (f Footprint) Bytes() int64 {
	var largest int64
	for _, c := range f.columns {
		largest = max(largest, c.buildBytes())
	}
	return f.sharedBytes() + largest
}

// maxColumnBytes returns plan.maxBytes for a build with the given pool, which may be nil.
func maxColumnBytes(pool *resource.Pool) int64 { return pool.Size() / 4 * 3 }

// ErrTooLarge means that a build cannot fit in this process, however long it waits.
var ErrTooLarge = errors.New("the segment is too large")

// Check returns an error that wraps ErrTooLarge if a build with Config.Memory set to pool could end the process,
// because it would take most of Go's memory limit. Work that is not a seal then fails instead. pool may be nil.
func (f Footprint) Check(pool *resource.Pool) error {
	var need int64
	for _, c := range f.columns {
		index := c.indexBytes()
		need = max(need, f.sharedBytes()+c.buildBytes()-index+min(index, maxColumnBytes(pool)))
	}
	if limit := 2 * maxColumnBytes(pool); pool != nil && need > limit {
		return fmt.Errorf("%w: building it would take about %s of memory, but the limit in this process is %s",
			ErrTooLarge, resource.Bytes(need), resource.Bytes(limit))
	}
	return nil
}

// WithoutIndexes returns the footprint without text, JSON and vector indexes.
func (f Footprint) WithoutIndexes() Footprint {
	out := Footprint{rows: f.rows, groups: f.groups, columns: map[uint32]columnFootprint{}}
	for id, c := range f.columns {
		c.words, c.terms, c.vectors = 0, 0, 0
		out.columns[id] = c
	}
	return out
}

// These weights come from TestBuildMemory and TestRollupMemory, which compare them with the heap.
const (
	// RowBytes covers a row's checksum, position, sequence number and dictionary IDs.
	RowBytes = 48
	// groupBytes covers a group of a rollup: first its entry in a hash table, and later a numeric sum.
	groupBytes = 80
	// stringCopies is how often a build holds a string: as loaded, in a sorted and in a packed dictionary,
	// and compressed without a dictionary. Numbers have fewer encodings to compare.
	stringCopies, numberCopies = 5, 3
	// entryBytes covers the hashing and sorting of a dictionary entry.
	entryBytes = 48
	// A text or JSON index takes wordBytes for each occurrence of a word, and termBytes for each distinct word.
	wordBytes, termBytes = 24, 128
)

// columnFootprint is the size of one column.
type columnFootprint struct {
	plan *plan
	// values counts the rows, or the elements of arrays. plainBytes is their size without a dictionary.
	values, plainBytes int64
	// entries and dictBytes describe the dictionary. Without one, each value counts as an entry.
	entries, dictBytes int64
	// present counts the strings that the build writes, which excludes NULLs. presentBytes is their length.
	// They decide whether a JSON column is expanded, so upper bounds would not do.
	present, presentBytes int64
	// For a text or JSON index, the first sampleBytes of the values have that many words and distinct words.
	sampleBytes, words, terms int64
	// For a vector index, the column has that many rows, of at most longest elements each.
	vectors, longest int64
}

func (c columnFootprint) plus(o columnFootprint) columnFootprint {
	c.values, c.plainBytes = c.values+o.values, c.plainBytes+o.plainBytes
	c.entries, c.dictBytes = c.entries+o.entries, c.dictBytes+o.dictBytes
	c.present, c.presentBytes = c.present+o.present, c.presentBytes+o.presentBytes
	c.sampleBytes, c.words, c.terms = c.sampleBytes+o.sampleBytes, c.words+o.words, c.terms+o.terms
	c.vectors, c.longest = c.vectors+o.vectors, max(c.longest, o.longest)
	return c
}

// buildBytes returns the peak memory of loading, encoding and indexing the column.
func (c columnFootprint) buildBytes() int64 {
	p, t := c.plan, c.plan.field.Type
	if t.Elem().Kind() != schema.KindBytes {
		if p.dict || p.lookedUp || p.sorted || p.elements.dict {
			return numberCopies*c.plainBytes + entryBytes*c.entries + c.indexBytes()
		}
		return numberCopies*c.plainBytes + 4*c.entries + c.indexBytes()
	}
	// A dictionary is decoded to compare the sizes of both encodings, and to shred JSON (see needsDictionary).
	size := c.dictBytes
	if p.noDict || c.entries > c.values/2 || shred.Supports(t) && c.entries > p.maxRepetitiveDocuments(c.present, c.presentBytes) {
		size = max(size, c.plainBytes)
	}
	if t == schema.JSON { // the text is stored beside the sub-columns
		size += size * 3 / 5
	}
	return stringCopies*size + entryBytes*c.entries + c.indexBytes()
}

// indexBytes returns the part of buildBytes that a text, JSON or vector index takes.
func (c columnFootprint) indexBytes() int64 {
	if c.vectors > 0 {
		return hnsw.BuildBytes(*c.plan.vector, c.vectors, c.values, c.longest)
	}
	return int64((wordBytes*float64(c.words)*float64(c.plainBytes) + termBytes*float64(c.terms)*float64(c.dictBytes)) / float64(max(c.sampleBytes, 1)))
}

// plainFootprint returns the size of values that have no dictionary.
func plainFootprint(p *plan, v *column.Vector) columnFootprint {
	n, size := int64(v.N), vectorBytes(v)
	if v.Kind() == schema.KindList {
		n = int64(v.Elems.N)
	}
	f := columnFootprint{plan: p, values: n, plainBytes: size, entries: n, dictBytes: size}
	if p.vector != nil && v.Kind() == schema.KindList {
		f.vectors = int64(v.N)
		for i := 1; i < len(v.Offsets); i++ {
			f.longest = max(f.longest, int64(v.Offsets[i]-v.Offsets[i-1]))
		}
	}
	return f
}

// encodingBytes returns the peak memory of copying and encoding the values of v, which may be constant.
func encodingBytes(v *column.Vector) int64 {
	size := vectorBytes(v)
	if v.Const {
		size *= int64(v.N)
	}
	if v.Type.Elem().Kind() == schema.KindBytes {
		return stringCopies * size
	}
	return numberCopies * size
}

// plainBytes returns the size of the values of d without a dictionary.
func (d *data) plainBytes() (size int64) {
	switch k := d.typ.Kind(); {
	case d.dict == nil:
		return vectorBytes(d.values)
	case k != schema.KindBytes && k != schema.KindList:
		return int64(d.n) * valueBytes(d.typ)
	}
	// The elements of arrays count with their average size.
	unit := 1.0
	if e := d.dict.Elems; e != nil {
		unit = float64(vectorBytes(e)) / float64(max(e.N, 1))
	}
	nulls := d.nullBits()
	for row, id := range d.ids {
		if !nulls.Get(row) {
			size += int64(d.dict.Offsets[id+1] - d.dict.Offsets[id])
		}
	}
	return 4*int64(d.n) + int64(unit*float64(size))
}

// growWith returns the Stop function for the builder of an index on d whose memory is size(). A sample cannot bound that
// memory, so the function reports it to Config.Grow.
func (p *plan) growWith(d *data, size func() int64) func() error {
	const copies = 3 // the other encodings have been discarded
	held := copies * vectorBytes(cmp.Or(d.dict, d.values))
	return func() error { return p.grow(held + size()) }
}

// maxSampleBytes limits the text in which sample counts words.
const maxSampleBytes = 256 << 10

// sample estimates the column's text or JSON index from the first strings of v, unless it has seen a
// larger sample. Words repeat less in a sample than in the whole column, so the estimate tends to be high.
func (c *columnFootprint) sample(v *column.Vector) {
	if !c.plan.text && c.plan.json == nil || v.Kind() != schema.KindBytes || v.N == 0 {
		return
	}
	text := v.Data[v.Offsets[0]:v.Offsets[v.N]]
	if text = text[:min(len(text), maxSampleBytes)]; int64(len(text)) <= c.sampleBytes {
		return
	}
	words, terms := 0, map[uint64]struct{}{}
	for word := range bytes.FieldsFuncSeq(text, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }) {
		words++
		terms[xxhash.Sum64(word)] = struct{}{}
	}
	c.sampleBytes, c.words, c.terms = int64(len(text)), int64(words), int64(len(terms))
}

// Measure returns the footprint of a build of seg with cfg.Table and cfg.Memory. It decodes the
// variable-length columns, a few rows at a time, and fails with SQLSTATE 53200 if even those do not fit in the heap.
func Measure(ctx context.Context, seg MergeInput, cfg Config) (Footprint, error) {
	plans, err := planColumns(cfg.Table)
	if err != nil {
		return Footprint{}, err
	}
	f := Footprint{rows: int64(seg.NumDocs()), columns: map[uint32]columnFootprint{}}
	dropped := column.NewBitmap(int(f.rows))
	if seg.Drop != nil {
		for it := seg.Drop.Iterator(); it.HasNext() && int64(it.PeekNext()) < f.rows; {
			dropped.Set(int(it.Next()))
		}
	}
	for i := range plans {
		plans[i].maxBytes = maxColumnBytes(cfg.Memory)
		id := plans[i].field.ID
		c, err := seg.Column(id)
		if err == nil && c != nil {
			err = resource.Abortable(func() (err error) {
				f.columns[id], err = measureColumn(ctx, &plans[i], c, int(f.rows), dropped)
				return err
			})
		} else if err == nil && plans[i].field.Missing != "" {
			f.columns[id], err = measureMissing(&plans[i], f.rows, f.rows-int64(dropped.Count()))
		}
		if err != nil {
			return Footprint{}, err
		}
	}
	return f, nil
}

// measureMissing measures a column that was added with a default after the segment was written. The build
// loads all rows, and writes kept of them.
func measureMissing(p *plan, rows, kept int64) (columnFootprint, error) {
	x, err := segment.MissingValue(p.field.Missing, p.field.Type)
	if err != nil {
		return columnFootprint{}, err
	}
	v := column.NewConst(x, 1).Flatten()
	f := plainFootprint(p, v)
	f.sample(v)
	f.values, f.plainBytes, f.vectors = f.values*rows, f.plainBytes*rows, f.vectors*rows
	if v.Kind() != schema.KindBytes { // see loadMissing
		f.entries, f.dictBytes = f.values, f.plainBytes
	} else {
		f.present, f.presentBytes = kept, kept*int64(v.DataBytes())
	}
	return f, nil
}

func measureColumn(ctx context.Context, p *plan, c segment.Column, rows int, dropped column.Bitmap) (columnFootprint, error) {
	f := columnFootprint{plan: p}
	if k := c.Meta().Type.Kind(); k != schema.KindBytes && k != schema.KindList {
		f.values, f.entries, f.plainBytes = int64(rows), int64(rows), int64(rows)*valueBytes(p.field.Type)
		if dict := c.Dictionary(); dict != nil {
			f.entries = int64(dict.Len())
		}
		return f, nil
	}
	if c.Dictionary() != nil {
		return measureDictionary(p, c, rows, dropped)
	}
	var block column.Vector
	for from, step := 0, 16; from < rows; from += block.N {
		if err := c.Read(uint32(from), min(step, rows-from), &block); err != nil {
			return f, err
		}
		if err := ctx.Err(); err != nil {
			return f, err
		}
		v := block.Flatten()
		f = f.plus(plainFootprint(p, v))
		f.sample(v)
		for i := 0; i < v.N && v.Kind() == schema.KindBytes; i++ {
			if !dropped.Get(from+i) && !v.IsNull(i) {
				f.present, f.presentBytes = f.present+1, f.presentBytes+int64(len(v.Bytes(i)))
			}
		}
		if vectorBytes(v) < maxSampleBytes {
			step = min(2*step, 1024)
		}
	}
	return f, nil
}

// measureDictionary measures a dictionary-encoded column of strings. A build loads the whole dictionary, but
// never decodes the dropped rows.
func measureDictionary(p *plan, c segment.Column, rows int, dropped column.Bitmap) (columnFootprint, error) {
	values := c.Dictionary().Values()
	f := columnFootprint{plan: p, values: int64(rows - dropped.Count())}
	sizes := make([]uint32, 0, values.N)
	err := values.Each(0, values.N, func(_ int, v *column.Vector) error {
		for i := range v.N {
			sizes = append(sizes, uint32(len(v.Bytes(i))))
		}
		f.dictBytes += int64(4*v.N + v.DataBytes())
		f.sample(v)
		return nil
	})
	if err != nil {
		return f, err
	}
	var ids []uint32
	nulls, used := c.Nulls(), column.NewBitmap(len(sizes))
	for from := 0; from < rows; from += len(ids) {
		n := min(segment.BlockRows, rows-from)
		ids = slices.Grow(ids[:0], n)[:n]
		c.ReadIDs(uint32(from), ids)
		for i, id := range ids {
			if int(id) < len(sizes) && !dropped.Get(from+i) && (id > 0 || nulls == nil || !nulls.ContainsInt(from+i)) { // NULL has ID 0
				f.present, f.presentBytes = f.present+1, f.presentBytes+int64(sizes[id])
				used.Set(int(id))
			}
		}
	}
	f.entries, f.plainBytes = int64(used.Count()), 4*f.present+f.presentBytes
	return f, nil
}

// valueBytes returns the size of a fixed-width value.
func valueBytes(t schema.Type) int64 { return column.BufferBytes(t, 1) - column.BufferBytes(t, 0) }

// buildBytes returns the peak memory of writing the rows that the accumulator has collected. It visits
// only the rows that were added since the last call.
func (a *accumulator) buildBytes() int64 {
	f, values := &a.footprint, a.data.values
	if a.dict != nil {
		values = a.dict.values
	}
	held := plainFootprint(a.plan, values)
	switch {
	case a.dict == nil:
		f.plainBytes = held.plainBytes
	case values.Kind() != schema.KindBytes:
		f.plainBytes = int64(a.data.n) * valueBytes(values.Type)
	default:
		for row := int(f.values); row < a.data.n; row++ {
			if id := a.data.ids[row]; id > 0 || a.data.nulls == nil || !a.data.nulls.ContainsInt(row) {
				size := int64(len(values.Bytes(int(id))))
				f.plainBytes, f.present, f.presentBytes = f.plainBytes+4+size, f.present+1, f.presentBytes+size
			}
		}
	}
	f.plan, f.values, f.entries, f.dictBytes = a.plan, max(held.values, int64(a.data.n)), held.entries, held.dictBytes
	f.vectors, f.longest = held.vectors, held.longest
	f.sample(values)
	return RowBytes*int64(a.data.n) + f.buildBytes()
}

// PeakBytes estimates the peak memory of a sequential Write, including the buffered rows.
func (b *Builder) PeakBytes() int64 {
	var largest int64
	for _, a := range b.cols {
		largest = max(largest, a.buildBytes())
	}
	return b.MemoryBytes() + largest
}
