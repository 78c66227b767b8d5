package immutable

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/blockcache"
	"github.com/alluviumdb/alluvium/segment/encoding"
	"github.com/alluviumdb/alluvium/segment/format"
	"github.com/alluviumdb/alluvium/segment/index"
)

// viewColumn is a column of a remote segment. It exposes its dictionary, indexes and zone map only
// if the query requested them through View.Expect.
type viewColumn struct {
	view   *View
	pieces *columnPieces
	// These flags are derived from the query's segment.Needs. If late is true, the dictionary is
	// hidden and the column is not opened until a value is read. searched makes the indexes
	// available, and zoned makes the zone map available.
	late, searched, zoned bool

	// col is the underlying column, if it was opened eagerly. A lazily opened column (late is true)
	// is instead held in lateCol, from its first read until View.Unload.
	col     *Column
	lateCol atomic.Pointer[Column]

	zonesOnce sync.Once
	zones     *segment.Zones
	zonesErr  error
}

var (
	_ segment.Column        = (*viewColumn)(nil)
	_ segment.RangeIndexed  = (*viewColumn)(nil)
	_ segment.TextIndexed   = (*viewColumn)(nil)
	_ segment.JSONIndexed   = (*viewColumn)(nil)
	_ segment.GeoIndexed    = (*viewColumn)(nil)
	_ segment.VectorIndexed = (*viewColumn)(nil)
	_ segment.MultiValued   = (*viewColumn)(nil)
)

