package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// joiner joins two inputs: it keeps the right side in memory and streams the left one
// past it. For each left batch its partners give pairs of positions in chunks; the
// residual condition is applied to these, and which rows of either side found a partner
// is noted where the kind of the join asks for it.
type joiner struct {
	q           *query
	node        *plan.Join
	flipped     bool // a semi or anti join that chooses among the rows of its right side
	left, right operator
	leftTypes   []schema.Type
	rightTypes  []schema.Type

	leftKeys  []*eval.Program
	rightKeys []*eval.Program
	residual  *eval.Program
	read      []int       // columns of a pair that residual reads
	either    *eitherKeys // nil for none

	side     *buildSide // nil until the right side is read
	partners partners
	parts    *joinParts // instead, if the right side does not fit in memory
	level    int        // of parts

	begun        *column.Batch // the first left batch, if it was read before the right side
	batch        *column.Batch // current left batch
	leftMatched  column.Bitmap // of batch; with a residual
	rightMatched column.Bitmap // for RIGHT and FULL
	ended        bool          // the left side is read
	tail         int           // next right row to look at for RIGHT and FULL

	looked    int64   // pairs without keys
	ahead     *buffer // left rows that were read first; nil: none
	aheadScan scan
	aheadAll  bool // there are no others

	lpos, rpos []uint32
	pair       column.Batch // what residual reads
	cond       column.Bitmap
	out        column.Batch
	cols       []*column.Vector // memory of out
}

// partners finds the rows of the right side that rows of the left one may join with.
type partners interface {
	// index prepares for the rows of the right side, which are there.
	index() error
	// start takes a left batch.
	start(b *column.Batch) error
	// match marks the left rows that have a partner: all that a semi join without further
	// conditions asks for.
	match(matched column.Bitmap)
	// next fills left and right with further pairs of rows and returns their number, 0 at
	// the end of the batch. Pairs are in the order of the left rows.
	next(left, right []uint32) int
	// skip passes over what is left of the pairs of a left row, if next is there.
	skip(matched column.Bitmap)
}

