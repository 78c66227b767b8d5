package immutable

import (
	"sync"
	"sync/atomic"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
	"github.com/alluviumdb/alluvium/segment/format"
	"github.com/alluviumdb/alluvium/segment/index"
)

// Column reads one column of an open segment. Exactly one of ids and vals is
// set; dict is set with ids. It is safe for concurrent use.
type Column struct {
	seg   *Segment
	entry *format.Column
	meta  *segment.ColumnMeta
	rows  uint32
	nulls *roaring.Bitmap

	dict *index.Dictionary
	ids  encoding.IDs
	vals values

	zones *segment.Zones
	runs  *encoding.Runs

	uncounted atomic.Int64 // see UncountedBytes

	invOnce sync.Once
	inv     segment.InvertedIndex // inverted index; for a list column, keyed by the elements' dictionary ids

	ranges  lazyRange
	json    lazyJSON
	text    lazyText
	geo     lazyGeo
	vectors lazyVectors
}

var _ segment.Column = (*Column)(nil)

// openColumn validates the buffers of a column with the given row count and returns a reader for
// it.
func (s *Segment) openColumn(entry *format.Column, rows uint32) (*Column, error) {
	if err := entry.Unsupported(); err != nil {
		return nil, err
	}
	c := &Column{seg: s, entry: entry, meta: entry.Meta, rows: rows}
	if err := c.openNulls(); err != nil {
		return nil, err
	}
	if err := c.openForward(); err != nil {
		return nil, err
	}
	return c, c.openZones()
}

func (c *Column) openNulls() error {
	switch {
	case c.meta.Nulls == 0:
		return nil
	case c.meta.Nulls == c.rows && c.meta.Encoding == segment.EncodingConst:
		c.nulls = roaring.New()
		c.nulls.AddRange(0, uint64(c.rows))
		return nil
	}
	raw, err := c.seg.required(c.entry, format.RoleNulls)
	if err != nil {
		return err
	}
	if c.nulls, err = encoding.OpenBitmap(raw, c.rows); err != nil {
		return err
	}
	if c.nulls.GetCardinality() != uint64(c.meta.Nulls) {
		return segment.Corruptf("a column's NULL bitmap does not match the NULL count in the segment footer")
	}
	return nil
}

func (c *Column) openForward() error {
	if c.hasIDs() {
		return c.openDict()
	}
	switch c.meta.Encoding {
	case segment.EncodingConst:
		return c.openConst()
	case segment.EncodingShredded:
		return c.openShredded()
	case segment.EncodingRLE, segment.EncodingRaw, segment.EncodingFOR, segment.EncodingDelta, segment.EncodingChunked, segment.EncodingALP:
		return c.openValues()
	}
	return segment.Unsupportedf("encoding %d", c.meta.Encoding)
}

// hasIDs reports whether the forward buffer encodes dictionary ids.
func (c *Column) hasIDs() bool {
	switch c.meta.Encoding {
	case segment.EncodingDict, segment.EncodingSortedRuns, segment.EncodingDerived:
		return true
	case segment.EncodingRLE:
		return c.entry.Dictionary() != nil
	}
	return false
}

func (c *Column) openConst() error {
	v := c.entry.Const
	if v == nil {
		if c.meta.Nulls != c.rows {
			return segment.Corruptf("the value of a constant column is missing")
		}
		c.vals = nullValues{}
		return nil
	}
	one := column.New(c.meta.Type, 1)
	one.Append(*v)
	c.dict, c.ids = index.NewDictionary(one), encoding.ConstIDs{}
	return nil
}

func (c *Column) openDictionaryBuffer() error {
	open, role := index.OpenDictionary, format.RoleDictionary
	if c.entry.Buffer(format.RoleTexts) != nil {
		open, role = index.OpenPackedDictionary, format.RoleTexts
	}
	raw, err := c.seg.required(c.entry, role)
	if err != nil {
		return err
	}
	c.dict, err = open(raw, int(c.meta.Cardinality), c.meta.Type)
	return err
}

func (c *Column) openDict() error {
	if err := c.openDictionaryBuffer(); err != nil {
		return err
	}
	raw, err := c.seg.required(c.entry, format.RoleForward)
	if err != nil {
		return err
	}
	return c.openIDs(raw)
}

