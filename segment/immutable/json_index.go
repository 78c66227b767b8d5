package immutable

import (
	"sync"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/json/jsonmatch"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/format"
	"github.com/alluviumdb/alluvium/segment/index"
)

// lazyJSON is a JSON index that is checked at its first use.
type lazyJSON struct {
	once sync.Once
	x    segment.JSONIndex
}

var _ segment.JSONIndexed = (*Column)(nil)

// JSON implements segment.JSONIndexed. The first call validates the index. If it is corrupt, the
// Match method of the result returns the error.
func (c *Column) JSON() segment.JSONIndex {
	c.json.once.Do(func() {
		if b := c.entry.Buffer(format.RoleJSON); b != nil {
			c.json.x = c.openJSON(b)
		}
	})
	return c.json.x
}

func (c *Column) openJSON(b *format.Buffer) segment.JSONIndex {
	raw, err := c.seg.bytes(b)
	if err == nil {
		var x *index.JSON
		if x, err = index.OpenJSON(raw, c.rows); err == nil {
			return x
		}
	}
	return brokenJSON{err}
}

// checkJSON validates the entire JSON index, if the column has one.
func (c *Column) checkJSON() error {
	switch x := c.JSON().(type) {
	case *index.JSON:
		return x.Check()
	case brokenJSON:
		return x.err
	}
	return nil
}

// brokenJSON replaces a corrupt JSON index and returns its error.
type brokenJSON struct{ err error }

func (b brokenJSON) Match(*jsonmatch.Cond, func() error) (*roaring.Bitmap, bool, bool, error) {
	return nil, false, true, b.err
}
func (b brokenJSON) Terms(*jsonmatch.Cond) int { return 0 }

func (b brokenJSON) MatchBytes(*jsonmatch.Cond) int64 { return 0 }
