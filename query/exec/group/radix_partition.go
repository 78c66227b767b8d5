package group

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// A row's radix partition is given by the highest partitionBits bits of the hash of its group key.
const (
	numPartitions = 1 << partitionBits
	partitionBits = 6
)

// Buffered rows of all workers use at most maxBufferedBytes or a quarter of the memory limit.
// Partitioning is disabled if that leaves a worker less than minBufferBytes. Usage is checked every
// memoryCheckRows rows.
const (
	maxBufferedBytes = 256 << 20
	minBufferBytes   = 2 << 20
	memoryCheckRows  = 1 << 16
)

// partitioner implements radix-partitioned aggregation for one worker. With millions of groups,
// nearly every row causes cache misses in the table and in each accumulator. Rows are therefore
// buffered by key hash and aggregated one cache-sized partition at a time. A key has the same
// partition in every worker, so partitions are merged and finalized in parallel and no table ever
// holds all groups.
//
// Pre-aggregated input, such as star-tree records, goes to the sink's own table, which is moved to
// the partitions at the end.
type partitioner struct {
	s         *Sink
	parts     [numPartitions]partition
	buffered  int // number of buffered rows
	nextCheck int // row count at which memory is checked next
	budget    int64
	// expected estimates the buffered rows per partition.
	expected int
	cols     []bufferedColumn
	// lazy lists the GROUP BY keys with the keyLazy encoding. Their codes are valid only in one
	// group table, and each partition has its own table, so the original values are buffered
	// instead, in cols[values:].
	lazy     []int
	values   int
	use      []aggColumns // for each aggregate, the entries of cols that it reads
	filtered []*aggState  // aggregates whose arguments are evaluated only on rows that pass FILTER

	hashes []uint64
	order  []uint32 // chunk rows in partition order
	starts [numPartitions + 1]uint32
	spread [numPartitions]uint32 // counting sort scratch: row counts, then write positions
}

// bufferedColumn is an expression whose values are buffered with each row.
type bufferedColumn struct {
	expr   int
	scaled bool
	// of, if not nil, restricts evaluation to the rows that satisfy this aggregate's FILTER.
	of  *aggState
	vec *column.Vector // values for the current chunk
	buf column.Vector
}

// aggColumns lists the buffered columns that an aggregate reads. filter is -1 without FILTER.
type aggColumns struct {
	args   []int
	filter int
}

// partition is one radix partition of a worker: its aggregated groups, and n buffered rows that
// have not been aggregated yet.
type partition struct {
	sink  *Sink // groups aggregated so far; nil until the first one
	n     int
	words []uint64 // packed group keys of the buffered rows; keyLazy values are in cols instead
	cols  []column.Vector
}

// canPartition reports whether partitioning is possible and may pay off: keys are hashed, the input
// is large, and no aggregate collects distinct IDs or depends on row order.
//
// Groups leave one partition at a time, and the hash of their codes chooses the partition. Under a row policy, that
// order would reveal the codes, and therefore the positions of hidden values in the dictionary.
func (op *Operator) canPartition() bool {
	return !op.inp.Leaf.HasPolicy && op.canSplit(maxRowsPerGroup*op.partitionThreshold)
}

// canSplit checks the same conditions as canPartition, with a custom minimum number of input rows.
func (op *Operator) canSplit(minRows int) bool {
	hashed := op.plan.kind == tablePacked || op.plan.kind == tableWide || op.plan.kind == tableDirect && op.Keys[0].kind == keyLazy
	if op.partitionThreshold == 0 || !hashed || op.groupLimit > 0 || op.rows < float64(minRows) || op.bufferBudget() < minBufferBytes {
		return false
	}
	for i := range op.Calls {
		if c := &op.Calls[i]; c.collectsDistinct() || c.Call.Spec.OrderSensitive() {
			return false
		}
	}
	return true
}

// PartitionThreshold is the default group count at which a worker starts partitioning, provided it
// has seen at most maxRowsPerGroup rows per group, which predicts many more groups. A quarter of
// the threshold suffices if nearly all keys were distinct.
const (
	PartitionThreshold = 1 << 16
	maxRowsPerGroup    = 4
)

// maybePartition switches to partitioning once there are many groups, unless it is better to pass them on.
func (s *Sink) maybePartition(rows int) error {
	s.rows += rows
	if !s.op.partitionable || !manyGroups(s.table.n, s.rows, s.op.partitionThreshold) {
		return nil
	}
	if s.op.canFlush() && s.op.counts == nil && s.passing.paysOff(s.rows, s.table.n, s.op.rows) {
		return s.passOn()
	}
	if quota := s.op.workerQuota(); s.op.canFlush() && quota > 0 && 3*s.Bytes() > quota {
		return nil // the worker could not flush while it copies its groups to the partitions
	}
	s.partitioner = newPartitioner(s)
	return s.partitioner.takeGroups()
}

// manyGroups predicts from the rows seen so far whether the number of groups will far exceed the
// given threshold.
func manyGroups(groups, rows, most int) bool {
	if groups >= most {
		return rows <= maxRowsPerGroup*groups
	}
	// With N equally likely groups, r rows contain about r²/2N duplicates (birthday bound).
	return groups >= most/4 && rows*rows/2 >= 2*most*(rows-groups)
}

