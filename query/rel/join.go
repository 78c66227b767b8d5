package rel

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// joiner executes all non-lateral joins. It materializes the right (build) side and streams the
// left (probe) side. For each left batch, a matcher produces candidate pairs and the residual
// predicate filters them. Outer, semi and anti joins also track which rows matched.
type joiner struct {
	rt          *queryRuntime
	node        *plan.Join
	flipped     bool // right semi or right anti join
	left, right operator
	leftTypes   []schema.Type
	rightTypes  []schema.Type

	leftKeys  []*eval.Program
	rightKeys []*eval.Program
	residual  *eval.Program
	read      []int         // columns of the joined row that the residual predicate reads
	either    *disjunctKeys // key pushdown for an OR predicate, or nil

	side    *buildSide // materialized right input; nil until it has been read
	matcher matcher
	parts   *graceJoin // on-disk partitions of both inputs; nil unless the join has spilled
	level   int        // number of times that the inputs have been partitioned to disk

	// firstLeftBatch is a batch that was read before the build phase, so that both inputs run
	// concurrently, and still has to be probed.
	firstLeftBatch *column.Batch
	batch          *column.Batch // current left batch
	leftMatched    column.Bitmap // rows of the current left batch that have found a match
	// rightMatched marks the build rows that have found a match. RIGHT, FULL, right semi and right
	// anti joins use it to choose the build rows to emit after probing.
	rightMatched column.Bitmap
	ended        bool // the left input is exhausted
	tail         int  // next build row to check in rightMatched after probing

	pairsCompared int64   // row pairs compared so far by a join without equality keys; see maxPairs
	ahead         *buffer // left rows read ahead for key pushdown, or nil
	aheadScan     batchScan
	aheadAll      bool // true if the buffer ahead holds the entire left input

	lpos, rpos []uint32
	stepShift  int          // a step tests batchRows >> stepShift pairs; see resizeStep
	pair       column.Batch // candidate pairs on which the residual predicate is evaluated
	cond       column.Bitmap
	out        column.Batch
	cols       []*column.Vector // reusable vectors for out
	buffers    resource.Buffers
}

func (b *builder) join(n *plan.Join) (operator, error) {
	if n.Lateral {
		return b.lateral(n)
	}
	if n.NullAware && n.Residual != nil {
		return nil, sqlerr.Unsupported("a NOT IN join with a residual predicate")
	}
	if !n.BuildLeft {
		return b.joiner(n, false)
	}
	left := len(n.Left.Columns())
	semi := n.Kind == plan.JoinSemi || n.Kind == plan.JoinAnti
	j, err := b.joiner(n.Mirrored(), semi)
	if err != nil || semi {
		return j, err
	}
	return &columnSwap{operator: j, first: left}, nil
}

// columnSwap restores the column order of a join whose inputs were swapped.
type columnSwap struct {
	operator
	first int // number of trailing columns to move to the front
	out   column.Batch
}

func (s *columnSwap) Next() (*column.Batch, error) {
	b, err := s.operator.Next()
	if err != nil || b == nil {
		return nil, err
	}
	k := len(b.Cols) - s.first
	s.out.N, s.out.Cols = b.N, append(append(s.out.Cols[:0], b.Cols[k:]...), b.Cols[:k]...)
	return &s.out, nil
}

func (b *builder) joiner(n *plan.Join, flipped bool) (*joiner, error) {
	j := &joiner{rt: b.Runtime(), node: n, flipped: flipped, leftTypes: typesOf(n.Left.Columns()), rightTypes: typesOf(n.Right.Columns())}
	var err error
	if j.left, err = b.Build(n.Left); err != nil {
		return nil, err
	}
	if n.Lookup != plan.RightSide && isBlocking(n.Left) {
		j.right, err = b.prefetch(n.Right)
	} else {
		j.right, err = b.Build(n.Right)
	}
	if err != nil {
		return nil, err
	}
	if j.leftKeys, err = b.CompileAll(n.LeftKeys); err != nil {
		return nil, err
	}
	if j.rightKeys, err = b.CompileAll(n.RightKeys); err != nil {
		return nil, err
	}
	if j.residual, err = b.Compile(n.Residual); err != nil {
		return nil, err
	}
	j.read = columnsRead(n.Residual, len(j.leftTypes)+len(j.rightTypes))
	if j.either, err = b.disjunctKeys(n); err != nil {
		return nil, err
	}
	j.matcher, err = b.matcher(j)
	return j, err
}

