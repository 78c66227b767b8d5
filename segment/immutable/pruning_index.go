package immutable

import (
	"fmt"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/format"
	"github.com/alluviumdb/alluvium/segment/indextype"
)

// lazyPruning holds the pruning indexes of a column, which are opened together at the first use.
type lazyPruning struct {
	once    sync.Once
	indexes []segment.PruningIndex // indexes[i] has type indextype.Pruning[i], or is nil if absent
	err     error
}

var _ segment.PruningIndexed = (*Segment)(nil)

// PruningIndex implements segment.PruningIndexed.
func (s *Segment) PruningIndex(t *segment.IndexType, columnID uint32) (segment.PruningIndex, error) {
	i, ok := s.byID[columnID]
	if !ok || s.footer.Columns[i].Buffer(format.Role(t.Pruning.Role)) == nil {
		return nil, nil
	}
	if s.refs.Load() <= 0 {
		return nil, segment.ErrClosed
	}
	l := &s.columns[i].pruning
	l.once.Do(func() {
		l.indexes = make([]segment.PruningIndex, len(indextype.Pruning))
		for k := 0; k < len(l.indexes) && l.err == nil; k++ {
			l.indexes[k], l.err = s.openPruningIndex(indextype.Pruning[k], &s.footer.Columns[i])
		}
	})
	if l.err != nil {
		return nil, l.err
	}
	return l.indexes[slices.Index(indextype.Pruning, t)], nil
}

// openPruningIndex returns the column's index of type t, or nil if it has none.
func (s *Segment) openPruningIndex(t *segment.IndexType, c *format.Column) (x segment.PruningIndex, err error) {
	b := c.Buffer(format.Role(t.Pruning.Role))
	if b == nil {
		return nil, nil
	}
	raw, err := s.bytes(b)
	if err == nil {
		x, err = t.Pruning.Open(raw)
	}
	if err != nil {
		return nil, fmt.Errorf("column %q: %w", c.Meta.Name, err)
	}
	return x, nil
}

// checkPruningIndex verifies that the column's index of type t has no false negatives.
func (c *Column) checkPruningIndex(t *segment.IndexType) error {
	x, err := c.seg.PruningIndex(t, c.meta.ID)
	if err != nil || x == nil {
		return err
	}
	if c.dict != nil {
		all := c.dict.Values()
		return all.Each(0, all.N, func(_ int, v *column.Vector) error { return x.Verify(v) })
	}
	var v column.Vector
	for from := uint32(0); from < c.rows; from += segment.BlockRows {
		if err := c.Read(from, int(min(c.rows-from, segment.BlockRows)), &v); err != nil {
			return err
		}
		if err := x.Verify(v.Flatten()); err != nil {
			return err
		}
	}
	return nil
}
