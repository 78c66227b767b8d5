package immutable

import (
	"fmt"
	"slices"
	"sync"
	"weak"

	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
	"github.com/alluviumdb/alluvium/segment/format"
	"github.com/alluviumdb/alluvium/segment/startree"
)

// starTree is a star-tree of a segment, opened at its first use.
type starTree struct {
	seg   *Segment
	entry *format.StarTree

	mu     sync.Mutex // guards the fields below, and is held while the tree is opened
	opened weak.Pointer[treeRecords]
	// kept keeps opened alive, unless it shares the dictionary of a large column that the segment has no room for.
	kept *treeRecords
	err  error
}

var _ segment.StarTree = (*starTree)(nil)

// StarTrees implements segment.StarTreeIndexed.
func (s *Segment) StarTrees() []segment.StarTree { return s.trees }

func (s *Segment) listTrees() {
	for i := range s.footer.StarTrees {
		s.trees = append(s.trees, &starTree{seg: s, entry: &s.footer.StarTrees[i]})
	}
}

// Meta implements segment.StarTree.
func (t *starTree) Meta() *segment.StarTreeMeta { return &t.entry.Meta }

// Records implements segment.StarTree.
func (t *starTree) Records() (segment.StarTreeRecords, error) {
	if t.seg.refs.Load() <= 0 {
		return nil, segment.ErrClosed
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.err != nil {
		return nil, t.err
	}
	if recs := t.opened.Value(); recs != nil {
		return recs, nil
	}
	recs, err := t.open(t.column)
	if err != nil {
		t.err = fmt.Errorf("star-tree: %w", err)
		return nil, t.err
	}
	t.opened = weak.Make(recs)
	if !slices.ContainsFunc(recs.bases, func(c *Column) bool { return c.UncountedBytes() > 0 }) {
		t.kept = recs
	}
	return recs, nil
}

// treeRecords is an open star-tree.
type treeRecords struct {
	seg    *Segment
	meta   *segment.Metadata
	nodes  *startree.Nodes
	dims   map[uint32]*Column // dimension columns by column id; an entry is nil if all rows are NULL
	states [][]*Column
	bases  []*Column // the segment's columns whose dictionaries dims share
}

var _ segment.StarTreeRecords = (*treeRecords)(nil)

// column returns a column of the segment, nil if there is none.
func (t *starTree) column(id uint32) (*Column, error) {
	if i, ok := t.seg.byID[id]; ok {
		return t.seg.column(i)
	}
	return nil, nil
}

// open opens the star-tree. column looks up the segment's columns, whose dictionaries the tree's
// dimensions share.
func (t *starTree) open(column func(id uint32) (*Column, error)) (*treeRecords, error) {
	r := &treeRecords{seg: t.seg, dims: map[uint32]*Column{}, meta: t.metadata()}
	var readers []startree.Reader
	for i := range t.entry.Dimensions {
		e := &t.entry.Dimensions[i]
		c, err := column(e.Meta.ID)
		if err == nil {
			r.bases = append(r.bases, c)
			c, err = t.openDimension(e, c)
		}
		if err != nil {
			return nil, fmt.Errorf("dimension %q: %w", e.Meta.Name, err)
		}
		r.dims[e.Meta.ID] = c
		readers = append(readers, dimensionReader(c))
	}
	raw, err := t.seg.bytes(&t.entry.Nodes)
	if err != nil {
		return nil, err
	}
	if r.nodes, err = startree.OpenNodes(raw, readers, t.entry.Meta.Records); err != nil {
		return nil, err
	}
	for i, m := range t.entry.Metrics {
		states := make([]*Column, len(m))
		for k := range m {
			if states[k], err = t.seg.openColumn(&m[k], t.entry.Meta.Records); err != nil {
				return nil, fmt.Errorf("metric %s: %w", t.entry.Meta.Metrics[i].Key, err)
			}
		}
		r.states = append(r.states, states)
	}
	return r, nil
}

// metadata returns segment metadata that presents the star-tree's records as rows. Its column list
// has only the hidden dimensions of timestamp indexes, because queries look those up in the
// metadata.
func (t *starTree) metadata() *segment.Metadata {
	m := *t.seg.Metadata()
	m.NumDocs, m.Columns = t.entry.Meta.Records, nil
	for i := range t.entry.Dimensions {
		if c := t.entry.Dimensions[i].Meta; segment.Hidden(c.ID) {
			m.Columns = append(m.Columns, *c)
		}
	}
	return &m
}

// openDimension opens a star-tree dimension. The dimension stores only dictionary ids and shares
// the dictionary of col, the corresponding segment column.
func (t *starTree) openDimension(e *format.Column, col *Column) (*Column, error) {
	if col == nil {
		return nil, segment.Corruptf("the star-tree dimension refers to a column that is not in the segment")
	}
	card := uint32(0)
	if col.dict != nil {
		card = uint32(col.dict.Len())
	}
	if e.Meta.Encoding != segment.EncodingDict || e.Meta.Cardinality != card || e.Meta.Type != col.meta.Type {
		return nil, segment.Corruptf("the encoding, cardinality or type of a star-tree dimension does not match its column")
	}
	c := &Column{seg: t.seg, entry: e, meta: e.Meta, rows: t.entry.Meta.Records, dict: col.dict}
	if err := c.openNulls(); err != nil || col.dict == nil {
		return nil, err
	}
	raw, err := t.seg.required(e, format.RoleForward)
	if err != nil {
		return nil, err
	}
	p, err := encoding.NewPacked(raw, int(c.rows), encoding.Width(int(card)), int(card))
	if err != nil {
		return nil, err
	}
	c.ids = p
	return c, nil
}

// dimensionReader returns the reader of a star-tree dimension. c is nil if all rows are NULL.
func dimensionReader(c *Column) startree.Reader {
	if c == nil {
		return startree.Reader{IDs: encoding.ConstIDs{}, Null: func(uint32) bool { return true }}
	}
	r := startree.Reader{IDs: c.ids, Cardinality: uint32(c.dict.Len())}
	if c.nulls != nil {
		r.Null = c.nulls.Contains
	}
	return r
}

// Metadata implements segment.Segment.
func (r *treeRecords) Metadata() *segment.Metadata { return r.meta }

// NumDocs implements segment.Segment.
func (r *treeRecords) NumDocs() uint32 { return r.meta.NumDocs }

// Column implements segment.Segment.
func (r *treeRecords) Column(id uint32) (segment.Column, error) {
	if c := r.dims[id]; c != nil {
		return c, nil
	}
	return nil, nil
}

// Retain implements segment.Segment.
func (r *treeRecords) Retain() bool { return r.seg.Retain() }

// Release implements segment.Segment.
func (r *treeRecords) Release() { r.seg.Release() }

// State implements segment.StarTreeRecords.
func (r *treeRecords) State(m, k int) segment.Column { return r.states[m][k] }

// Select implements segment.StarTreeRecords.
func (r *treeRecords) Select(sel *segment.StarTreeSelection, dst []segment.DocRange) ([]segment.DocRange, bool) {
	return r.nodes.Select(sel, dst)
}

// checkTrees verifies all star-trees.
func (s *Segment) checkTrees() error {
	for i, t := range s.trees {
		if _, err := t.Records(); err != nil {
			return fmt.Errorf("tree %d: %w", i, err)
		}
		if n := s.footer.StarTrees[i].Nodes.Length; n != uint64(t.Meta().Nodes)*startree.NodeBytes {
			return segment.Corruptf("tree %d: invalid node data size of %d bytes", i, n)
		}
	}
	return nil
}
