// Package hnsw is the vector index: a hierarchical navigable small world (Malkov and Yashunin, 2016)
// over the documents of a segment. It knows vectors and distances; it does not know where its
// bytes lie, or what a query does with the documents that it finds.
//
// The index has the vectors once more, as 16-bit whole numbers (code.go). All decisions follow from
// their exact products, so that every processor builds the same bytes and finds the same documents.
package hnsw

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// Graph is a vector index. Once it is built it is safe for concurrent use.
//
// Every document with a vector is a node of layer 0, and one in links of those of a layer is also in the next.
// Documents with the same code are one node: else they would fill each other's lists, and a walk that
// reached them would never leave. The first of them is in the graph, and its twins are chained to it.
type Graph struct {
	space
	links int    // of a node in an upper layer; twice as many in layer 0
	entry uint32 // a node of the highest layer, none without any

	rows  []uint32 // rowWords for each document
	codes []int16  // stride for each document
	base  []uint32 // the lists of layer 0, one for each document
	upper []uint32 // for each node of an upper layer: the number of these, and a list for each

	sketches []uint64 // sketchWords for each document

	odd []uint32 // see segment.VectorMatches
}

var _ segment.VectorIndex = (*Graph)(nil)

// none ends a list that is not full, and stands for no document.
const none = math.MaxUint32

// The words of a document.
const (
	rowScale  = iota // the bits of a float32 by which its code is multiplied
	rowSquare        // the product of its code with itself, or one of the marks below
	rowTwin          // the next document with the same code, or none
	rowUpper         // its place in upper, or none
	rowWords
)

// Marks of documents that have no code.
const (
	markNull = none
	markOdd  = none - 1
)

// Docs returns the number of documents.
func (g *Graph) Docs() uint32 { return uint32(len(g.rows) / rowWords) }

// Summary describes a graph.
type Summary struct {
	Distance                  schema.Distance
	Dimensions, Links, Layers int
	// Odd is the number of documents that are not NULL and have no place in it.
	Odd int
}

// Summary describes the graph.
func (g *Graph) Summary() Summary {
	s := Summary{Distance: g.distance, Dimensions: len(g.centre), Links: g.links, Odd: len(g.odd)}
	if g.entry != none {
		s.Layers = g.height(g.entry) + 1
	}
	return s
}

func (g *Graph) row(doc uint32) *[rowWords]uint32 {
	return (*[rowWords]uint32)(g.rows[int(doc)*rowWords:])
}

func (g *Graph) hasCode(doc uint32) bool { return g.row(doc)[rowSquare] < markOdd }

func (g *Graph) code(doc uint32) code {
	r, stride := g.row(doc), g.stride()
	return code{g.codes[int(doc)*stride:][:stride], math.Float32frombits(r[rowScale]), r[rowSquare]}
}

// height returns the highest layer that a node is in.
func (g *Graph) height(doc uint32) int {
	if at := g.row(doc)[rowUpper]; at != none {
		return int(g.upper[at])
	}
	return 0
}

// list returns the places for the neighbours of a node in a layer.
func (g *Graph) list(doc uint32, layer int) []uint32 {
	if layer == 0 {
		return g.base[int(doc)*2*g.links:][:2*g.links]
	}
	return g.upper[int(g.row(doc)[rowUpper])+1+(layer-1)*g.links:][:g.links]
}
