package exec

import (
	"errors"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/exec/filter"
	"github.com/alluviumdb/alluvium/query/exec/pool"
	"github.com/alluviumdb/alluvium/query/exec/probe"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// skipper is a sink that can determine without reading a block that none of its
// rows can change the result.
type skipper interface {
	SkipBlock(seg *scan.Segment, b scan.Block) bool
}

// reverser is a sink that may eliminate more rows if it sees the chunks of a block last to first.
type reverser interface {
	PrefersReverse() bool
}

// worker runs morsels of a leaf: it filters blocks and hands chunks to its
// sink.
type worker struct {
	q       *query
	sink    scan.Sink
	reader  *scan.Reader // evaluates the sink's expressions
	run     *filter.Run
	sp      *segPlan
	sel     column.Bitmap
	docs    []uint32 // matching rows buffered until a chunk is full
	chunk   scan.Chunk
	mem     pool.Share
	passed  int64
	joins   *probe.Run // this worker's join pipeline; nil if there are no joins
	joining scan.Chunk // chunk being probed against the join hash tables
	// deferred collects the matching rows of the current morsel for deferredRows.
	deferred []uint32
	// joined counts join output rows since the last yield point.
	joined int
	// step is the number of rows per Consume call. It shrinks when strings or arrays are large, and is
	// at most maxStep, which is small for very wide rows.
	step, maxStep int
	computes      bool
	// cpu is the worker's handle in the CPU scheduler.
	cpu resource.Worker
}

func newWorker(q *query) (*worker, error) {
	w := &worker{q: q, mem: q.Mem.Share(), cpu: resource.Worker{Usage: &q.cpuUsage}}
	w.reader = scan.NewReader(q.Task, q.Exprs)
	w.reader.Mem = &w.mem
	w.run = filter.NewRun(q.Task)
	w.docs = q.Buf.Uint32s(2 * scan.ChunkRows)[:0]
	w.sel = q.Buf.Bitmap(segment.BlockRows)
	w.maxStep = maxStep(q)
	w.step, w.computes = w.maxStep, w.reader.ComputesVariableWidth()
	if w.computes {
		w.step = firstStep
	} else if slices.ContainsFunc(q.Leaf.Cols, func(c plan.LeafCol) bool { return kernel.IsVariable(c.Type) }) {
		w.step = min(w.step, firstStoredStep)
	}
	if q.joins != nil {
		w.joins = q.joins.NewRun(w.reader, w.takeJoined, w.checkpoint)
	}
	s, err := q.op.NewSink(w.reader)
	w.sink = s
	return w, err
}

// runMorsel runs one morsel, and then the deferred rows if there are enough.
func (w *worker) runMorsel(m *morsel) error {
	if err := w.runTimed(m); err != nil || m.ahead == nil {
		return err
	}
	return w.runDeferred(w.q.deferredBatch())
}

func (w *worker) runTimed(m *morsel) error {
	w.cpu.Begin()
	defer func() { m.sp.nanos.Add(int64(w.cpu.End())) }()
	if m.ahead != nil {
		return w.doRemote(m)
	}
	return w.read(m)
}

// open makes sp the worker's current segment.
func (w *worker) open(sp *segPlan) error {
	if w.sp == sp {
		return nil
	}
	w.sp = sp
	w.reader.Open(sp.Segment)
	w.run.Open(sp.Filter)
	if w.joins != nil {
		w.joins.Open(sp.joins)
	}
	return w.sink.Open(sp.Segment)
}

// read filters the blocks of a morsel and forwards the matching rows.
func (w *worker) read(m *morsel) error {
	if err := w.open(m.sp); err != nil {
		return err
	}
	for _, b := range m.blocks {
		if w.sink.Done() {
			return errStop
		}
		w.cpu.MaybeYield()
		if err := w.q.Ctx.Canceled(); err != nil {
			return err
		}
		if err := w.within(m, b); err != nil {
			return err
		}
		if err := w.mem.Set(w.sink.Bytes()); err != nil {
			return err
		}
	}
	if err := w.flush(); err != nil || w.joins == nil {
		return err
	}
	return w.joins.Flush()
}

// within applies the filter to the rows of block b that are in the morsel's document range [m.from,
// m.to), and forwards the matches.
func (w *worker) within(m *morsel, b scan.Block) error {
	from, to := max(m.from, b.From), min(m.to, b.From+uint32(b.N))
	if m.to == 0 || int(to-from) == b.N {
		return w.block(b)
	}
	if w.sp.All() {
		return w.wholeRange(from, int(to-from))
	}
	if docs, ok := w.sp.Listed(b); ok {
		lo, _ := slices.BinarySearch(docs, from)
		hi, _ := slices.BinarySearch(docs, to)
		return w.listed(docs[lo:hi])
	}
	sel := w.sel[:column.Words(b.N)]
	clear(sel)
	kernel.SetRange(sel, int(from-b.From), int(to-b.From))
	return w.filtered(b, sel)
}

// block filters one block and forwards the matching rows.
func (w *worker) block(b scan.Block) error {
	if s, ok := w.sink.(skipper); ok && s.SkipBlock(w.sp.Segment, b) {
		return nil
	}
	// The document IDs in w.docs must ascend, but an operator such as top-N may visit blocks out of
	// order. Flush the buffer before going back to an earlier block.
	if n := len(w.docs); n > 0 && w.docs[n-1] >= b.From {
		if err := w.flush(); err != nil {
			return err
		}
	}
	if w.sp.tree != nil {
		return w.treeBlock(b)
	}
	if w.sp.All() {
		if w.tryCountBlock(b, nil) {
			return nil
		}
		if w.reverses() {
			sel := w.sel[:column.Words(b.N)]
			sel.SetAll(b.N)
			return w.selectedInReverse(b, sel)
		}
		return w.wholeRange(b.From, b.N)
	}
	if docs, ok := w.sp.Listed(b); ok {
		return w.listed(docs)
	}
	if sel, ok := w.sp.Selected(b); ok {
		return w.selected(b, sel)
	}
	sel := w.sel[:column.Words(b.N)]
	sel.SetAll(b.N)
	return w.filtered(b, sel)
}

// filtered applies the filter to sel and forwards the matching rows.
func (w *worker) filtered(b scan.Block, sel column.Bitmap) error {
	if err := w.sp.Apply(w.run, b, sel); err != nil {
		return err
	}
	return w.selected(b, sel)
}

// selected forwards the rows of sel without modifying sel.
func (w *worker) selected(b scan.Block, sel column.Bitmap) error {
	if w.tryCountBlock(b, sel) {
		return nil
	}
	if w.reverses() && sel[:column.Words(b.N)].Count() >= b.N/minReversedDensity {
		return w.selectedInReverse(b, sel)
	}
	for from := 0; from < b.N; from += scan.ChunkRows {
		if err := w.part(b, sel, from, min(from+scan.ChunkRows, b.N)); err != nil {
			return err
		}
	}
	return nil
}

// The chunks of a block are forwarded in reverse order only if at least one in minReversedDensity
// rows matches. Reversed chunks cannot be coalesced, so sparse matches would produce tiny chunks.
const minReversedDensity = 8

// reverses reports whether to pass the chunks of a block to the sink in reverse order. This is
// ruled out with joins, which need ascending document IDs, and is useless for rows that are deferred.
func (w *worker) reverses() bool {
	s, ok := w.sink.(reverser)
	return ok && w.joins == nil && w.sp.late == nil && s.PrefersReverse()
}

// selectedInReverse forwards the rows of sel, starting with the last chunk.
func (w *worker) selectedInReverse(b scan.Block, sel column.Bitmap) error {
	for from := (b.N - 1) / scan.ChunkRows * scan.ChunkRows; from >= 0; from -= scan.ChunkRows {
		if err := w.part(b, sel, from, min(from+scan.ChunkRows, b.N)); err != nil {
			return err
		}
		if err := w.flush(); err != nil {
			return err
		}
	}
	return nil
}

// part forwards the rows of block b in [from, to) whose bits are set in sel. If all are set, it
// forwards them as one contiguous range. Otherwise it collects them in w.docs until a chunk is
// full.
func (w *worker) part(b scan.Block, sel column.Bitmap, from, to int) error {
	words := sel[from>>6 : column.Words(to)]
	n := words.Count()
	switch n {
	case 0:
		return nil
	case to - from:
		if err := w.flush(); err != nil {
			return err
		}
		return w.wholeRange(b.From+uint32(from), n)
	}
	w.docs = kernel.Positions(words, b.From+uint32(from), w.docs)
	if len(w.docs) < scan.ChunkRows {
		return nil
	}
	return w.flushSome(scan.ChunkRows)
}

// wholeRange forwards n consecutive rows.
func (w *worker) wholeRange(from uint32, n int) error {
	for n > 0 {
		k := min(n, scan.ChunkRows)
		w.chunk = scan.Chunk{From: from, N: k}
		if err := w.forward(); err != nil {
			return err
		}
		from += uint32(k)
		n -= k
	}
	return nil
}

// flush forwards all buffered rows.
func (w *worker) flush() error {
	for len(w.docs) > 0 {
		if err := w.flushSome(min(len(w.docs), scan.ChunkRows)); err != nil {
			return err
		}
	}
	return nil
}

func (w *worker) flushSome(n int) error {
	w.chunk = scan.Chunk{Docs: w.docs[:n], N: n}
	w.chunk.Compact()
	err := w.forward()
	w.docs = w.docs[:copy(w.docs, w.docs[n:])]
	return err
}

// forward counts the current chunk and passes it on, now or once its columns have been fetched.
func (w *worker) forward() error {
	w.passed += int64(w.chunk.N)
	w.sp.matched.Add(int64(w.chunk.N))
	if w.sp.late != nil {
		return w.deferChunk()
	}
	return w.push()
}

// push passes the current chunk to the joins, if any need probing, or to the sink.
func (w *worker) push() error {
	if w.joins != nil && !w.sp.joins.Resolved() {
		w.joining = w.chunk
		return w.joins.Push(&w.joining)
	}
	return w.consume()
}

// checkpoint lets other queries run, and returns an error if this one was canceled.
func (w *worker) checkpoint() error {
	w.cpu.MaybeYield()
	return w.q.Ctx.Canceled()
}

// takeJoined passes join output to the sink. Joins can multiply rows, so it has its own
// cancellation and memory checks.
func (w *worker) takeJoined(c *scan.Chunk) error {
	w.chunk = *c
	if w.joined += c.N; w.joined >= segment.BlockRows {
		w.joined = 0
		if err := w.checkpoint(); err != nil {
			return err
		}
		if err := w.mem.Set(w.sink.Bytes()); err != nil {
			return err
		}
	}
	return w.consume()
}

// consume passes w.chunk to the sink in pieces of at most w.step rows, which bounds the size of the
// strings that are read or computed at once.
func (w *worker) consume() error {
	for rest := w.chunk; rest.N > 0; {
		if w.sink.Done() {
			return errStop
		}
		w.chunk = rest.First(w.step)
		w.reader.Next(&w.chunk)
		n := w.chunk.N
		if err := w.sink.Consume(&w.chunk); err != nil {
			return err
		}
		if err := w.adapt(n); err != nil {
			return err
		}
	}
	return nil
}

const (
	// firstStep is the number of rows in the first Consume call, while the size of computed strings
	// is still unknown.
	firstStep = 8
	// firstStoredStep is the same for a leaf that only reads strings or arrays, which are rarely as large.
	firstStoredStep = 256
	// stepBytes is the target size of the strings that one Consume call reads or computes.
	stepBytes = 4 << 20
)

// maxStep returns the number of rows per Consume call at which the fixed-width parts of the query's values take
// about twice stepBytes. Each of thousands of columns can be too small to be charged.
func maxStep(q *query) int {
	width := int64(1)
	for _, e := range q.Exprs {
		width += column.RowWidth(e.Expr.Type())
	}
	return int(min(max(2*stepBytes/width, firstStep), scan.ChunkRows))
}

// adapt adjusts the number of rows per Consume call, given the size of the strings of the
// last n rows. If it has computed large ones, it also checks for cancellation and updates the memory
// accounting.
func (w *worker) adapt(n int) error {
	width := w.reader.VariableBytes()
	if width < stepBytes/2 {
		w.step = min(max(w.step, 2*n), w.maxStep)
	} else if width > stepBytes {
		w.step = max(int(int64(n)*stepBytes/int64(width)), 1)
	}
	if !w.computes || width < pool.MinReserve {
		return nil
	}
	w.cpu.MaybeYield()
	if err := w.q.Ctx.Canceled(); err != nil {
		return err
	}
	return w.mem.Set(w.sink.Bytes())
}

// listed appends docs, which have already passed the filter, to the worker's buffer and forwards
// each full chunk.
func (w *worker) listed(docs []uint32) error {
	for len(docs) > 0 {
		n := min(len(docs), 2*scan.ChunkRows-len(w.docs))
		w.docs = append(w.docs, docs[:n]...)
		docs = docs[n:]
		if len(w.docs) < scan.ChunkRows {
			continue
		}
		if err := w.flushSome(scan.ChunkRows); err != nil {
			return err
		}
	}
	return nil
}

// blockCounter is a sink that can count rows directly from a selection bitmap.
type blockCounter interface {
	// CountBlock aggregates the rows of sel (nil means all) and returns their count. If it returns
	// false, the caller must use Consume.
	CountBlock(b scan.Block, sel column.Bitmap) (int, bool)
}

// tryCountBlock lets the sink count the selected rows of a block without reading them. It returns false
// if the block must be scanned.
func (w *worker) tryCountBlock(b scan.Block, sel column.Bitmap) bool {
	s, ok := w.sink.(blockCounter)
	if !ok || w.joins != nil {
		return false
	}
	n, ok := s.CountBlock(b, sel)
	if !ok {
		return false
	}
	w.passed += int64(n)
	w.sp.matched.Add(int64(n))
	return true
}

// errStop ends a leaf early without an error: its limit is reached.
var errStop = errors.New("exec: enough rows")