// columnsRead returns which of the n input columns e reads, in ascending order.
func columnsRead(e plan.Expr, n int) []int {
	used := make([]bool, n)
	var look func(e plan.Expr)
	look = func(e plan.Expr) {
		switch e := e.(type) {
		case *plan.ColRef:
			used[e.Index] = true
		case *plan.Subquery: // a subquery may read any column
			for i := range used {
				used[i] = true
			}
		}
		plan.EachChild(e, look)
	}
	if e != nil {
		look(e)
	}
	var out []int
	for i, u := range used {
		if u {
			out = append(out, i)
		}
	}
	return out
}

func (j *joiner) Open() error {
	j.release()
	j.batch, j.firstLeftBatch, j.ended, j.tail, j.pairsCompared = nil, nil, false, 0, 0
	if err := j.left.Open(); err != nil {
		return err
	}
	return j.right.Open()
}

func (j *joiner) Close() {
	j.left.Close()
	j.right.Close()
	j.release()
}

func (j *joiner) release() {
	if j.side != nil {
		j.side.free()
	}
	j.parts.close()
	if j.ahead != nil {
		j.ahead.Free()
	}
	j.side, j.ahead, j.parts, j.aheadAll = nil, nil, nil, false
}

// semi reports whether this is a left semi or left anti join.
func (j *joiner) semi() bool {
	return !j.flipped && (j.node.Kind == plan.JoinSemi || j.node.Kind == plan.JoinAnti)
}

// keepsLeft reports whether unmatched left rows are preserved.
func (j *joiner) keepsLeft() bool {
	return j.node.Kind == plan.JoinLeft || j.node.Kind == plan.JoinFull
}
func (j *joiner) keepsRight() bool {
	return j.node.Kind == plan.JoinRight || j.node.Kind == plan.JoinFull
}
func (j *joiner) marksRight() bool { return j.flipped || j.keepsRight() }

// isEmpty reports whether an empty build side makes the result empty.
func (j *joiner) isEmpty() bool {
	return j.side.rows.N == 0 && !j.keepsLeft() && (j.flipped || j.node.Kind != plan.JoinAnti)
}

// outer reports whether the matcher itself emits unmatched left rows, paired with kernel.NoRow.
// That is possible only without a residual predicate.
func (j *joiner) outer() bool { return j.keepsLeft() && j.residual == nil }

func (j *joiner) Next() (*column.Batch, error) {
	b, err := j.nextRows()
	return b, nameOperator(err, "join")
}

func (j *joiner) nextRows() (*column.Batch, error) {
	if j.side == nil {
		if err := j.build(); err != nil {
			return nil, err
		}
	}
	if j.parts != nil {
		return j.parts.next()
	}
	if j.isEmpty() {
		return nil, nil
	}
	for {
		if err := j.rt.Check(); err != nil {
			return nil, err
		}
		if j.batch == nil {
			more, err := j.advance()
			if err != nil {
				return nil, err
			}
			if !more {
				return j.remainingRightRows(), nil
			}
		}
		out, err := j.step()
		if err != nil {
			return nil, err
		}
		if out != nil && out.N > 0 {
			return out, nil
		}
	}
}

// build reads the right side.
func (j *joiner) build() error {
	if _, ok := j.right.(*prefetcher); ok {
		// The right side is being prefetched in the background. Read the first left batch now, so
		// that both inputs run concurrently.
		b, err := j.left.Next()
		if err != nil {
			return err
		}
		j.firstLeftBatch, j.ended = b, b == nil
	} else if err := j.pushKeysRight(); err != nil {
		return err
	}
	side := newBuildSide(j)
	j.side = side
	if err := side.fill(j.right); err != nil || j.parts != nil {
		return err
	}
	j.pushKeysLeft()
	if j.marksRight() {
		j.rightMatched = column.NewBitmap(side.rows.N)
	}
	if err := side.index(); err != nil {
		return err
	}
	return j.matcher.index()
}

// nextLeft returns the next batch of the left (probe) input, starting with any rows that were read
// ahead.
func (j *joiner) nextLeft() (*column.Batch, error) {
	switch {
	case j.firstLeftBatch != nil:
		b := j.firstLeftBatch
		j.firstLeftBatch = nil
		return b, nil
	case j.ahead != nil:
		if b := j.aheadScan.Next(); b != nil || j.aheadAll {
			return b, nil
		}
	case j.ended:
		return nil, nil
	}
	return j.left.Next()
}

