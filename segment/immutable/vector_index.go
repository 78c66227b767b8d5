package immutable

import (
	"sync"

	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/format"
	"github.com/alluviumdb/alluvium/segment/hnsw"
)

// lazyVectors is a vector index that is checked at its first use.
type lazyVectors struct {
	once  sync.Once
	graph *hnsw.Graph
	err   error
}

var _ segment.VectorIndexed = (*Column)(nil)

// Vectors implements segment.VectorIndexed. The index is checked at the first call.
func (c *Column) Vectors() (segment.VectorIndex, error) {
	x := &c.vectors
	x.once.Do(func() {
		if b := c.entry.Buffer(format.RoleVector); b != nil {
			var raw []byte
			if raw, x.err = c.seg.bytes(b); x.err == nil {
				x.graph, x.err = hnsw.Open(raw, c.rows)
			}
		}
	})
	if x.graph == nil {
		return nil, x.err
	}
	return x.graph, nil
}

// checkVectors validates the entire vector index, if the column has one.
func (c *Column) checkVectors() error {
	if x, err := c.Vectors(); x == nil {
		return err
	}
	return c.vectors.graph.Check()
}
