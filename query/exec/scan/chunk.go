package scan

import (
	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/pool"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// ChunkRows is the number of rows that operators process at a time. It is large enough to amortize
// call overhead, and small enough for a few columns to stay in the fastest CPU caches.
const ChunkRows = 4096

// Chunk is a set of at most ChunkRows rows of one segment: the documents [From, From+N) if Docs is
// nil, and the ascending Docs otherwise. A document repeats if it has several join matches.
type Chunk struct {
	From uint32
	N    int
	Docs []uint32
	// sides[j][at+i] is the build row of row i in join j. For an unmatched row it is the build
	// side's row count.
	sides [][]uint32
	at    int
	// gen is a generation number that invalidates the readers' cached vectors.
	gen uint64
	r   *Reader // set by Reader.Next; looks up build rows through a JoinIndex
}

// First returns the first n rows and leaves the others in c.
func (c *Chunk) First(n int) Chunk {
	n = min(n, c.N)
	out := Chunk{From: c.From, N: n, sides: c.sides, at: c.at}
	if c.Docs != nil {
		out.Docs, c.Docs = c.Docs[:n], c.Docs[n:]
	}
	c.at += n
	c.From += uint32(n)
	c.N -= n
	return out
}

// BuildRows returns each row's matching build row in the given join. The result is valid until the
// next chunk.
func (c *Chunk) BuildRows(join int) []uint32 {
	if c.r != nil && c.r.hasJoinIndex(join) {
		return c.r.lookupBuildRows(join, c)
	}
	return c.sides[join][c.at:][:c.N]
}

// AppendBuildRows appends the build rows of row i, one per join.
func (c *Chunk) AppendBuildRows(dst []uint32, i int) []uint32 {
	for _, s := range c.sides {
		if s == nil {
			// Append a placeholder. The chunk stores no build rows for a join that has no output
			// columns, or whose build rows are looked up through a JoinIndex.
			dst = append(dst, 0)
			continue
		}
		dst = append(dst, s[c.at+i])
	}
	return dst
}

// Doc returns the document of row i.
func (c *Chunk) Doc(i int) uint32 {
	if c.Docs != nil {
		return c.Docs[i]
	}
	return c.From + uint32(i)
}

// nullsOf extracts the chunk's bits from the segment's NULL bitmap into dst. It returns nil if no
// row of the chunk is NULL.
func (c *Chunk) nullsOf(dense, dst column.Bitmap) column.Bitmap {
	if dense == nil {
		return nil
	}
	dst = dst[:column.Words(c.N)]
	if c.Docs == nil {
		kernel.CopyBits(dst, dense, int(c.From), c.N)
	} else {
		clear(dst)
		for i, d := range c.Docs {
			dst[i>>6] |= dense[d>>6] >> (d & 63) & 1 << (uint(i) & 63)
		}
	}
	if !dst.Any() {
		return nil
	}
	return dst
}

// DenseBits returns a roaring bitmap as a dense one over docs documents.
// Members beyond docs are dropped.
func DenseBits(buf *pool.Buffers, b *roaring.Bitmap, docs uint32) column.Bitmap {
	size := column.Words(int(docs))
	if b.IsEmpty() {
		return buf.Bitmap(int(docs))
	}
	// WriteDenseTo needs 8 KiB however few documents there are, and a scan keeps a bitmap for every column and segment.
	const fewDocs = 1 << 13
	if docs <= fewDocs {
		out := buf.Bitmap(int(docs))
		for it := b.Iterator(); it.HasNext() && it.PeekNext() < docs; {
			out.Set(int(it.Next()))
		}
		return out
	}
	need := (int(b.Maximum())>>16 + 1) << 10
	out := buf.Bitmap(max(size, need) * 64)
	b.WriteDenseTo(out)
	kernel.Trim(out, int(docs))
	return out[:size]
}

// Compact turns a list of consecutive documents into a range, which columns
// read faster.
func (c *Chunk) Compact() {
	if n := len(c.Docs); n > 0 && c.Docs[n-1]-c.Docs[0] == uint32(n-1) {
		c.From, c.Docs = c.Docs[0], nil
	}
}