func newPartitioner(s *Sink) *partitioner {
	pt := &partitioner{s: s, hashes: s.r.Buf.Uint64s(scan.ChunkRows), order: s.r.Buf.Uint32s(scan.ChunkRows)}
	pt.budget = s.op.bufferBudget()
	for _, a := range s.aggs {
		u := aggColumns{filter: -1}
		if a.call.Filter >= 0 {
			u.filter = pt.column(bufferedColumn{expr: a.call.Filter})
		}
		for _, e := range a.call.Args {
			c := bufferedColumn{expr: e, scaled: a.scaled}
			if a.call.Filter >= 0 && !s.op.inp.Exprs[e].IsColumn() {
				c.of = a
				if n := len(pt.filtered); n == 0 || pt.filtered[n-1] != a {
					pt.filtered = append(pt.filtered, a)
				}
			}
			u.args = append(u.args, pt.column(c))
		}
		pt.use = append(pt.use, u)
	}
	pt.values = len(pt.cols)
	for i, k := range s.op.Keys {
		if k.kind == keyLazy {
			pt.lazy = append(pt.lazy, i)
			pt.cols = append(pt.cols, bufferedColumn{expr: k.Expr})
		}
	}
	return pt
}

// sizeBuffers sets pt.expected from the first chunk, which has n rows.
func (pt *partitioner) sizeBuffers(n int) {
	size := int64(8 * n * pt.s.table.p.width)
	for i := range pt.cols {
		size += filledBytes(pt.cols[i].vec)
	}
	rows := min(int64(pt.s.op.rows)/int64(pt.s.op.inp.maxWorkers()), pt.budget*int64(n)/size)
	pt.expected = int(rows)*9/8/numPartitions + 1
}

// bufferBudget returns the bytes available to each worker for buffered rows.
func (op *Operator) bufferBudget() int64 {
	budget := int64(maxBufferedBytes)
	for _, limit := range []int64{op.inp.Mem.Limit, op.inp.Mem.Account.Limit()} {
		if limit > 0 {
			budget = min(budget, limit/4)
		}
	}
	return budget / int64(op.inp.maxWorkers())
}

// column adds c to the buffered columns, unless an identical column exists, and returns its index
// in pt.cols.
func (pt *partitioner) column(c bufferedColumn) int {
	for i := range pt.cols {
		if o := &pt.cols[i]; o.expr == c.expr && o.scaled == c.scaled && o.of == c.of {
			return i
		}
	}
	pt.cols = append(pt.cols, c)
	return len(pt.cols) - 1
}

// add buffers a chunk and aggregates all buffers once they reach the budget.
func (pt *partitioner) add(c *scan.Chunk) error {
	words, err := pt.read(c)
	if err != nil {
		return err
	}
	if pt.expected == 0 && c.N > 0 {
		pt.sizeBuffers(c.N)
	}
	pt.sort(words, c.N)
	for i := range pt.parts {
		if rows := pt.order[pt.starts[i]:pt.starts[i+1]]; len(rows) > 0 {
			if err := pt.buffer(&pt.parts[i], words, rows); err != nil {
				return err
			}
		}
	}
	if pt.buffered += c.N; pt.buffered < pt.nextCheck {
		return nil
	}
	pt.nextCheck = pt.buffered + memoryCheckRows
	if pt.filledBytes() < pt.budget {
		return nil
	}
	return pt.foldAll()
}

// read reads the buffered columns of a chunk and returns its packed keys.
func (pt *partitioner) read(c *scan.Chunk) ([]uint64, error) {
	t := pt.s.table
	for _, k := range t.keys {
		if k.k.kind == keyLazy {
			clear(k.buffer(c.N))
		} else if err := k.read(c); err != nil {
			return nil, err
		}
	}
	for _, a := range pt.filtered {
		if err := a.applyFilter(pt.s.r, nil, c); err != nil {
			return nil, err
		}
	}
	for i := range pt.cols {
		if err := pt.cols[i].read(pt.s.r, c); err != nil {
			return nil, err
		}
	}
	return t.packKeys(c.N), nil
}

// read sets vec to the chunk's values. Rows excluded by FILTER get arbitrary values.
func (bc *bufferedColumn) read(r *scan.Reader, c *scan.Chunk) error {
	read, rows := (*scan.Reader).Vector, c
	if bc.scaled {
		read = (*scan.Reader).Number
	}
	if bc.of != nil {
		if r, rows = bc.of.filtered, &bc.of.sub; rows.N == 0 {
			t := bc.buf.Type
			if t.ID == 0 {
				t = bc.of.inp.Exprs[bc.expr].Expr.Type()
			}
			bc.vec = column.NewConst(column.NullValue(t), c.N)
			return nil
		}
	}
	v, err := read(r, bc.expr, rows)
	if err != nil || bc.of == nil {
		bc.vec = v
		return err
	}
	places := make([]uint32, c.N)
	for i, row := range bc.of.pos {
		places[row] = uint32(i)
	}
	kernel.Gather(v, places, &bc.buf)
	bc.vec = &bc.buf
	return nil
}

// sort fills order and starts with a counting sort of n rows by partition.
func (pt *partitioner) sort(words []uint64, n int) {
	hashes := pt.hashes[:n]
	hashWords(words, pt.s.table.p.width, hashes)
	for i := range pt.cols[pt.values:] {
		kernel.HashRows(hashes, pt.cols[pt.values+i].vec, 0)
	}
	clear(pt.spread[:])
	for _, h := range hashes {
		pt.spread[h>>(64-partitionBits)]++
	}
	at := uint32(0)
	for i, rows := range pt.spread {
		pt.starts[i], pt.spread[i] = at, at
		at += rows
	}
	pt.starts[numPartitions] = at
	for i, h := range hashes {
		next := &pt.spread[h>>(64-partitionBits)]
		pt.order[*next] = uint32(i)
		*next++
	}
}
