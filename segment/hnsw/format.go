package hnsw

import (
	"encoding/binary"
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
)

// Header fields, as 32-bit word indexes (segment/FORMAT.md §4.21).
const (
	headVersion = iota
	headDistance
	headDimensions
	headLinks
	headEntry
	headUpper
	headBytes = 64
)

// version is the version of the index format. Open rejects any other version.
const version = 1

// Open returns the graph over docs documents that buf encodes. The graph may alias buf. Open
// validates everything that searches rely on.
func Open(buf []byte, docs uint32) (*Graph, error) {
	if len(buf) < headBytes {
		return nil, segment.Corruptf("invalid vector index size of %d bytes", len(buf))
	}
	if !encoding.Aligned(buf) {
		buf = slices.Clone(buf)
	}
	head := encoding.View[uint32](buf[:headBytes])
	if head[headVersion] != version {
		return nil, segment.Unsupportedf("unknown vector index version %d", head[headVersion])
	}
	within := func(word int, lo, hi uint32) bool { return lo <= head[word] && head[word] <= hi }
	if !within(headDistance, uint32(schema.DistanceL2), uint32(schema.DistanceInnerProduct)) ||
		!within(headDimensions, 1, schema.MaxVectorDimensions) || !within(headLinks, 2, schema.MaxVectorLinks) {
		return nil, segment.Corruptf("invalid vector index header")
	}
	g := &Graph{links: int(head[headLinks]), entry: head[headEntry]}
	g.distance = schema.Distance(head[headDistance])
	at := headBytes
	part := func(bytes int) []byte {
		from := at
		if at += padded(bytes); at > len(buf) {
			return nil
		}
		return buf[from : from+bytes]
	}
	g.centre = encoding.View[float32](part(4 * int(head[headDimensions])))
	g.rows = encoding.View[uint32](part(4 * rowWords * int(docs)))
	g.codes = encoding.View[int16](part(2 * g.stride() * int(docs)))
	g.base = encoding.View[uint32](part(4 * 2 * g.links * int(docs)))
	g.upper = encoding.View[uint32](part(4 * int(head[headUpper])))
	g.sketches = encoding.View[uint64](part(8 * g.sketchWords() * int(docs)))
	if at != len(buf) {
		return nil, segment.Corruptf("vector index has %d bytes, but its parts total %d", len(buf), at)
	}
	if err := g.openRows(); err != nil {
		return nil, err
	}
	if err := g.checkLinks(); err != nil {
		return nil, err
	}
	return g, nil
}

func padded(bytes int) int { return (bytes + 63) &^ 63 }

// openRows collects the unindexable documents and validates duplicate chains and upper-layer
// offsets.
func (g *Graph) openRows() error {
	next := 0
	for doc := range g.Docs() {
		r := g.row(doc)
		if r[rowSquare] == markUnindexable {
			g.unindexed = append(g.unindexed, doc)
		}
		if twin := r[rowDuplicate]; twin != none && (twin <= doc || twin >= g.Docs()) {
			return segment.Corruptf("vector index: document %d has an invalid link to its duplicate (document %d)", doc, twin)
		}
		if r[rowUpper] == none {
			continue
		}
		if int(r[rowUpper]) != next || next >= len(g.upper) || g.upper[next] > maxHeight {
			return segment.Corruptf("vector index: invalid upper layers for document %d", doc)
		}
		next += 1 + int(g.upper[next])*g.links
	}
	if next != len(g.upper) {
		return segment.Corruptf("vector index: the upper layer array has length %d, expected %d", len(g.upper), next)
	}
	return nil
}

// checkLinks verifies that every edge points to a node that exists in the edge's layer.
func (g *Graph) checkLinks() error {
	docs := g.Docs()
	if g.entry != none && g.entry >= docs {
		return segment.Corruptf("vector index: invalid entry point %d for %d documents", g.entry, docs)
	}
	for doc := range docs {
		for layer := range g.height(doc) + 1 {
			for _, to := range g.list(doc, layer) {
				// The padding value none passes the range check, because none+1 wraps around to 0.
				if to+1 > docs || layer > 0 && to != none && g.height(to) < layer {
					return segment.Corruptf("vector index: invalid link from document %d to %d in layer %d", doc, to, layer)
				}
			}
		}
	}
	return nil
}

// Check performs the validation that is too expensive for Open. It verifies the norms and sketches
// of the quantized vectors, and that edges lead only to documents with an indexed vector.
func (g *Graph) Check() error {
	var product [1]int32
	lacks := func(doc uint32) bool { return doc != none && !g.hasCode(doc) }
	for doc := range g.Docs() {
		c := g.code(doc)
		products(c.values, g.codes, []uint32{doc}, product[:])
		if g.hasCode(doc) && uint32(product[0]) != c.square {
			return segment.Corruptf("vector index: the quantized vector of document %d has the wrong length", doc)
		}
		if lacks(g.row(doc)[rowDuplicate]) || slices.ContainsFunc(g.list(doc, 0), lacks) {
			return segment.Corruptf("vector index: document %d links to a document without a vector", doc)
		}
	}
	return g.checkSketches()
}

func (g *Graph) checkSketches() error {
	var scratch []float32
	want := make([]uint64, g.sketchWords())
	for doc := uint32(0); doc < g.Docs() && len(want) > 0; doc++ {
		if scratch = g.sketch(doc, want, scratch); !slices.Equal(want, g.sketches[int(doc)*len(want):][:len(want)]) {
			return segment.Corruptf("vector index: the sketch of document %d does not match its quantized vector", doc)
		}
	}
	return nil
}

// Append serializes the graph to dst.
func (g *Graph) Append(dst []byte) []byte {
	var head []byte
	for _, word := range []int{version, int(g.distance), len(g.centre), g.links, int(g.entry), len(g.upper)} {
		head = binary.LittleEndian.AppendUint32(head, uint32(word))
	}
	parts := [][]byte{
		head, encoding.Bytes(g.centre), encoding.Bytes(g.rows), encoding.Bytes(g.codes),
		encoding.Bytes(g.base), encoding.Bytes(g.upper), encoding.Bytes(g.sketches),
	}
	size := 0
	for _, p := range parts {
		size += padded(len(p))
	}
	dst = slices.Grow(dst, size)
	for _, p := range parts {
		dst = append(append(dst, p...), make([]byte, padded(len(p))-len(p))...)
	}
	return dst
}
