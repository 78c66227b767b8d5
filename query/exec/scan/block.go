package scan

import "github.com/alluviumdb/alluvium/segment"

// Block is BlockRows consecutive documents of a segment (fewer in the last).
type Block struct {
	Index int
	From  uint32
	N     int
}

// BlockOf returns the block with the given index in a segment of docs documents.
func BlockOf(index int, docs uint32) Block {
	from := uint32(index) * segment.BlockRows
	return Block{Index: index, From: from, N: int(min(docs-from, segment.BlockRows))}
}

// BlockCount returns the number of blocks in a segment with docs documents.
func BlockCount(docs uint32) int {
	return int((uint64(docs) + segment.BlockRows - 1) / segment.BlockRows)
}