// Column implements segment.Segment.
func (v *View) Column(id uint32) (segment.Column, error) {
	p := v.pieces(id)
	if p == nil {
		return nil, nil
	}
	v.mu.Lock()
	c := v.open[id]
	v.mu.Unlock()
	if c != nil {
		return c, nil
	}
	c = &viewColumn{view: v, pieces: p, late: !slices.Contains(v.needs.Opened, id), searched: v.searched(id), zoned: v.zoned(id)}
	c.zoned = c.zoned || id == segment.SeqColumnID // for segment.DocsOfRows, which no query announces
	err := p.err
	if err == nil && !c.late {
		c.col, err = v.openColumn(p)
	}
	if err != nil {
		return nil, err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.open == nil {
		v.open = map[uint32]*viewColumn{}
	}
	v.open[id] = c
	return c, nil
}

// must returns the open column, or panics with *segment.FetchPanic.
func (c *viewColumn) must() *Column {
	if !c.late {
		return c.col
	}
	if v := c.view; v.opensPerRead(c.pieces) {
		col, err := (&View{Remote: v.Remote, session: v.session, retained: new(retainedPieces)}).openColumn(c.pieces)
		v.check(c.pieces, err)
		return col
	}
	col := c.lateCol.Load()
	if col == nil {
		var err error
		col, err = c.view.openColumn(c.pieces)
		c.view.check(c.pieces, err)
		c.lateCol.Store(col)
	}
	return col
}

// opensPerRead reports whether the blocks of a column's dictionary stay in memory for only one read, unless the cache has room
// for them. That applies to the columns of a local file that a query only outputs, whose dictionaries can make up the whole file.
func (v *View) opensPerRead(p *columnPieces) bool {
	return v.object.Local && p.blocks != nil && !slices.Contains(v.needs.Opened, p.entry.Meta.ID)
}

// columnError adds the segment and column names to err.
func (v *View) columnError(p *columnPieces, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("segment %s, column %s: %w", v.Metadata().Name, p.entry.Meta.Name, err)
}

// check panics with *segment.FetchPanic if err is not nil.
func (v *View) check(p *columnPieces, err error) {
	if err != nil {
		panic(&segment.FetchPanic{Err: v.columnError(p, err)})
	}
}

// blank returns a Column of s that has only its metadata set. The caller opens the buffers that it
// needs.
func (p *columnPieces) blank(s *Segment, rows uint32) *Column {
	return &Column{seg: s, entry: p.entry, meta: p.entry.Meta, rows: rows}
}

func (v *View) openColumn(p *columnPieces) (c *Column, err error) {
	rows := v.NumDocs()
	v.pin(v.appendCore(nil, p))
	if p.list != nil {
		return openPiece(v, p.list, func(s *Segment) (*Column, error) { return s.openColumn(p.entry, rows) })
	}
	c = p.blank(nil, rows)
	if nulls := p.buffer(format.RoleNulls); nulls == nil {
		err = c.openNulls() // without a NULL bitmap, either no row or every row is NULL
	} else {
		c.nulls, err = openPiece(v, nulls, func(s *Segment) (*roaring.Bitmap, error) {
			x := p.blank(s, rows)
			err := x.openNulls()
			return x.nulls, err
		})
	}
	if err == nil {
		err = v.openDictionary(c, p, v.inBlocks(p))
	}
	if err == nil {
		err = v.openRows(c, p)
	}
	return c, err
}

// openDictionary opens the dictionary of c, if any. For a constant column it also sets up the row
// reader.
func (v *View) openDictionary(c *Column, p *columnPieces, inBlocks bool) (err error) {
	switch {
	case c.meta.Encoding == segment.EncodingConst:
		if err = c.openConst(); c.dict != nil {
			c.dict.SetIdentity(p.dictionary)
		}
	case !c.hasIDs():
	case inBlocks:
		c.dict = v.blockDictionary(p)
	case p.values() == nil:
		err = segment.Corruptf("the %v buffer is missing", format.RoleDictionary)
	default:
		c.dict, err = openPiece(v, p.values(), p.openDictionary)
	}
	return err
}

var _ blockcache.EvictionListener = (*index.Dictionary)(nil)

// openDictionary opens the whole dictionary of the column from s.
func (p *columnPieces) openDictionary(s *Segment) (*index.Dictionary, error) {
	c := p.blank(s, s.NumDocs())
	if err := c.openDictionaryBuffer(); err != nil {
		return nil, err
	}
	c.dict.SetIdentity(p.dictionary)
	return c.dict, nil
}

// openRows sets up the id or value reader of c.
func (v *View) openRows(c *Column, p *columnPieces) (err error) {
	switch {
	case c.meta.Encoding == segment.EncodingConst:
	case c.meta.Encoding == segment.EncodingShredded:
		c.vals = shreddedValues{c.meta.JSON.Open(v, nil)}
	case c.meta.Encoding == segment.EncodingSortedRuns:
		c.runs, err = openPiece(v, p.buffer(format.RoleForward), func(s *Segment) (*encoding.Runs, error) {
			return encoding.NewRuns(s.data, int(c.rows), int(c.meta.Cardinality))
		})
		c.ids = c.runs
	case c.meta.Encoding == segment.EncodingDerived:
		err = v.openDerived(c, p)
	case c.dict != nil:
		c.ids = stripedIDs{striped{v, p}}
	default:
		c.vals = stripedValues{striped{v, p}}
	}
	return err
}

// derivedTable maps the ids of a base column to the ids of a derived column.
type derivedTable struct {
	base *columnPieces
	ids  encoding.IDs
}

func (v *View) openDerived(c *Column, p *columnPieces) error {
	t, err := openPiece(v, p.buffer(format.RoleForward), func(s *Segment) (t derivedTable, err error) {
		i, err := c.baseOf(s.data, v.footer, v.byID)
		if err != nil {
			return t, err
		}
		base := v.footer.Columns[i].Meta
		if t.base = v.pieces(base.ID); t.base.stripes == nil {
			return t, segment.Corruptf("dictionary ids are derived from column %q, which is not dictionary-encoded", base.Name)
		}
		t.ids, err = encoding.NewDerived(s.data, nil, int(base.Cardinality), c.dict.Len())
		return t, err
	})
	if err != nil {
		return err
	}
	c.ids = encoding.Rebased(t.ids, stripedIDs{striped{v, t.base}})
	return nil
}

// Meta implements segment.Column.
func (c *viewColumn) Meta() *segment.ColumnMeta { return c.pieces.entry.Meta }

// Dictionary implements segment.Column.
func (c *viewColumn) Dictionary() segment.Dictionary {
	if c.late {
		return nil
	}
	return c.col.Dictionary()
}

// Nulls implements segment.Column.
func (c *viewColumn) Nulls() *roaring.Bitmap {
	if c.Meta().Nulls == 0 {
		return nil
	}
	return c.must().nulls
}

// ReadIDs implements segment.Column.
func (c *viewColumn) ReadIDs(from uint32, dst []uint32) { c.col.ReadIDs(from, dst) }

// GatherIDs implements segment.Column.
func (c *viewColumn) GatherIDs(docs []uint32, dst []uint32) { c.col.GatherIDs(docs, dst) }

// MatchIDs implements segment.Column.
func (c *viewColumn) MatchIDs(from uint32, n int, set segment.IDSet, dst column.Bitmap) {
	c.col.MatchIDs(from, n, set, dst)
}

// Read implements segment.Column.
func (c *viewColumn) Read(from uint32, n int, dst *column.Vector) error {
	return c.must().Read(from, n, dst)
}

// Gather implements segment.Column.
func (c *viewColumn) Gather(docs []uint32, dst *column.Vector) error {
	return c.must().Gather(docs, dst)
}

// MatchRange implements segment.Column.
func (c *viewColumn) MatchRange(from uint32, n int, r segment.ValueRange, dst column.Bitmap) (bool, error) {
	return c.must().MatchRange(from, n, r, dst)
}

// Ranges implements segment.Column.
func (c *viewColumn) Ranges() segment.SortedIndex {
	if c.late {
		return nil
	}
	return c.col.Ranges()
}

// Elements implements segment.MultiValued.
func (c *viewColumn) Elements() segment.Elements {
	if c.late {
		return nil
	}
	return c.col.Elements()
}

// openIndex fetches the byte range of an index and decodes it with open. It returns the zero value
// if piece is nil.
func openIndex[T any](c *viewColumn, piece *blockcache.Piece, open func(*Column) (T, error)) (x T, err error) {
	if piece == nil {
		return x, nil
	}
	return openPiece(c.view, piece, func(s *Segment) (T, error) {
		if c.late { // the zone map of _seq, which needs no dictionary
			return open(c.pieces.blank(s, c.view.NumDocs()))
		}
		over := c.pieces.blank(s, c.col.rows)
		over.dict = c.col.dict
		return open(over)
	})
}

// openSearchIndex wraps openIndex for accessors that cannot return an error. It returns the zero
// value unless the query listed the column in Needs.Searched.
func openSearchIndex[T any](c *viewColumn, piece *blockcache.Piece, open func(*Column) T) (x T) {
	if !c.searched {
		return x
	}
	x, err := openIndex(c, piece, func(over *Column) (T, error) { return open(over), nil })
	c.view.check(c.pieces, err)
	return x
}

// Zones implements segment.Column.
func (c *viewColumn) Zones() *segment.Zones {
	if !c.zoned {
		return nil
	}
	c.zonesOnce.Do(func() {
		c.zones, c.zonesErr = openIndex(c, c.pieces.buffer(format.RoleZones), func(over *Column) (*segment.Zones, error) {
			err := over.openZones()
			return over.zones, err
		})
	})
	c.view.check(c.pieces, c.zonesErr)
	return c.zones
}

// Inverted implements segment.Column.
func (c *viewColumn) Inverted() segment.InvertedIndex {
	return openSearchIndex(c, c.pieces.index(format.RoleInverted), (*Column).Inverted)
}

// RangeIndex implements segment.RangeIndexed.
func (c *viewColumn) RangeIndex() (segment.RangeIndex, error) {
	if !c.searched {
		return nil, nil
	}
	return openIndex(c, c.pieces.index(format.RoleRange), (*Column).RangeIndex)
}

// Text implements segment.TextIndexed.
func (c *viewColumn) Text() segment.TextIndex {
	return openSearchIndex(c, c.pieces.buffer(format.RoleText), (*Column).Text)
}

// JSON implements segment.JSONIndexed.
func (c *viewColumn) JSON() segment.JSONIndex {
	return openSearchIndex(c, c.pieces.buffer(format.RoleJSON), (*Column).JSON)
}

// Geo implements segment.GeoIndexed.
func (c *viewColumn) Geo() segment.GeoIndex {
	return openSearchIndex(c, c.pieces.buffer(format.RoleGeo), (*Column).Geo)
}

// Vectors implements segment.VectorIndexed. The index is fetched together with the list column.
func (c *viewColumn) Vectors() (segment.VectorIndex, error) {
	if c.late {
		return nil, nil
	}
	return c.col.Vectors()
}
