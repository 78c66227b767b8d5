package mutable

import (
	"slices"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/segment"
)

// chains is the inverted index of blocks whose cardinality is too high for posting lists. It keeps
// a linked list of rows per dictionary ID, newest first, so a lookup takes time proportional to its
// matches and also covers the open block.
//
// Rows are linked before they are published, so readers must skip rows beyond their view. The
// writer stores the link block, then the link, and finally the head, atomically. A reachable link
// never changes.
type chains struct {
	from uint32 // first row that the linked lists cover; always the start of a block
	// heads holds the list head of each dictionary ID: the number of its newest row plus 1, or 0 if
	// the ID has no rows.
	heads atomic.Pointer[[]uint32]
	// links holds one linkBlock per block, starting with the block of the first indexed row.
	links atomic.Pointer[[]*linkBlock]
	open  *linkBlock // links of the open block; used only by the writer
	// count is the number of rows added to the current link block (open), including NULL rows.
	count int
}

// linkBlock holds, per row, the previous row with the same ID plus 1, or 0.
type linkBlock [segment.BlockRows]uint32

// newChains returns an empty linked-list index whose first row is from, which must be
// block-aligned.
func newChains(from uint32) *chains {
	c := &chains{from: from, count: segment.BlockRows}
	heads, links := []uint32{}, []*linkBlock{}
	c.heads.Store(&heads)
	c.links.Store(&links)
	return c
}

// add prepends each row first+i to the linked list of the dictionary ID ids[i], skipping the rows
// that are NULL in block p. All IDs must be less than size.
func (c *chains) add(first uint32, ids []uint32, p *part, size int) {
	heads := c.headsFor(size)
	for i, id := range ids {
		row := first + uint32(i)
		if c.count == segment.BlockRows {
			c.addBlock()
		}
		c.count++
		if p.nulls != nil && p.isNull(int(row%segment.BlockRows)) {
			continue
		}
		c.open[row%segment.BlockRows] = heads[id]
		atomic.StoreUint32(&heads[id], row+1)
	}
}

// headsFor grows the heads array to size. Readers of the old array miss only unpublished rows.
func (c *chains) headsFor(size int) []uint32 {
	heads := *c.heads.Load()
	if len(heads) >= size {
		return heads
	}
	larger := make([]uint32, max(size, 2*len(heads)))
	copy(larger, heads)
	c.heads.Store(&larger)
	return larger
}

func (c *chains) addBlock() {
	c.open, c.count = new(linkBlock), 0
	links := append(slices.Clip(*c.links.Load()), c.open)
	c.links.Store(&links)
}

// appendRows appends the rows before end that have the given ID, newest first. It gives up and
// returns false after limit rows.
func (c *chains) appendRows(id, end uint32, limit int, dst []uint32) ([]uint32, bool) {
	head, before := uint32(0), len(dst)
	if heads := *c.heads.Load(); int(id) < len(heads) {
		head = atomic.LoadUint32(&heads[id])
	}
	// Load links after the head, so that links includes every block that the list passes through.
	links := *c.links.Load()
	for head != 0 {
		row := head - 1
		if row < end {
			if len(dst)-before == limit {
				return dst[:before], false
			}
			dst = append(dst, row)
		}
		at := row - c.from
		head = links[at/segment.BlockRows][at%segment.BlockRows]
	}
	return dst, true
}

// countRows counts the rows before end that have the given ID. It gives up after limit rows.
func (c *chains) countRows(id, end uint32, limit int) (int, bool) {
	head, n := uint32(0), 0
	if heads := *c.heads.Load(); int(id) < len(heads) {
		head = atomic.LoadUint32(&heads[id])
	}
	links := *c.links.Load()
	for head != 0 {
		row := head - 1
		if row < end {
			if n++; n > limit {
				return 0, false
			}
		}
		at := row - c.from
		head = links[at/segment.BlockRows][at%segment.BlockRows]
	}
	return n, true
}

// walkLimit returns the chain length beyond which scanning all rows is faster.
func walkLimit(rows uint32) int { return 64 + int(rows/256) }

// bytes returns the memory usage of the index. c may be nil.
func (c *chains) bytes() int64 {
	if c == nil {
		return 0
	}
	return int64(cap(*c.heads.Load()))*4 + int64(len(*c.links.Load()))*(segment.BlockRows*4+8)
}
