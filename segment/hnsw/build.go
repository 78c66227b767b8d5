package hnsw

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment/encoding"
)

const maxHeight = 24

// The index allocates space for a quantized vector even if a document has no vector. To limit that
// waste, the index may allocate at most freeElements + maxExpansion*n vector elements, where n is
// the number of elements in the input.
const freeElements, maxExpansion = 32 << 20, 8

// freeGraphBytes is how much larger than the input's elements the graph may be.
const freeGraphBytes = 64 << 20

// nodeBytes is what a document takes apart from its links and its elements.
const nodeBytes = 64

// BuildBytes estimates the peak memory of building and encoding the index of docs documents. Their vectors have
// that many elements in total, and at most longest each.
func BuildBytes(c schema.VectorIndexConfig, docs, elements, longest int64) int64 {
	dimensions, links := cmp.Or(int64(c.Dimensions), longest), int64(cmp.Or(c.Links, schema.DefaultVectorLinks))
	codes := min(docs*dimensions, freeElements+maxExpansion*elements)
	graph := min(docs*(8*links+nodeBytes), freeGraphBytes+4*elements)
	return 2 * (2*codes + graph) // Append copies everything
}

// ErrSparse is returned if the vectors are so few or so short that the index would be many times larger
// than the column. Scanning such a column is cheap.
var ErrSparse = errors.New("cannot build a vector index because it would be much larger than its vectors")

// Builder builds a Graph incrementally. The same sequence of Add calls produces the same graph, and
// the graph can be searched between calls.
type Builder struct {
	Graph
	breadth       int
	inputElements int // total length of the vectors added so far; see maxExpansion
	// last maps the hash of a quantized vector to the latest document with that hash, to detect
	// duplicates.
	last map[uint64]uint32
	w    walker

	near, candidates []hit
	chosen, kept     []uint32
}

// NewBuilder returns an empty builder. The parameter like is a sample of the vectors to index. The
// sample determines the quantization center and, unless c specifies it, the number of dimensions.
func NewBuilder(c schema.VectorIndexConfig, like *column.Vector) *Builder {
	return &Builder{
		Graph:   Graph{space: newSpace(c, like), links: cmp.Or(c.Links, schema.DefaultVectorLinks), entry: none},
		breadth: cmp.Or(c.Breadth, schema.DefaultVectorBreadth),
		last:    map[uint64]uint32{},
		w:       walker{linking: true},
	}
}

// Bytes estimates the builder's memory usage.
func (b *Builder) Bytes() int64 {
	const mapEntry = 24
	return int64(4*(cap(b.rows)+cap(b.base)+cap(b.upper)+cap(b.unindexed)) + 2*cap(b.codes) + 8*cap(b.sketches) + mapEntry*len(b.last))
}

// Add indexes the rows of v as the next documents. After ErrSparse the builder is unchanged. After
// cancellation of ctx it is unusable.
func (b *Builder) Add(ctx context.Context, v *column.Vector) error {
	if (int(b.Docs())+v.N)*len(b.centre) > freeElements+maxExpansion*(b.inputElements+v.Elems.N) {
		return ErrSparse
	}
	if (int(b.Docs())+v.N)*(8*b.links+nodeBytes) > freeGraphBytes+4*(b.inputElements+v.Elems.N) {
		return ErrSparse
	}
	b.inputElements += v.Elems.N
	b.rows = slices.Grow(b.rows, v.N*rowWords)
	b.codes = slices.Grow(b.codes, v.N*b.stride())
	b.base = slices.Grow(b.base, v.N*2*b.links)
	b.sketches = slices.Grow(b.sketches, v.N*b.sketchWords())
	first := b.Docs()
	var high, low []uint32
	for i := range v.N {
		switch doc := b.Docs(); {
		case !b.addDocument(vectorAt(v, i), v.IsNull(i)):
		case b.height(doc) > 0:
			high = append(high, doc)
		default:
			low = append(low, doc)
		}
	}
	b.addSketches(first)
	b.w.start(&b.Graph)
	// Insert upper-layer nodes first, in pseudorandom order. They sample the whole space, so
	// long-range links form before the regions fill up.
	slices.SortFunc(high, func(x, y uint32) int {
		return cmp.Or(cmp.Compare(b.height(y), b.height(x)), cmp.Compare(mix(x), mix(y)))
	})
	insert := func(doc uint32) { b.insert(ctx, doc) }
	if err := each(ctx, high, insert); err != nil {
		return err
	}
	if err := b.sortByRegion(ctx, low); err != nil {
		return err
	}
	return each(ctx, low, insert)
}

func each(ctx context.Context, docs []uint32, f func(uint32)) error {
	for _, doc := range docs {
		if ctx.Err() != nil {
			break
		}
		f(doc)
	}
	return ctx.Err()
}

