package segment

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// VectorIndexed is a Column that may have a vector index.
type VectorIndexed interface {
	// Vectors returns the index, nil when there is none.
	Vectors() (VectorIndex, error)
}

// VectorIndex is an approximate nearest neighbor index. It is safe for concurrent use.
type VectorIndex interface {
	// Nearest runs a search. ok is false if the index uses a different distance function, cannot
	// represent the query vector, or has been abandoned.
	Nearest(s *VectorSearch) (found VectorMatches, ok bool)
}

// VectorSearch is a request for the K documents that are nearest to Vector.
type VectorSearch struct {
	Vector   []float32
	Distance schema.Distance
	K        int
	// Breadth is the size of the HNSW candidate list (ef). Larger values improve recall; 0 selects
	// the default.
	Breadth int
	// Docs is the document count of the segment. Among is an optional filter with one bit set for
	// each eligible document.
	Docs  uint32
	Among column.Bitmap
}

// VectorMatches is the result of a VectorSearch. The caller owns its slices.
type VectorMatches struct {
	// Near holds the nearest documents, unordered. It may hold more than K; the caller re-ranks
	// them by exact distance.
	Near []uint32
	// Unindexed holds the eligible non-NULL documents that could not be indexed, because their vector has
	// the wrong length, a NULL or non-finite element, or zero norm.
	Unindexed []uint32
	// Covered is the number of leading documents searched. Later documents are not indexed yet.
	Covered uint32
	// Walked is true for a graph search and false for a brute-force scan.
	Walked bool
	// Compared is the number of distances that were computed.
	Compared int
}