func (b *builder) join(n *plan.Join) (operator, error) {
	if n.Lateral {
		return b.lateral(n)
	}
	if n.NullAware && (len(n.LeftKeys) != 1 || n.Residual != nil) {
		n = n.PairwiseNotIn()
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
	return &moved{operator: j, first: left}, nil
}

// moved puts the last columns of its input first.
type moved struct {
	operator
	first int // their number
	out   column.Batch
}

func (m *moved) next() (*column.Batch, error) {
	b, err := m.operator.next()
	if err != nil || b == nil {
		return nil, err
	}
	k := len(b.Cols) - m.first
	m.out.N, m.out.Cols = b.N, append(append(m.out.Cols[:0], b.Cols[k:]...), b.Cols[:k]...)
	return &m.out, nil
}

func (b *builder) joiner(n *plan.Join, flipped bool) (*joiner, error) {
	j := &joiner{q: b.q, node: n, flipped: flipped, leftTypes: typesOf(n.Left.Columns()), rightTypes: typesOf(n.Right.Columns())}
	var err error
	if j.left, err = b.build(n.Left); err != nil {
		return nil, err
	}
	if n.Lookup != plan.RightSide && slow(n.Left) {
		j.right, err = b.aside(n.Right)
	} else {
		j.right, err = b.build(n.Right)
	}
	if err != nil {
		return nil, err
	}
	if j.leftKeys, err = b.compileAll(n.LeftKeys); err != nil {
		return nil, err
	}
	if j.rightKeys, err = b.compileAll(n.RightKeys); err != nil {
		return nil, err
	}
	if j.residual, err = b.compile(n.Residual); err != nil {
		return nil, err
	}
	j.read = columnsRead(n.Residual, len(j.leftTypes)+len(j.rightTypes))
	if j.either, err = b.eitherKeys(n); err != nil {
		return nil, err
	}
	j.partners, err = b.partners(j)
	return j, err
}

// columnsRead lists the columns of n that an expression reads.
func columnsRead(e plan.Expr, n int) []int {
	used := make([]bool, n)
	var look func(e plan.Expr)
	look = func(e plan.Expr) {
		switch e := e.(type) {
		case *plan.ColRef:
			used[e.Index] = true
		case *plan.Subquery: // it may refer to any column of the row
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

func (j *joiner) open() error {
	j.release()
	j.batch, j.begun, j.ended, j.tail, j.looked = nil, nil, false, 0, 0
	if err := j.left.open(); err != nil {
		return err
	}
	return j.right.open()
}

func (j *joiner) close() {
	j.left.close()
	j.right.close()
	j.release()
}

func (j *joiner) release() {
	if j.side != nil {
		j.side.free()
	}
	j.parts.close()
	if j.ahead != nil {
		j.ahead.free()
	}
	j.side, j.ahead, j.parts, j.aheadAll = nil, nil, nil, false
}

// semi reports whether the join only chooses left rows.
func (j *joiner) semi() bool {
	return !j.flipped && (j.node.Kind == plan.JoinSemi || j.node.Kind == plan.JoinAnti)
}

// keepsLeft and keepsRight report whether rows without a partner stay. marksRight reports
// whether it matters which right rows have one.
func (j *joiner) keepsLeft() bool {
	return j.node.Kind == plan.JoinLeft || j.node.Kind == plan.JoinFull
}
func (j *joiner) keepsRight() bool {
	return j.node.Kind == plan.JoinRight || j.node.Kind == plan.JoinFull
}
func (j *joiner) marksRight() bool { return j.flipped || j.keepsRight() }

// fruitless reports whether no left row can give anything, since there is no right one.
func (j *joiner) fruitless() bool {
	return j.side.rows.N == 0 && !j.keepsLeft() && (j.flipped || j.node.Kind != plan.JoinAnti)
}

// outer reports whether partners give left rows without a partner beside join's None:
// those of a join without further conditions are known at once.
func (j *joiner) outer() bool { return j.keepsLeft() && j.residual == nil }

func (j *joiner) next() (*column.Batch, error) {
	b, err := j.nextRows()
	return b, inOperator(err, "join")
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
	if j.fruitless() {
		return nil, nil
	}
	for {
		if err := j.q.check(); err != nil {
			return nil, err
		}
		if j.batch == nil {
			more, err := j.advance()
			if err != nil {
				return nil, err
			}
			if !more {
				return j.rest(), nil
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
	if _, ok := j.right.(*aside); ok {
		// It is on its way: the left side may begin as well.
		b, err := j.left.next()
		if err != nil {
			return err
		}
		j.begun, j.ended = b, b == nil
	} else if err := j.limitRight(); err != nil {
		return err
	}
	side := newBuildSide(j)
	j.side = side
	if err := side.fill(j.right); err != nil || j.parts != nil {
		return err
	}
	j.limitLeft()
	if j.marksRight() {
		j.rightMatched = column.NewBitmap(side.rows.N)
	}
	if err := side.index(); err != nil {
		return err
	}
	return j.partners.index()
}

// nextLeft reads the left side.
func (j *joiner) nextLeft() (*column.Batch, error) {
	switch {
	case j.begun != nil:
		b := j.begun
		j.begun = nil
		return b, nil
	case j.ahead != nil:
		if b := j.aheadScan.next(); b != nil || j.aheadAll {
			return b, nil
		}
	case j.ended:
		return nil, nil
	}
	return j.left.next()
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
	return true, j.partners.start(j.batch)
}

// step joins up to batchRows candidates; at the end of the left batch it gives what the
// kind of join wants of rows by whether they matched.
func (j *joiner) step() (*column.Batch, error) {
	if j.semi() && j.residual == nil {
		j.partners.match(j.leftMatched)
		return j.endBatch(), nil
	}
	if j.lpos == nil {
		j.lpos, j.rpos = make([]uint32, batchRows), make([]uint32, batchRows)
	}
	n := j.partners.next(j.lpos[:batchRows], j.rpos[:batchRows])
	if n == 0 {
		return j.endBatch(), nil
	}
	if err := j.look(n); err != nil {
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
		j.partners.skip(j.leftMatched)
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

// applyResidual keeps the pairs for which the condition is true.
func (j *joiner) applyResidual() error {
	j.pair.N = len(j.lpos)
	for len(j.pair.Cols) < len(j.leftTypes)+len(j.rightTypes) {
		j.pair.Cols = append(j.pair.Cols, &column.Vector{})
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
	if err := j.residual.Filter(j.q.ctx, &j.pair, nil, j.cond); err != nil {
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

// pairs returns the joined rows.
func (j *joiner) pairs() *column.Batch {
	j.room()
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

// room makes the vectors of the output.
func (j *joiner) room() {
	n := len(j.leftTypes) + len(j.rightTypes)
	for len(j.cols) < n {
		j.cols = append(j.cols, &column.Vector{})
	}
	if len(j.out.Cols) != n {
		j.out.Cols = make([]*column.Vector, n)
	}
}

// everyRow reports whether positions are those of all n rows in order.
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

// endBatch finishes a left batch.
func (j *joiner) endBatch() *column.Batch {
	b := j.batch
	j.batch = nil
	switch {
	case j.flipped: // its rows come at the end
	case j.node.Kind == plan.JoinSemi:
		return j.leftRows(b, j.leftMatched.Positions(0, j.lpos[:0]))
	case j.node.Kind == plan.JoinAnti:
		return j.leftRows(b, unset(j.leftMatched, 0, b.N, j.lpos[:0]))
	case j.keepsLeft() && j.residual != nil:
		out := j.leftRows(b, unset(j.leftMatched, 0, b.N, j.lpos[:0]))
		out.Cols = append(out.Cols, nulls(j.rightTypes, out.N)...)
		return out
	}
	return nil
}

// leftRows returns some rows of a left batch.
func (j *joiner) leftRows(b *column.Batch, pos []uint32) *column.Batch {
	if cap(pos) > cap(j.lpos) {
		j.lpos = pos
	}
	out := &column.Batch{N: len(pos)}
	if len(pos) == b.N {
		out.Cols = append(out.Cols, b.Cols...)
		return out
	}
	j.room()
	for i, v := range b.Cols {
		kernel.Gather(v, pos, j.cols[i])
		out.Cols = append(out.Cols, j.cols[i])
	}
	return out
}

// rest gives the right rows without a partner for RIGHT and FULL, and those that a
// flipped join chooses.
func (j *joiner) rest() *column.Batch {
	n := j.side.rows.N
	for j.marksRight() && j.tail < n {
		end := min(j.tail+batchRows, n)
		pos := j.rightRows(j.tail, end)
		j.tail = end
		if len(pos) == 0 {
			continue
		}
		j.room()
		out := &column.Batch{N: len(pos)}
		if !j.flipped {
			out.Cols = nulls(j.leftTypes, len(pos))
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

// rightRows returns those of the right rows from..to that rest is to give.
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