// openIDs opens the per-row dictionary ids that are encoded in raw.
func (c *Column) openIDs(raw []byte) (err error) {
	card := int(c.meta.Cardinality)
	switch c.meta.Encoding {
	case segment.EncodingDerived:
		return c.openDerived(raw)
	case segment.EncodingRLE:
		r, err := encoding.NewRLEIDs(raw, int(c.rows), card)
		if err != nil {
			return err
		}
		c.ids = r
		return nil
	case segment.EncodingSortedRuns:
		if c.runs, err = encoding.NewRuns(raw, int(c.rows), card); err != nil {
			return err
		}
		c.ids = c.runs
		return nil
	}
	p, err := encoding.NewPacked(raw, int(c.rows), encoding.Width(card), card)
	if err != nil {
		return err
	}
	c.ids = p
	return nil
}

func (c *Column) openZones() error {
	b := c.entry.Buffer(format.RoleZones)
	if b == nil {
		return nil
	}
	raw, err := c.seg.bytes(b)
	if err != nil {
		return err
	}
	k := c.meta.Type.Kind()
	float := c.dict == nil && (k == schema.KindFloat32 || k == schema.KindFloat64)
	c.zones, err = index.OpenZones(raw, int(c.rows), float)
	return err
}

// Meta implements segment.Column.
func (c *Column) Meta() *segment.ColumnMeta { return c.meta }

// Dictionary implements segment.Column.
func (c *Column) Dictionary() segment.Dictionary {
	if c.dict == nil {
		return nil
	}
	return c.dict
}

// Nulls implements segment.Column.
func (c *Column) Nulls() *roaring.Bitmap { return c.nulls }

// ReadIDs implements segment.Column.
func (c *Column) ReadIDs(from uint32, dst []uint32) { c.ids.Read(from, dst) }

// GatherIDs implements segment.Column.
func (c *Column) GatherIDs(docs []uint32, dst []uint32) { c.ids.Gather(docs, dst) }

// MatchIDs implements segment.Column.
func (c *Column) MatchIDs(from uint32, n int, set segment.IDSet, dst column.Bitmap) {
	c.ids.Match(from, n, set, dst)
}

// Zones implements segment.Column.
func (c *Column) Zones() *segment.Zones { return c.zones }

// Ranges implements segment.Column.
func (c *Column) Ranges() segment.SortedIndex {
	if c.runs == nil {
		return nil
	}
	return c.runs
}

// Inverted implements segment.Column. The first call validates the index. If it is corrupt, the
// Postings and SetDocs methods of the result return the error.
func (c *Column) Inverted() segment.InvertedIndex {
	if c.dict == nil {
		return nil
	}
	c.invOnce.Do(func() {
		if b := c.entry.Buffer(format.RoleInverted); b != nil {
			c.inv = c.openInverted(b, c.dict.Len())
		}
	})
	return c.inv
}

func (c *Column) openInverted(b *format.Buffer, ids int) segment.InvertedIndex {
	raw, err := c.seg.bytes(b)
	if err == nil {
		var x *index.Inverted
		if x, err = index.OpenInverted(raw, ids, c.rows); err == nil {
			return x
		}
	}
	return brokenIndex{err: err, docs: c.rows}
}

// brokenIndex replaces a corrupt inverted index and returns its error.
type brokenIndex struct {
	err  error
	docs uint32
}

func (b brokenIndex) Postings(uint32) (*roaring.Bitmap, error) { return nil, b.err }
func (b brokenIndex) SetDocs(uint32, column.Bitmap) error      { return b.err }
func (b brokenIndex) Count(uint32) uint32                      { return b.docs }

// Read implements segment.Column.
func (c *Column) Read(from uint32, n int, dst *column.Vector) error {
	dst.Reset(c.meta.Type)
	if c.dict != nil {
		return c.readDict(from, n, dst)
	}
	if err := c.vals.read(from, n, dst); err != nil {
		return err
	}
	encoding.SetNulls(c.nulls, from, n, dst, 0)
	return nil
}

// Gather implements segment.Column.
func (c *Column) Gather(docs []uint32, dst *column.Vector) error {
	dst.Reset(c.meta.Type)
	if c.dict != nil {
		return c.gatherDict(docs, dst)
	}
	if err := c.vals.gather(docs, dst); err != nil {
		return err
	}
	encoding.GatherNulls(c.nulls, docs, dst)
	return nil
}

// MatchRange implements segment.Column.
func (c *Column) MatchRange(from uint32, n int, r segment.ValueRange, dst column.Bitmap) (bool, error) {
	if c.dict != nil {
		return false, nil
	}
	return c.vals.match(from, n, r, dst), nil
}
