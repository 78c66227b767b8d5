// Package hnsw implements the per-segment approximate nearest neighbor index: a hierarchical
// navigable small world graph (Malkov and Yashunin, 2016), with a scan fallback for selective
// filters.
//
// The index stores its own copy of the vectors, quantized to int16 (quantize.go). Their dot
// products are exact, so index bytes and search results are identical on all CPUs.
package hnsw

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// Graph is an HNSW index. Once built, it is safe for concurrent use.
//
// Layer 0 contains every distinct vector, and each higher layer contains 1/links of the layer
// below. Documents with identical quantized vectors share one node and are chained to the first of
// them. Otherwise duplicates would fill each other's neighbor lists and trap searches.
type Graph struct {
	space
	links int    // M: maximum neighbors in upper layers; 2M in layer 0
	entry uint32 // entry point in the top layer, or none

	rows  []uint32 // rowWords metadata fields per document; see rowScale
	codes []int16  // quantized vectors, stride elements per document
	base  []uint32 // layer 0 neighbor list of each document
	upper []uint32 // per upper-layer node: its height, then one list per layer

	sketches []uint64 // one-bit-per-dimension approximations of the vectors, sketchWords per document

	unindexed []uint32 // unindexable documents; see segment.VectorMatches
}

var _ segment.VectorIndex = (*Graph)(nil)

// none is the document id that means no document. It also pads neighbor lists.
const none = math.MaxUint32

// Fields of a document's entry in Graph.rows.
const (
	rowScale     = iota // scale factor of the quantized vector, as float32 bits
	rowSquare           // squared norm of the quantized vector, or markNull or markUnindexable
	rowDuplicate        // next document with the same quantized vector, or none
	rowUpper            // start of the node's entry in Graph.upper, or none if it has no upper layers
	rowWords
)

// Sentinels for NULL and unindexable vectors.
const (
	markNull        = none
	markUnindexable = none - 1
)

// Docs returns the number of documents.
func (g *Graph) Docs() uint32 { return uint32(len(g.rows) / rowWords) }

// Summary describes a graph.
type Summary struct {
	Distance                  schema.Distance
	Dimensions, Links, Layers int
	// Odd is the number of non-NULL vectors that could not be indexed.
	Odd int
}

// Summary describes the graph.
func (g *Graph) Summary() Summary {
	s := Summary{Distance: g.distance, Dimensions: len(g.centre), Links: g.links, Odd: len(g.unindexed)}
	if g.entry != none {
		s.Layers = g.height(g.entry) + 1
	}
	return s
}

func (g *Graph) row(doc uint32) *[rowWords]uint32 {
	return (*[rowWords]uint32)(g.rows[int(doc)*rowWords:])
}

func (g *Graph) hasCode(doc uint32) bool { return g.row(doc)[rowSquare] < markUnindexable }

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

// list returns a node's fixed-size neighbor list in a layer.
func (g *Graph) list(doc uint32, layer int) []uint32 {
	if layer == 0 {
		return g.base[int(doc)*2*g.links:][:2*g.links]
	}
	return g.upper[int(g.row(doc)[rowUpper])+1+(layer-1)*g.links:][:g.links]
}
