package build

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
)

// MergeInput is an input segment of a merge.
type MergeInput struct {
	segment.Segment
	// Drop holds the documents to omit, or nil.
	Drop *roaring.Bitmap
}

// Merge concatenates segments and writes the result as Segment does. cfg.Meta must be set. Streamed
// rows keep their sequence numbers, which are stored explicitly if they no longer follow from row
// positions.
func Merge(ctx context.Context, fsys vfs.FS, path string, pieces []MergeInput, cfg Config) (Result, error) {
	src, err := newMergeSource(pieces, cfg)
	if err != nil {
		return Result{}, err
	}
	cfg.inheritQueriedPaths(pieces...)
	return write(ctx, fsys, path, src, cfg)
}

// mergeSource is the concatenation of several segments.
type mergeSource struct {
	pieces []MergeInput
	keep   [][]uint32 // surviving documents of each input, nil for all
	plans  []plan
	meta   *segment.Metadata
	n      int
}

func newMergeSource(pieces []MergeInput, cfg Config) (*mergeSource, error) {
	plans, err := planColumns(cfg.Table)
	if err != nil {
		return nil, err
	}
	m := &mergeSource{pieces: pieces, keep: make([][]uint32, len(pieces)), plans: plans, meta: cfg.Meta}
	for i, p := range pieces {
		n := int(p.NumDocs())
		if p.Drop != nil && !p.Drop.IsEmpty() {
			all := roaring.New()
			all.AddRange(0, uint64(n))
			all.AndNot(p.Drop)
			m.keep[i] = all.ToArray()
			n = len(m.keep[i])
		}
		m.n += n
	}
	if m.n > math.MaxInt32 {
		return nil, segment.Unsupportedf("more than 2^31 rows in one segment")
	}
	return m, nil
}

func (m *mergeSource) rows() int { return m.n }

func (m *mergeSource) load(f *schema.Field) (*data, error) {
	at := slices.IndexFunc(m.plans, func(p plan) bool { return p.field.ID == f.ID })
	if at < 0 {
		return nil, nil
	}
	a := newAccumulator(&m.plans[at])
	a.expect(m.n)
	a.keepsDictionary = a.holdsDocuments() && slices.ContainsFunc(m.pieces, func(p MergeInput) bool {
		c, err := p.Column(f.ID) // load reports the error
		return err == nil && (c == nil && f.Missing != "" || c != nil && c.Dictionary() != nil)
	})
	for i, p := range m.pieces {
		d, err := segmentSource{seg: p}.load(f)
		if err != nil {
			return nil, err
		}
		if d == nil {
			d = &data{typ: f.Type, n: int(p.NumDocs()), allNull: true}
		}
		if m.keep[i] != nil {
			d.reorder(m.keep[i])
			d.n = len(m.keep[i])
		}
		if err := a.addData(d); err != nil {
			return nil, fmt.Errorf("column %q: %w", f.Name, err)
		}
	}
	d := &a.data
	if a.dict != nil {
		d.dict = a.dict.values
	}
	d.normalise()
	return d, nil
}

// addData adds the rows of a loaded column.
func (a *accumulator) addData(d *data) error {
	switch {
	case d.n == 0:
		return nil
	case d.allNull:
		return a.add(column.NewConst(column.NullValue(d.typ), d.n).Flatten())
	case d.dict != nil:
		return a.addRun(&column.Encoded{N: d.n, Values: d.dict, IDs: d.ids, Nulls: d.nullBits()})
	}
	v := *d.values
	v.Nulls = d.nullBits()
	return a.add(&v)
}

// seqs returns the sequence numbers, or nil if they are consecutive from FirstSeq.
func (m *mergeSource) seqs() ([]int64, error) {
	if !m.meta.Streamed {
		return nil, nil
	}
	out := resource.Make[int64](m.n)[:0]
	for i, p := range m.pieces {
		seqs, err := segmentSource{seg: p}.seqs()
		if err != nil {
			return nil, err
		}
		if seqs == nil {
			first := int64(p.Metadata().FirstSeq)
			for d := range int64(p.NumDocs()) {
				seqs = append(seqs, first+d)
			}
		}
		if m.keep[i] != nil {
			seqs = pick(seqs, m.keep[i])
		}
		out = append(out, seqs...)
	}
	for i, seq := range out {
		if seq != int64(m.meta.FirstSeq)+int64(i) {
			return out, nil
		}
	}
	return nil, nil
}
