package exec

import "github.com/alluviumdb/alluvium/internal/column"

// capture copies emitted batches up to a size limit.
type capture struct {
	limit   int64
	bytes   int64
	rows    int
	batches []*column.Batch
	failed  bool // the result exceeded the size limit and was not captured
}

func (c *capture) take(b *column.Batch) {
	c.rows += b.N
	if c.failed {
		return
	}
	copied := b.Clone()
	c.bytes += column.MemoryBytes(copied.Cols)
	if c.failed = c.bytes > c.limit || c.rows > maxResultRows; c.failed {
		c.batches = nil
		return
	}
	c.batches = append(c.batches, copied)
}
