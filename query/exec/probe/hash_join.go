package probe

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Run is one worker's join pipeline. Each stage buffers a full chunk of output, so that a selective
// join does not pass tiny chunks downstream. It is not safe for concurrent use.
type Run struct {
	joins      *Joins
	r          *scan.Reader
	stages     []stage
	emit       func(*scan.Chunk) error
	checkpoint func() error
}

// stage is one worker's state for one join of the pipeline.
type stage struct {
	*step
	index    int
	resolved bool     // a runtime filter or JoinIndex replaces the probe
	byID     []uint32 // first matching build row by dictionary ID, or nil
	first    []uint32 // first matching build row of each probe row
	keys     []*column.Vector
	// pos and with hold the output probe rows and their build rows.
	pos, with []uint32
	out       scan.Rows
	chunk     scan.Chunk // input of the next stage
	pairs     pairs
}

// NewRun returns the pipeline for a worker that reads through r. emit receives the joined rows and
// may use r. checkpoint yields the CPU and reports cancellation while a residual predicate rejects
// many pairs.
func (j *Joins) NewRun(r *scan.Reader, emit func(*scan.Chunk) error, checkpoint func() error) *Run {
	run := &Run{joins: j, r: r, emit: emit, checkpoint: checkpoint, stages: make([]stage, len(j.steps)+1)}
	for i := range run.stages {
		st := &run.stages[i]
		st.index, st.pos = i, r.Buf.Uint32s(scan.ChunkRows)
		if i == len(j.steps) { // the extra last stage applies the post-join filter
			st.out.Init(j.task, i)
			break
		}
		st.step = &j.steps[i]
		st.first, st.with, st.keys = r.Buf.Uint32s(scan.ChunkRows), r.Buf.Uint32s(scan.ChunkRows), make([]*column.Vector, len(st.step.keys))
		st.out.Init(j.task, i+1)
	}
	return run
}

// Open switches to s, which the reader must already have open.
func (run *Run) Open(s *Segment) { run.openStages(s) }

// Push joins the rows of a chunk, in the segment that the reader has open.
func (run *Run) Push(c *scan.Chunk) error { return run.push(0, c) }

// Flush forwards all buffered rows. It must be called before the reader switches segments.
func (run *Run) Flush() error {
	for i := range run.stages {
		if err := run.forward(&run.stages[i]); err != nil {
			return err
		}
	}
	return nil
}

func (run *Run) push(i int, c *scan.Chunk) error {
	for i < len(run.joins.steps) && run.stages[i].resolved {
		i++
	}
	if i == len(run.joins.steps) {
		return run.postFilter(c)
	}
	st := &run.stages[i]
	// Column readers require ascending document IDs, so flush the buffer if this chunk starts
	// before the last buffered document.
	if st.out.N > 0 && st.out.Last() > c.Doc(0) {
		if err := run.forward(st); err != nil {
			return err
		}
	}
	run.r.Next(c)
	if err := run.probe(st, c); err != nil {
		return err
	}
	switch {
	case st.residual >= 0:
		return run.joinResidual(st, c)
	case st.HasColumns() && !st.Table.Unique():
		return run.joinMany(st, c)
	case st.HasColumns():
		return run.joinUnique(st, c)
	}
	return run.output(st, c, st.selected(c.N), nil)
}

// selected returns the output rows of a semi or anti join without a residual predicate.
func (st *stage) selected(n int) []uint32 {
	pos := st.pos[:0]
	if st.Kind == plan.JoinSemi {
		for i, r := range st.first[:n] {
			if r != join.None {
				pos = append(pos, uint32(i))
			}
		}
		return pos
	}
	if st.NullAware && st.none > 0 {
		return st.notIn(n)
	}
	for i, r := range st.first[:n] {
		if r == join.None {
			pos = append(pos, uint32(i))
		}
	}
	return pos
}

// notIn implements the null-aware anti join for a non-empty build side.
func (st *stage) notIn(n int) []uint32 {
	pos := st.pos[:0]
	if st.Table.HasNull() {
		return pos
	}
	for i, r := range st.first[:n] {
		if r == join.None && !st.keys[0].IsNull(i) {
			pos = append(pos, uint32(i))
		}
	}
	return pos
}

// output buffers the probe rows pos and, if the join has output columns, their build rows.
func (run *Run) output(st *stage, c *scan.Chunk, pos, buildRows []uint32) error {
	for len(pos) > 0 {
		if st.out.Available() == 0 {
			if err := run.forward(st); err != nil {
				return err
			}
		}
		n := min(len(pos), st.out.Available())
		st.out.Add(c, pos[:n])
		pos = pos[n:]
		if buildRows != nil {
			copy(st.out.Side(st.index)[st.out.N-n:], buildRows[:n])
			buildRows = buildRows[n:]
		}
	}
	return nil
}

// joinUnique joins with a build side whose keys are unique.
func (run *Run) joinUnique(st *stage, c *scan.Chunk) error {
	pos, with := st.pos[:0], st.with[:0]
	for i, r := range st.first[:c.N] {
		if r == join.None {
			if st.Kind != plan.JoinLeft {
				continue
			}
			r = st.none
		}
		pos, with = append(pos, uint32(i)), append(with, r)
	}
	return run.output(st, c, pos, with)
}

// joinMany joins with a build side that has duplicate keys.
func (run *Run) joinMany(st *stage, c *scan.Chunk) error {
	pos, with := st.pos[:0], st.with[:0]
	for i, r := range st.first[:c.N] {
		if r == join.None {
			if st.Kind != plan.JoinLeft {
				continue
			}
			r = st.none
		}
		for r != join.None {
			if len(pos) == scan.ChunkRows {
				if err := run.output(st, c, pos, with); err != nil {
					return err
				}
				pos, with = pos[:0], with[:0]
			}
			pos, with = append(pos, uint32(i)), append(with, r)
			if r == st.none {
				break
			}
			r = st.Table.Next(r)
		}
	}
	return run.output(st, c, pos, with)
}

// forward passes a stage's buffered rows downstream.
func (run *Run) forward(st *stage) error {
	if st.out.N == 0 {
		return nil
	}
	st.chunk = st.out.Chunk()
	st.out.N = 0
	if st.index == len(run.joins.steps) {
		return run.emit(&st.chunk)
	}
	if !st.repeats {
		st.chunk.Compact()
	}
	return run.push(st.index+1, &st.chunk)
}

// postFilter applies Leaf.After to the joined rows.
func (run *Run) postFilter(c *scan.Chunk) error {
	if run.joins.after < 0 {
		return run.emit(c)
	}
	st := &run.stages[len(run.joins.steps)]
	if st.out.N > 0 && st.out.Last() > c.Doc(0) {
		if err := run.forward(st); err != nil {
			return err
		}
	}
	run.r.Next(c)
	v, err := run.r.Vector(run.joins.after, c)
	if err != nil {
		return err
	}
	return run.output(st, c, trueRows(v, c.N, st.pos[:0]), nil)
}

// trueRows appends the rows for which a condition is true.
func trueRows(v *column.Vector, n int, dst []uint32) []uint32 {
	for i := range n {
		at := i
		if v.Const {
			at = 0
		}
		if v.Bools[at] && !v.Nulls.Get(at) {
			dst = append(dst, uint32(i))
		}
	}
	return dst
}