// advance reads the next left batch.
func (j *joiner) advance() (bool, error) {
	if j.ended {
		return false, nil
	}
	b, err := j.nextLeft()
	if err != nil {
		return false, err
	}
	if b == nil {
		j.ended = true
		return false, nil
	}
	j.batch = &column.Batch{N: b.N, Cols: b.Cols[:len(j.leftTypes)]}
	if w := column.Words(b.N); cap(j.leftMatched) < w {
		j.leftMatched = make(column.Bitmap, w)
	} else {
		j.leftMatched = j.leftMatched[:w]
		j.leftMatched.Reset()
	}
	return true, j.matcher.start(j.batch)
}

// step processes up to batchRows candidate pairs, or finishes the left batch if none remain.
func (j *joiner) step() (*column.Batch, error) {
	if j.semi() && j.residual == nil {
		j.matcher.match(j.leftMatched)
		return j.endBatch(), nil
	}
	if j.lpos == nil {
		j.lpos, j.rpos = make([]uint32, batchRows), make([]uint32, batchRows)
	}
	size := batchRows >> j.stepShift
	n := j.matcher.next(j.lpos[:size], j.rpos[:size])
	if n == 0 {
		return j.endBatch(), nil
	}
	if err := j.countPairs(n); err != nil {
		return nil, err
	}
	if err := j.rt.coverOutput(&j.buffers, n, j.leftTypes, j.rightTypes); err != nil {
		return nil, err
	}
	j.lpos, j.rpos = j.lpos[:n], j.rpos[:n]
	if j.residual != nil {
		if err := j.applyResidual(); err != nil {
			return nil, err
		}
	}
	if j.semi() || j.keepsLeft() && j.residual != nil {
		for _, l := range j.lpos {
			j.leftMatched.Set(int(l))
		}
	}
	if j.semi() {
		j.matcher.skip(j.leftMatched)
		j.resizeStep()
		return nil, nil
	}
	if j.marksRight() {
		for _, r := range j.rpos {
			if r != kernel.NoRow {
				j.rightMatched.Set(int(r))
			}
		}
	}
	if j.flipped {
		return nil, nil
	}
	return j.pairs(), nil
}

// resizeStep adapts the number of pairs that a semi or anti join tests at a time. A left row needs only one
// match, and its other candidates can be skipped only between steps.
func (j *joiner) resizeStep() {
	const minPairs, maxMatchesPerRow = 16, 8
	matches := len(j.lpos)
	if rows := len(slices.Compact(j.lpos)); matches <= maxMatchesPerRow*rows {
		j.stepShift = max(j.stepShift-1, 0)
	} else if batchRows>>j.stepShift > minPairs {
		j.stepShift++
	}
}

// applyResidual keeps the pairs for which the condition is true.
func (j *joiner) applyResidual() error {
	j.pair.N = len(j.lpos)
	if j.pair.Cols == nil {
		j.pair.Cols = j.newColumns()
	}
	for _, i := range j.read {
		if k := i - len(j.leftTypes); k >= 0 {
			kernel.Gather(j.side.rows.Cols[k], j.rpos, j.pair.Cols[i])
		} else {
			kernel.Gather(j.batch.Cols[i], j.lpos, j.pair.Cols[i])
		}
	}
	w := column.Words(j.pair.N)
	if cap(j.cond) < w {
		j.cond = make(column.Bitmap, w)
	}
	j.cond = j.cond[:w]
	if err := j.residual.Filter(j.rt.Ctx, &j.pair, nil, j.cond); err != nil {
		return err
	}
	n := 0
	for p := kernel.FirstSet(j.cond, 0); p >= 0; p = kernel.FirstSet(j.cond, p+1) {
		j.lpos[n], j.rpos[n] = j.lpos[p], j.rpos[p]
		n++
	}
	j.lpos, j.rpos = j.lpos[:n], j.rpos[:n]
	return nil
}

// pairs builds the output batch from the current pairs of matching rows.
func (j *joiner) pairs() *column.Batch {
	j.allocOutput()
	j.out.N = len(j.lpos)
	whole := everyRow(j.lpos, j.batch.N)
	for i, v := range j.batch.Cols {
		if whole {
			j.out.Cols[i] = v
			continue
		}
		kernel.Gather(v, j.lpos, j.cols[i])
		j.out.Cols[i] = j.cols[i]
	}
	nl := len(j.leftTypes)
	gather := kernel.Gather
	if j.outer() {
		gather = kernel.GatherOuter
	}
	for i := range j.rightTypes {
		gather(j.side.rows.Cols[i], j.rpos, j.cols[nl+i])
		j.out.Cols[nl+i] = j.cols[nl+i]
	}
	return &j.out
}

