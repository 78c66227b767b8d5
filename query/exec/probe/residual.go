package probe

import (
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/plan"
)

// pairs buffers key matches, in probe row order, for vectorized evaluation of the residual
// predicate.
type pairs struct {
	n         int
	pos, with []uint32 // probe row and build row of each pair
	rows      scan.Rows
	chunk     scan.Chunk
	good      []uint32 // the pairs for which the condition is true
	// next is the first probe row that may have unevaluated pairs; hit is true if it already has a
	// match.
	next uint32
	hit  bool
	// Semi and anti joins use searches and matched, which is indexed by probe row, instead.
	searches []search
	matched  []bool

	evaluated    int // running total of pairs on which the residual predicate was evaluated
	probed       int // running total of probe rows
	usesBand     bool
	lower, upper []int64 // probe-side operands of the inequalities, by probe row
}

// joinResidual joins a chunk under a residual predicate.
func (run *Run) joinResidual(st *stage, c *scan.Chunk) error {
	x := &st.pairs
	if x.pos == nil {
		x.rows.InitPairs(run.joins.task, st.index+1)
		x.pos, x.with, x.good = run.r.Buf.Uint32s(scan.ChunkRows), run.r.Buf.Uint32s(scan.ChunkRows), run.r.Buf.Uint32s(scan.ChunkRows)
	}
	x.probed += c.N
	if !st.HasColumns() {
		return run.joinSemi(st, c)
	}
	x.next, x.hit = 0, false
	tryBand := st.band != nil
	for i, r := range st.first[:c.N] {
		if tryBand && st.bandPays() {
			if index := run.prepareBand(st, c); index != nil {
				return run.joinBand(st, c, index, i)
			}
			tryBand = false
		}
		for ; r != join.None; r = st.Table.Next(r) {
			if x.n == scan.ChunkRows {
				if err := run.evalResidual(st, c); err != nil {
					return err
				}
			}
			x.pos[x.n], x.with[x.n] = uint32(i), r
			x.n++
		}
	}
	return run.finishChunk(st, c)
}

// finishChunk outputs the remaining rows of c.
func (run *Run) finishChunk(st *stage, c *scan.Chunk) error {
	if err := run.evalResidual(st, c); err != nil {
		return err
	}
	return run.emitUnmatched(st, c, uint32(c.N))
}

// checkpointPairs is the number of evaluated pairs between two calls of Run.checkpoint.
const checkpointPairs = 1 << 16

// testPairs empties the buffer of pairs, and returns the indexes of those that satisfy the residual predicate.
func (run *Run) testPairs(st *stage, c *scan.Chunk) ([]uint32, error) {
	x := &st.pairs
	n := x.n
	if n == 0 {
		return nil, nil
	}
	if x.evaluated += n; x.evaluated%checkpointPairs < n {
		if err := run.checkpoint(); err != nil {
			return nil, err
		}
	}
	x.n, x.rows.N = 0, 0
	x.rows.Add(c, x.pos[:n])
	copy(x.rows.Side(st.index), x.with[:n])
	x.chunk = x.rows.Chunk()
	run.r.Next(&x.chunk)
	v, err := run.r.Vector(st.residual, &x.chunk)
	if err != nil {
		return nil, err
	}
	return trueRows(v, n, x.good[:0]), nil
}

// evalResidual evaluates the buffered pairs of an inner or left join and outputs the matches.
func (run *Run) evalResidual(st *stage, c *scan.Chunk) error {
	x := &st.pairs
	n := x.n
	good, err := run.testPairs(st, c)
	if err != nil || n == 0 {
		return err
	}
	for _, k := range good {
		if err := run.emitUnmatched(st, c, x.pos[k]); err != nil {
			return err
		}
		if err := run.output(st, c, x.pos[k:k+1], x.with[k:k+1]); err != nil {
			return err
		}
		x.hit = true
	}
	// Stop before the last probe row, because the next batch of pairs may still contain a match for
	// it.
	return run.emitUnmatched(st, c, x.pos[n-1])
}

// emitUnmatched finishes the probe rows below the given index. For a left join, it outputs
// the rows that had no match.
func (run *Run) emitUnmatched(st *stage, c *scan.Chunk, until uint32) error {
	x := &st.pairs
	for ; x.next < until; x.next, x.hit = x.next+1, false {
		if x.hit || st.Kind != plan.JoinLeft {
			continue
		}
		st.pos[0], st.with[0] = x.next, st.none
		if err := run.output(st, c, st.pos[:1], st.with[:1]); err != nil {
			return err
		}
	}
	return nil
}
