package exec

import (
	"sync"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/exec/filter"
	"github.com/alluviumdb/alluvium/query/exec/pool"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// batchRows is the number of rows after which a batch is emitted.
const batchRows = 8192

// maxBatchBytes is the size at which a batch is emitted early.
const maxBatchBytes = 4 << 20

// rows is the projection operator. It emits up to Limit matching rows, unordered.
type rows struct {
	q    *query
	out  []int // indexes of the output expressions
	emit func(*column.Batch) error

	mu sync.Mutex // held while a batch is emitted, which may take long
	// left is the number of rows still to be emitted, or negative if there is no limit. Writes
	// require mu; reads do not.
	left atomic.Int64
}

func newRows(q *query, emit func(*column.Batch) error) *rows {
	op := &rows{q: q, emit: emit}
	op.left.Store(q.Leaf.Limit)
	for _, e := range q.Leaf.Output {
		op.out = append(op.out, q.AddExpr(e))
	}
	return op
}

func (op *rows) Prepare(segs []*filter.Filter) error { return op.q.planOutputCodes(segs, op.out) }
func (op *rows) Method() string                      { return "rows" }

func (op *rows) NewSink(r *scan.Reader) (scan.Sink, error) {
	s := &rowSink{op: op, q: op.q, r: r}
	s.reset(0)
	return s, nil
}

// Finish emits the rows that the workers have buffered.
func (op *rows) Finish(sinks []scan.Sink, _ func(*column.Batch) error) error {
	for _, s := range sinks {
		// The scan is over and this is the caller's goroutine, so flush has no helper token or CPU
		// slot to release.
		s.(*rowSink).helper, s.(*rowSink).cpu = false, nil
		if err := s.(*rowSink).flush(); err != nil {
			return err
		}
	}
	return nil
}

// send emits a batch, cut to the limit.
func (op *rows) send(b *column.Batch) error {
	op.mu.Lock()
	defer op.mu.Unlock()
	left := op.left.Load()
	if left >= 0 && int64(b.N) > left {
		b = b.Slice(0, int(left))
	}
	if b.N == 0 {
		return nil
	}
	if left >= 0 {
		op.left.Add(-int64(b.N))
	}
	return op.emit(b)
}

func (op *rows) full() bool { return op.left.Load() == 0 }

// rowSink collects output rows of one worker into batches.
type rowSink struct {
	op    *rows
	q     *query
	r     *scan.Reader
	batch *column.Batch
	limit int
	// helper is set if the sink runs on a helper goroutine rather than the caller's. Each helper
	// holds a token from the engine-wide limit on parallelism.
	helper bool
	cpu    *resource.Worker // CPU scheduler handle; nil after the scan
}

// reset starts a batch with the given capacity.
func (s *rowSink) reset(rows int) {
	s.batch = s.q.newOutput(s.op.out, rows)
	s.limit = batchRows
	if l := s.q.Leaf.Limit; l >= 0 && l < batchRows {
		s.limit = int(l)
	}
}

// clear empties the batch and keeps its memory.
func (s *rowSink) clear() {
	s.batch.N = 0
	for _, v := range s.batch.Cols {
		v.Reset(v.Type)
	}
}

func (s *rowSink) Open(*scan.Segment) error { return nil }

func (s *rowSink) Done() bool { return s.q.Leaf.Limit >= 0 && s.op.full() }

func (s *rowSink) Bytes() int64 { return column.MemoryBytes(s.batch.Cols) }

func (s *rowSink) Consume(c *scan.Chunk) error {
	if l := s.q.Leaf.Limit; l >= 0 && int64(c.N) > l {
		s.truncate(c, int(l))
	}
	for k, i := range s.op.out {
		if codes := s.q.coded[k]; codes != nil {
			codes.appendTo(s.batch.Cols[k], s.r, i, c)
			continue
		}
		v, err := s.r.Vector(i, c)
		if err != nil {
			return err
		}
		if err := s.reserve(v); err != nil {
			return err
		}
		kernel.Concat(s.batch.Cols[k], v)
	}
	s.batch.N += c.N
	if s.batch.N < s.limit && column.MemoryBytes(s.batch.Cols) < maxBatchBytes {
		return nil
	}
	return s.flush()
}

// reserve reserves memory for a copy of v.
func (s *rowSink) reserve(v *column.Vector) error {
	n := 2 * v.MemoryBytes() // the source vector and its copy
	if v.Const {
		n += int64(v.N) * (column.RowWidth(v.Type) + int64(fn.ResultBytes(v)))
	}
	if n < pool.MinReserve {
		return nil
	}
	return s.r.Mem.Set(s.Bytes() + n)
}

// truncate shortens c to n rows.
func (s *rowSink) truncate(c *scan.Chunk, n int) {
	if c.Docs != nil {
		c.Docs = c.Docs[:n]
	}
	c.N = n
}

func (s *rowSink) flush() error {
	if s.batch.N == 0 {
		return nil
	}
	b := s.batch
	if s.q.opt.ReuseBatches && s.Bytes() < maxBatchBytes {
		defer s.clear()
	} else {
		s.reset(b.N)
	}
	if s.cpu == nil {
		return s.op.send(b)
	}
	// Sending can block on a slow client. Release the CPU slot and the helper goroutine's token
	// meanwhile, so that other queries can use them.
	return s.cpu.RunBlocking(func() error {
		if s.helper {
			return s.q.Helpers.WithoutToken(func() error { return s.op.send(b) })
		}
		return s.op.send(b)
	})
}