func (j *joiner) allocOutput() {
	if j.cols == nil {
		j.cols = j.newColumns()
		j.out.Cols = make([]*column.Vector, len(j.cols))
	}
}

// newColumns returns an empty vector for each column of a joined row.
func (j *joiner) newColumns() []*column.Vector {
	cols := make([]*column.Vector, len(j.leftTypes)+len(j.rightTypes))
	for i := range cols {
		cols[i] = &column.Vector{}
		cols[i].ChargeTo(j.rt.Ctx.Memory)
	}
	return cols
}

// everyRow reports whether pos is 0, 1, …, n-1.
func everyRow(pos []uint32, n int) bool {
	if len(pos) != n {
		return false
	}
	for i, p := range pos {
		if p != uint32(i) {
			return false
		}
	}
	return true
}

// endBatch finishes the current left batch. It returns the rows that can be emitted only now: the
// result of a semi or anti join, or the unmatched rows of a left outer join with a residual
// predicate.
func (j *joiner) endBatch() *column.Batch {
	b := j.batch
	j.batch = nil
	switch {
	case j.flipped:
		// A right semi or anti join emits its rows only after the whole left input has been probed.
	case j.node.Mark:
		marks := column.New(schema.Bool, b.N)
		marks.Resize(b.N)
		for i := range b.N {
			marks.Bools[i] = j.leftMatched.Get(i)
		}
		return &column.Batch{N: b.N, Cols: append(slices.Clip(b.Cols), marks)}
	case j.node.Kind == plan.JoinSemi:
		return j.leftRows(b, j.leftMatched.Positions(0, j.lpos[:0]))
	case j.node.Kind == plan.JoinAnti:
		return j.leftRows(b, unset(j.leftMatched, 0, b.N, j.lpos[:0]))
	case j.keepsLeft() && j.residual != nil:
		out := j.leftRows(b, unset(j.leftMatched, 0, b.N, j.lpos[:0]))
		out.Cols = append(out.Cols, nullColumns(j.rightTypes, out.N)...)
		return out
	}
	return nil
}

// leftRows returns the rows of the left batch b at the positions pos.
func (j *joiner) leftRows(b *column.Batch, pos []uint32) *column.Batch {
	if cap(pos) > cap(j.lpos) {
		j.lpos = pos
	}
	out := &column.Batch{N: len(pos)}
	if len(pos) == b.N {
		out.Cols = append(out.Cols, b.Cols...)
		return out
	}
	j.allocOutput()
	for i, v := range b.Cols {
		kernel.Gather(v, pos, j.cols[i])
		out.Cols = append(out.Cols, j.cols[i])
	}
	return out
}

// remainingRightRows returns the right rows that can be emitted only after probing has finished: the unmatched
// rows of a RIGHT or FULL join, or the result of a right semi or anti join.
func (j *joiner) remainingRightRows() *column.Batch {
	n := j.side.rows.N
	for j.marksRight() && j.tail < n {
		end := min(j.tail+batchRows, n)
		pos := j.rightRows(j.tail, end)
		j.tail = end
		if len(pos) == 0 {
			continue
		}
		j.allocOutput()
		out := &column.Batch{N: len(pos)}
		if !j.flipped {
			out.Cols = nullColumns(j.leftTypes, len(pos))
		}
		for i := range j.rightTypes {
			dst := j.cols[len(j.leftTypes)+i]
			kernel.Gather(j.side.rows.Cols[i], pos, dst)
			out.Cols = append(out.Cols, dst)
		}
		return out
	}
	return nil
}

// rightRows returns the build rows in [from, to) to emit after probing: the matched rows for a
// right semi join, and otherwise the unmatched rows.
func (j *joiner) rightRows(from, to int) []uint32 {
	if !j.flipped || j.node.Kind == plan.JoinAnti {
		return unset(j.rightMatched, from, to, nil)
	}
	var out []uint32
	for i := kernel.FirstSet(j.rightMatched, from); i >= 0 && i < to; i = kernel.FirstSet(j.rightMatched, i+1) {
		out = append(out, uint32(i))
	}
	return out
}

// unset appends the positions in from..to whose bit is not set.
func unset(b column.Bitmap, from, to int, dst []uint32) []uint32 {
	for i := from; i < to; i++ {
		if !b.Get(i) {
			dst = append(dst, uint32(i))
		}
	}
	return dst
}
