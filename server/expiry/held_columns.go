package expiry

import (
	"cmp"
	"maps"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/segment"
)

// heldColumns keeps columns open from one batch of rows to the next. A minion's segments hold large columns only by weak
// pointers (see segment.DecodedColumn), so each batch could otherwise decode their dictionaries and verify their checksums again.
// The zero value is ready to use.
type heldColumns struct {
	limit   int64 // of bytes; 0 means an eighth of the process's memory
	bytes   int64
	batch   int // counts the calls of beginBatch
	swept   int // the batch in which makeRoom last dropped columns
	columns map[columnKey]*heldColumn
}

type columnKey struct {
	of *seqIndex
	id uint32
}

type heldColumn struct {
	segment.Column
	bytes     int64
	lastBatch int
}

func (h *heldColumns) beginBatch() { h.batch++ }

// open is like segment.Segment.Column.
func (h *heldColumns) open(s *seqIndex, id uint32) (segment.Column, error) {
	key := columnKey{s, id}
	if held := h.columns[key]; held != nil {
		held.lastBatch = h.batch
		return held.Column, nil
	}
	col, err := s.seg.Column(id)
	if decoded, ok := col.(segment.DecodedColumn); ok && err == nil {
		if bytes := decoded.UncountedBytes(); bytes > 0 && h.makeRoom(bytes) {
			if h.columns == nil {
				h.columns = map[columnKey]*heldColumn{}
			}
			h.columns[key], h.bytes = &heldColumn{col, bytes, h.batch}, h.bytes+bytes
		}
	}
	return col, err
}

// makeRoom reports whether a column of the given size fits within the limit. If necessary, it evicts the columns that the last
// two batches have not read. It evicts no others, because columns that are read in a cycle would then never be reused.
func (h *heldColumns) makeRoom(bytes int64) bool {
	limit := cmp.Or(h.limit, resource.Process().Query/2)
	if h.bytes+bytes > limit && h.swept != h.batch {
		h.swept = h.batch
		maps.DeleteFunc(h.columns, func(_ columnKey, c *heldColumn) bool {
			unused := c.lastBatch < h.batch-1
			if unused {
				h.bytes -= c.bytes
			}
			return unused
		})
	}
	return h.bytes+bytes <= limit
}
