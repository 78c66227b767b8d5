package scan

import (
	"github.com/alluviumdb/alluvium/query/kernel"
)

// Rows buffers documents of one segment with their matching build rows. The zero value has no
// capacity.
type Rows struct {
	N     int
	docs  []uint32
	sides [][]uint32 // sides[j][i] is row i's build row in join j; nil for joins without output columns
}

// Init allocates capacity for ChunkRows rows. The argument sides is the number of leading joins
// whose build rows are stored.
func (r *Rows) Init(t *Task, sides int) {
	r.docs = t.Buf.Uint32s(ChunkRows)
	r.sides = make([][]uint32, sides)
	for i := range r.sides {
		if t.Leaf.Joins[i].HasColumns() {
			r.sides[i] = t.Buf.Uint32s(ChunkRows)
		}
	}
}

// InitPairs is like Init, but stores the build rows of the last join even if it has no output
// columns, because its residual predicate reads them.
func (r *Rows) InitPairs(t *Task, sides int) {
	r.Init(t, sides)
	if r.sides[sides-1] == nil {
		r.sides[sides-1] = t.Buf.Uint32s(ChunkRows)
	}
}

// Available returns the remaining capacity in rows.
func (r *Rows) Available() int { return len(r.docs) - r.N }

// Last returns the last document. r must not be empty.
func (r *Rows) Last() uint32 { return r.docs[r.N-1] }

// Side returns the writable build rows of a join.
func (r *Rows) Side(join int) []uint32 { return r.sides[join] }

// Add appends the rows pos of c with their build rows.
func (r *Rows) Add(c *Chunk, pos []uint32) {
	to := r.docs[r.N:][:len(pos)]
	if c.Docs != nil {
		kernel.SetTable(to, pos, c.Docs)
	} else {
		for i, p := range pos {
			to[i] = c.From + p
		}
	}
	for j := range min(len(c.sides), len(r.sides)) {
		if r.sides[j] != nil && c.sides[j] != nil && (c.r == nil || !c.r.hasJoinIndex(j)) {
			kernel.SetTable(r.sides[j][r.N:][:len(pos)], pos, c.BuildRows(j))
		}
	}
	r.N += len(pos)
}

// AddRow appends one document with its build rows.
func (r *Rows) AddRow(doc uint32, buildRows []uint32) {
	r.docs[r.N] = doc
	for j, p := range buildRows {
		if r.sides[j] != nil {
			r.sides[j][r.N] = p
		}
	}
	r.N++
}

// Chunk returns the buffered rows as a Chunk that shares their memory.
func (r *Rows) Chunk() Chunk { return Chunk{N: r.N, Docs: r.docs[:r.N], sides: r.sides} }
