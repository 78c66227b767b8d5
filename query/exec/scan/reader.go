package scan

import (
	"slices"
	"unsafe"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/exec/pool"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// Reader reads a leaf's columns and expressions for one worker, one chunk at a time. It is not safe
// for concurrent use.
type Reader struct {
	Ctx     *fn.Context
	Buf     *pool.Buffers
	Mem     *pool.Share // the worker's memory reservation, or nil
	Segment *Segment
	width   int            // number of columns
	Cols    []ColumnReader // one reader per column; empty until a segment is opened
	opened  bool
	exprs   []exprReader
	in      column.Batch
	gen     uint64
	// readBytes is the size of the strings and arrays that have been read for the current chunk.
	readBytes int
	// buildRows caches, for each join, the matching build rows of the current chunk.
	buildRows []buildRowReader
	charge    resource.Buffers
	// idBuffers counts the results of borrowIDs, and idCharge covers them.
	idBuffers int
	idCharge  resource.Buffers
}

// exprReader computes one expression of the leaf for one worker.
type exprReader struct {
	x    *Expr
	ep   *ExprPlan
	prog *eval.Program
	// own is x as rewritten for the current segment, to read star-tree records or JSON sub-columns.
	own     *Expr
	ownProg *eval.Program
	split   *splitReader

	gen uint64
	vec *column.Vector
	// number caches the result of Reader.Number. It is valid while numberGen equals the current
	// Chunk.gen.
	number    *column.Vector
	numberGen uint64
	// lookups is allocated on first use, because the reader of an aggregate with FILTER needs few of the
	// leaf's expressions.
	lookups *exprLookups
}

// exprLookups holds the buffers of exprReader.vec and exprReader.number.
type exprLookups struct{ values, numbers lookup }

func (x *exprReader) buffers() *exprLookups {
	if x.lookups == nil {
		x.lookups = &exprLookups{}
	}
	return x.lookups
}

// lookup holds a chunk's values gathered from precomputed results.
type lookup struct {
	buf column.Vector
	// konst shares the memory of a constant and is never written to.
	konst column.Vector
}

// NewReader returns a reader for exprs. It is valid until task.Release. It calls sqlerr.Abort if the query
// is out of memory.
func NewReader(task *Task, exprs []*Expr) *Reader {
	r := task.acquireReader()
	if len(exprs) > maxPooledCols { // a leaf can have thousands of readers, each for thousands of expressions
		size := len(exprs)*int(unsafe.Sizeof(exprReader{})) + task.Width()*int(unsafe.Sizeof(ColumnReader{}))
		if err := r.charge.Cover(task.Mem.Account, int64(size)); err != nil {
			sqlerr.Abort(err)
		}
	}
	r.Ctx, r.Buf, r.width, r.exprs = task.Ctx, &task.Buf, task.Width(), sized(r.exprs, len(exprs))
	for i, x := range exprs {
		r.exprs[i].x = x
	}
	return r
}

// Open makes r read a segment.
func (r *Reader) Open(seg *Segment) {
	if r.Segment == seg {
		return
	}
	r.Segment = seg
	r.makeCols()
	for i := range r.Cols {
		r.Cols[i].open(seg.Cols[i], seg.Docs)
	}
	for i := range r.buildRows {
		r.buildRows[i].gen = 0
	}
	for i := range r.exprs {
		r.exprs[i].ep, r.exprs[i].gen, r.exprs[i].numberGen = seg.Exprs[i], 0, 0
	}
}

// makeCols creates the column readers on first use.
func (r *Reader) makeCols() {
	if r.opened {
		return
	}
	r.opened, r.Cols, r.in.Cols = true, sized(r.Cols, r.width), sized(r.in.Cols, r.width)
	for i := range r.Cols {
		r.Cols[i].mem, r.Cols[i].reader = r.Buf, r
	}
}

// borrowIDs returns a buffer for one column's dictionary IDs in a chunk. It calls sqlerr.Abort if the query is
// out of memory.
func (r *Reader) borrowIDs() []uint32 {
	if r.idBuffers++; r.idBuffers > maxPooledCols {
		if err := r.idCharge.Cover(r.Ctx.Account(), int64(r.idBuffers)*4*ChunkRows); err != nil {
			sqlerr.Abort(err)
		}
	}
	return r.Buf.Uint32s(ChunkRows)
}

// OpenBare makes seg the current segment without opening its columns, for filters that read no
// column values.
func (r *Reader) OpenBare(seg *Segment) { r.Segment = seg }

// Next makes c the current chunk, which invalidates the vectors cached for the previous chunk.
func (r *Reader) Next(c *Chunk) {
	r.gen++
	r.readBytes = 0
	c.gen, c.r = r.gen, r
}

// VariableBytes returns the bytes of variable-length values that were read or computed for the current chunk.
func (r *Reader) VariableBytes() int {
	n := r.readBytes
	for i := range r.exprs {
		x := &r.exprs[i]
		if x.gen != r.gen || x.vec == nil || !kernel.IsVariable(x.x.Expr.Type()) {
			continue
		}
		if x.vec.Const {
			n += len(x.vec.Data) * x.vec.N
		} else {
			n += len(x.vec.Data)
		}
	}
	return n
}

// ComputesVariableWidth reports whether any expression computes strings or lists, whose size is unknown in
// advance.
func (r *Reader) ComputesVariableWidth() bool {
	for i := range r.exprs {
		e := r.exprs[i].x.Expr
		if _, isCol := e.(*plan.ColRef); !isCol && kernel.IsVariable(e.Type()) {
			return true
		}
	}
	return false
}

// Entries returns the number of values read so far.
func (r *Reader) Entries() int64 {
	var n int64
	for i := range r.Cols {
		n += r.Cols[i].entries
	}
	return n
}

// Vector returns the values of expression i for the chunk. They are valid until
// the next chunk.
func (r *Reader) Vector(i int, c *Chunk) (*column.Vector, error) {
	x := &r.exprs[i]
	if x.ep.Mode == ModeColumn {
		return r.Cols[x.ep.Col].Read(r.Ctx, c)
	}
	if x.gen == c.gen {
		return x.vec, nil
	}
	v, err := r.compute(x, c)
	if err != nil {
		return nil, err
	}
	x.vec, x.gen = v, c.gen
	return v, nil
}

// emptyOffsets holds the offsets of a chunk of empty strings. It is read-only.
var emptyOffsets [ChunkRows + 1]uint32

// Nulls is like Vector for a caller that only tests for NULL. It returns empty strings instead of
// decoding a string column's dictionary.
func (r *Reader) Nulls(i int, c *Chunk) (*column.Vector, error) {
	x := &r.exprs[i]
	if x.ep.Mode != ModeColumn {
		return r.Vector(i, c)
	}
	col := &r.Cols[x.ep.Col]
	if col.c.Dict == nil || col.c.Values.N == 0 || col.c.Type.Kind() != schema.KindBytes {
		return r.Vector(i, c)
	}
	x.buffers().values.konst = column.Vector{Type: col.c.Type, N: c.N, Nulls: col.ReadNulls(c), Offsets: emptyOffsets[:c.N+1]}
	return &x.buffers().values.konst, nil
}

// Number is like Vector but may return numerics as scaled integers (schema.ScaledNumeric).
func (r *Reader) Number(i int, c *Chunk) (*column.Vector, error) {
	x := &r.exprs[i]
	if x.ep.Mode == ModeColumn || x.x.Expr.Type().Kind() != schema.KindDecimal {
		return r.Vector(i, c)
	}
	if x.numberGen == c.gen {
		return x.number, nil
	}
	v, err := r.computeNumber(x, c)
	if err != nil {
		return nil, err
	}
	x.number, x.numberGen = v, c.gen
	return v, nil
}

func (r *Reader) computeNumber(x *exprReader, c *Chunk) (*column.Vector, error) {
	if x.ep.Mode != ModeEval {
		if vals := x.ep.numbers(r.Ctx, r.Segment, x.x); vals != nil {
			return x.buffers().numbers.take(r, x, vals, c), nil
		}
	}
	prog, in, err := r.prepare(x, c)
	if err != nil {
		return nil, err
	}
	return prog.EvalScaled(r.Ctx, in, nil)
}

func (r *Reader) compute(x *exprReader, c *Chunk) (*column.Vector, error) {
	if x.ep.Mode == ModeConst || x.ep.Mode == ModeDict && !isIntegerOperator(x.x.Expr) {
		if vals := x.ep.values(r.Ctx, r.Segment, x.x); vals != nil {
			return x.buffers().values.take(r, x, vals, c), nil
		}
	}
	prog, in, err := r.prepare(x, c)
	if err != nil {
		return nil, err
	}
	return prog.Eval(r.Ctx, in, nil)
}

// prepare compiles x on first use, and returns the program and its input batch for c.
func (r *Reader) prepare(x *exprReader, c *Chunk) (*eval.Program, *column.Batch, error) {
	if r.partsReady(x) {
		return r.prepareSplit(x, c)
	}
	e, prog := x.x, &x.prog
	if x.ep.rewritten || r.Segment.records && x.ep.x != nil {
		if x.own != x.ep.x {
			x.own, x.ownProg = x.ep.x, nil
		}
		e, prog = x.own, &x.ownProg
	}
	if *prog == nil {
		p, err := eval.Compile(e.Expr, nil)
		if err != nil {
			return nil, nil, err
		}
		*prog = p
	}
	in, err := r.InputOf(e, c)
	return *prog, in, err
}

// take gathers the chunk's results from the per-ID results in vals.
func (l *lookup) take(r *Reader, x *exprReader, vals *column.Vector, c *Chunk) *column.Vector {
	if x.ep.Mode == ModeConst {
		l.konst = *vals
		l.konst.N = c.N
		l.konst.SetAccount(r.Ctx.Account())
		return &l.konst
	}
	l.buf.ChargeTo(r.Ctx.Account())
	x.ep.gather(vals, &r.Cols[x.ep.Col], c, &l.buf)
	return &l.buf
}

// Input returns a batch with the given columns of the chunk; the others are
// nil.
func (r *Reader) Input(cols []int, c *Chunk) (*column.Batch, error) { return r.input(cols, nil, c) }

// InputOf is like Input for the columns of x. The batch is valid only as the input of x.
func (r *Reader) InputOf(x *Expr, c *Chunk) (*column.Batch, error) {
	return r.input(x.Cols, x.measured, c)
}

func (r *Reader) input(cols, measured []int, c *Chunk) (*column.Batch, error) {
	clear(r.in.Cols) // the columns of an earlier chunk can be shorter, and an evaluation in slices cuts all columns
	r.in.N = c.N
	for _, i := range cols {
		if slices.Contains(measured, i) {
			if r.in.Cols[i] = r.Cols[i].readLengths(c); r.in.Cols[i] != nil {
				continue
			}
		}
		v, err := r.Cols[i].Read(r.Ctx, c)
		if err != nil {
			return nil, err
		}
		r.in.Cols[i] = v
	}
	return &r.in, nil
}

// DictValues returns the value of expression i per dictionary ID, or nil if it has no dictionary in
// this segment. Computed expressions have an extra last entry for NULL and may contain duplicates.
func (seg *Segment) DictValues(i int) *segment.Values {
	ep := seg.Exprs[i]
	switch ep.Mode {
	case ModeColumn:
		if c := seg.Cols[ep.Col]; c.IsDict() {
			return c.Values
		}
	case ModeDict:
		return ep.dictValues(seg, i)
	}
	return nil
}

// dictValues returns the precomputed results as dictionary values.
func (ep *ExprPlan) dictValues(seg *Segment, i int) *segment.Values {
	if ep.values(seg.Task.Ctx, seg, seg.Task.Exprs[i]) == nil {
		return nil
	}
	return ep.shown
}

// KeyValues is like DictValues but treats a constant as a one-value dictionary.
func (seg *Segment) KeyValues(i int) *segment.Values {
	switch ep := seg.Exprs[i]; {
	case ep.Mode == ModeColumn && seg.Cols[ep.Col].Const != nil:
		return segment.ValuesOf(seg.Cols[ep.Col].Const)
	case ep.Mode == ModeConst:
		return ep.dictValues(seg, i)
	}
	return seg.DictValues(i)
}

// IDs returns the chunk's dictionary IDs for expression i, whose DictValues must not be nil. The ID
// of NULL is the size of the column's dictionary.
func (r *Reader) IDs(i int, c *Chunk) []uint32 {
	return r.Cols[r.exprs[i].ep.Col].readNullIDs(c)
}

// ColumnIDs returns the chunk's dictionary IDs for a dictionary-encoded column. NULL rows get the
// size of the dictionary as their ID.
func (r *Reader) ColumnIDs(col int, c *Chunk) []uint32 { return r.Cols[col].readNullIDs(c) }

// Evaluates reports whether expression i is computed from its original columns for each row.
func (seg *Segment) Evaluates(i int) bool {
	return seg.Exprs[i].Mode == ModeEval && !seg.records && !seg.Exprs[i].rewritten
}