// sortByRegion sorts documents by their nearest layer 2 node, so that consecutive insertions have good
// cache locality.
func (b *Builder) sortByRegion(ctx context.Context, docs []uint32) error {
	const layer = 2
	if b.entry == none || b.height(b.entry) < layer || len(docs) < 1<<14 {
		return nil
	}
	keys := make([]uint64, 0, len(docs))
	err := each(ctx, docs, func(doc uint32) {
		b.w.q = b.code(doc)
		b.w.descend(layer - 1)
		keys = append(keys, uint64(slices.Min(b.w.found).doc())<<32|uint64(doc))
	})
	slices.Sort(keys)
	for i, k := range keys {
		docs[i] = uint32(k)
	}
	return err
}

// addDocument quantizes the next document and allocates its neighbor lists. It returns false for
// NULL, unindexable and duplicate vectors.
func (b *Builder) addDocument(x []float32, null bool) bool {
	doc, at := b.Docs(), len(b.codes)
	b.codes = append(b.codes, make([]int16, b.stride())...)
	b.base = appendNone(b.base, 2*b.links)
	b.rows = append(b.rows, 0, markNull, none, none)
	row := b.row(doc)
	c, ok := b.encode(x, b.codes[at:])
	if !ok {
		if !null {
			row[rowSquare], b.unindexed = markUnindexable, append(b.unindexed, doc)
		}
		return false
	}
	row[rowScale], row[rowSquare] = math.Float32bits(c.scale), c.square
	hash := xxhash.Sum64(encoding.Bytes(c.values)) + mix(row[rowScale])
	twin, known := b.last[hash]
	b.last[hash] = doc
	if known && b.code(twin).scale == c.scale && slices.Equal(b.code(twin).values, c.values) {
		b.row(twin)[rowDuplicate] = doc
		return false
	}
	if h := b.drawHeight(doc); h > 0 {
		row[rowUpper] = uint32(len(b.upper))
		b.upper = appendNone(append(b.upper, uint32(h)), h*b.links)
	}
	return true
}

func appendNone(dst []uint32, n int) []uint32 {
	for range n {
		dst = append(dst, none)
	}
	return dst
}

// drawHeight returns a geometrically distributed top layer, seeded by the document number.
func (b *Builder) drawHeight(doc uint32) (h int) {
	links := uint64(b.links)
	for x := mix(doc); x%links == 0 && h < maxHeight; x /= links {
		h++
	}
	return h
}

// mix is the finalizer of SplitMix64.
func mix(n uint32) uint64 {
	x := uint64(n) + 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// insert links a node with its neighbours in each of its layers. It stops early if ctx ends: among equidistant vectors,
// each link compares all pairs of a node's neighbors, so one insertion with hundreds of links can take minutes.
func (b *Builder) insert(ctx context.Context, doc uint32) {
	if b.entry == none {
		b.entry = doc
		return
	}
	w, height, top := &b.w, b.height(doc), b.height(b.entry)
	w.q = b.code(doc)
	w.descend(height)
	for layer := min(height, top); layer >= 0; layer-- {
		w.search(layer, b.breadth, nil, math.MaxInt)
		b.near = append(b.near[:0], w.found...)
		b.chosen = b.choose(b.near, b.links, b.chosen[:0])
		copy(b.list(doc, layer), b.chosen)
		for _, other := range b.chosen {
			if ctx.Err() != nil {
				return
			}
			b.link(other, doc, layer)
		}
	}
	if height > top {
		b.entry = doc
	}
}

// link adds an edge. If the neighbor list is full, it reselects the neighbors.
func (b *Builder) link(from, to uint32, layer int) {
	list := b.list(from, layer)
	if free := slices.Index(list, none); free >= 0 {
		list[free] = to
		return
	}
	c := b.code(from)
	b.kept = append(append(b.kept[:0], list...), to)
	b.w.prefetch(b.kept)
	b.candidates = append(b.candidates[:0], b.w.measure(&c, b.kept)...)
	b.kept = b.choose(b.candidates, len(list), b.kept[:0])
	appendNone(list[:copy(list, b.kept)], len(list)-len(b.kept))
}

// choose appends up to n neighbors to dst, using the HNSW selection heuristic: take candidates
// nearest first, but skip any that is closer to a chosen neighbor than to the node. This keeps
// edges diverse and clusters connected.
func (b *Builder) choose(candidates []hit, n int, dst []uint32) []uint32 {
	slices.Sort(candidates)
	for _, c := range candidates {
		if len(dst) == n {
			break
		}
		if !b.shadowed(c, dst) {
			dst = append(dst, c.doc())
		}
	}
	return dst
}

func (b *Builder) shadowed(candidate hit, chosen []uint32) bool {
	const step = 4 // small batches, because most candidates are rejected early
	c := b.code(candidate.doc())
	for i := 0; i < len(chosen); i += step {
		for _, h := range b.w.measure(&c, chosen[i:min(i+step, len(chosen))]) {
			if h.rank() < candidate.rank() {
				return true
			}
		}
	}
	return false
}
