package rel

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/order"
	"github.com/alluviumdb/alluvium/query/window"
)

// windowStream evaluates window functions incrementally over sorted input. Ranks and running
// aggregates need only their state. For whole-partition aggregates, a partition that spans batches
// is spilled until its totals are known.
//
// It evaluates one partition of one chunk at a time, and only when the consumer has read the previous
// one. The results of all partitions of a chunk would need a vector for each partition and call.
type windowStream struct {
	rt    *queryRuntime
	input operator // returns rows sorted by partition and order keys
	sort  *windowSort
	calls []streamedCall
	// peers is true if some call's frame includes the later rows that tie with the current row in
	// ORDER BY (its peers).
	peers bool

	pending *buffer // buffered input rows, which start with those of chunk
	chunk   streamedChunk
	last    []*column.Vector // keys of the last row of chunk, or nil
	ranks   streamedRanks
	part    *rowFile // spilled prefix of the current partition, or nil
	ended   bool     // the input has no more rows
	out     streamedRows
	results resource.Buffers // charge for the result vectors of out
}

// streamedChunk is a prefix of the buffered input for which the sort keys and arguments are evaluated.
type streamedChunk struct {
	rows *column.Batch
	// parts holds the boundaries of the partitions that remain to be evaluated, and peers those of all
	// peer groups.
	parts, peers []uint32
	// samePartition and samePeers are true if the next row continues the partition or the peer group of
	// the previous chunk.
	samePartition, samePeers bool
}

// streamedCall is a window function with its state.
type streamedCall struct {
	*windowCall
	how  streamingMode
	acc  accum.Accumulator
	held int64 // bytes reserved for acc, or for its final result
	// in and passes are the arguments and FILTER bitmap (nil means all rows) of the current chunk.
	in     []*column.Vector
	passes column.Bitmap
}

// streamingMode classifies how a call is evaluated incrementally.
type streamingMode uint8

const (
	notStreamed streamingMode = iota
	streamedRank
	streamedRunning
	streamedTotal
)

// streamedRows is output that is ready to be returned: a batch, or a spill file. The file lacks the
// whole-partition aggregates, which are in totals.
type streamedRows struct {
	rows   batchScan
	file   *rowFile
	totals []*column.Vector // result of each whole-partition aggregate, as a constant vector
}

func (c *windowCall) streams() streamingMode {
	n, f := c.node, &c.node.Frame
	switch {
	case n.Agg == nil && slices.Contains([]string{"row_number", "rank", "dense_rank"}, n.Func):
		return streamedRank
	case n.Agg == nil || f.Exclude != window.ExcludeNothing || f.Start.Kind != window.UnboundedPreceding:
		return notStreamed
	case f.End.Kind == window.UnboundedFollowing, f.End.Kind == window.CurrentRow && f.Mode == window.Range && len(n.OrderBy) == 0:
		return streamedTotal
	case f.End.Kind == window.CurrentRow && !n.Agg.Spec.Distinct && slices.Contains([]string{"count", "sum", "avg", "min", "max"}, n.Agg.Spec.Name):
		return streamedRunning
	}
	return notStreamed
}

func newWindowStream(rt *queryRuntime, input operator, s *windowSort) *windowStream {
	w := &windowStream{rt: rt, input: input, sort: s}
	for i := range s.calls {
		c := streamedCall{windowCall: &s.calls[i], how: s.calls[i].streams()}
		w.peers = w.peers || c.how == streamedRunning && c.node.Frame.Mode != window.RowsMode
		w.calls = append(w.calls, c)
	}
	// Order the calls so that whole-partition aggregates come last. Their results are known only at
	// the end of a partition, and are then appended to the other columns.
	slices.SortStableFunc(w.calls, func(a, b streamedCall) int { return int(a.how) - int(b.how) })
	return w
}

func (w *windowStream) Open() error { return w.input.Open() }

func (w *windowStream) Close() {
	w.input.Close()
	if w.pending != nil {
		w.pending.Free()
	}
	w.part.Close()
	w.out.file.Close()
	w.part, w.out, w.chunk = nil, streamedRows{}, streamedChunk{}
	for i := range w.calls {
		c := &w.calls[i]
		w.rt.Mem.Release(c.held)
		c.acc, c.held = nil, 0
	}
}

func (w *windowStream) Next() (*column.Batch, error) {
	for {
		if b, err := w.out.next(); b != nil || err != nil {
			return b, err
		}
		w.out = streamedRows{}
		err := w.rt.Check()
		switch {
		case err != nil:
		case len(w.chunk.parts) > 1:
			err = w.nextPartition()
		case !w.ended:
			err = w.read()
		case w.part != nil:
			err = w.endPartition()
		default:
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
	}
}

func (r *streamedRows) next() (*column.Batch, error) {
	if r.file == nil {
		return r.rows.Next(), nil
	}
	b, err := r.file.Next()
	if b == nil {
		r.file.Close()
		return nil, err
	}
	return withTotals(b, r.totals), nil
}

// withTotals returns b with a constant column appended for each whole-partition aggregate.
func withTotals(b *column.Batch, totals []*column.Vector) *column.Batch {
	out := &column.Batch{N: b.N, Cols: slices.Clone(b.Cols)}
	for _, v := range totals {
		view := *v
		view.N = b.N
		out.Cols = append(out.Cols, &view)
	}
	return out
}

// read replaces the evaluated chunk by the next one. A chunk has about one batch of rows, unless a peer
// group must be evaluated as a whole. Once the input has ended, the chunk has all remaining rows.
func (w *windowStream) read() error {
	if err := w.dropChunk(); err != nil {
		return err
	}
	for rows, bytes := batchRows, 4*w.rt.BlockBytes(); ; rows, bytes = 2*rows, 2*bytes {
		for !w.ended && (w.pending == nil || w.pending.Batch.N < rows && w.pending.Held < bytes) {
			b, err := w.input.Next()
			if err != nil {
				return err
			}
			if w.ended = b == nil; w.ended {
				break
			}
			if w.pending == nil {
				w.pending = newBuffer(w.rt, vectorTypes(b.Cols))
			}
			if err := w.pending.Add(b); err != nil {
				return err
			}
		}
		if w.pending == nil || w.pending.Batch.N == 0 {
			return nil
		}
		if ok, err := w.beginChunk(w.pending.Batch); ok || err != nil {
			return err
		}
	}
}

// dropChunk removes the rows of the chunk from the buffer.
func (w *windowStream) dropChunk() error {
	if w.chunk.rows == nil {
		return nil
	}
	rest := w.pending.Batch.Slice(w.chunk.rows.N, w.pending.Batch.N)
	w.chunk = streamedChunk{}
	w.pending.Drop()
	if rest.N == 0 {
		return nil
	}
	return w.pending.Add(rest)
}

// beginChunk makes the buffered rows the chunk, holding back the last peer group if frames depend on it
// and it may be incomplete. It returns false if it needs more input to make progress.
func (w *windowStream) beginChunk(in *column.Batch) (bool, error) {
	keys, err := w.sort.sortKeys(w.rt, in)
	if err != nil {
		return false, err
	}
	o, err := w.rt.sortRows(in.N, keys, order.KeyBytes(in.N, keys)) // only finds the groups, because the input is sorted
	if err != nil {
		return false, err
	}
	n, split := in.N, len(w.sort.node.PartitionBy)
	peers := o.Starts(len(keys))
	if w.peers && !w.ended {
		if n = int(peers[len(peers)-2]); n == 0 {
			return false, nil
		}
	}
	w.chunk = streamedChunk{
		rows: in.Slice(0, n), parts: cutStarts(o.Starts(split), n), peers: cutStarts(peers, n),
		samePartition: w.continuesGroup(keys, split), samePeers: w.continuesGroup(keys, len(keys)),
	}
	w.last = make([]*column.Vector, len(keys))
	for i, k := range keys {
		w.last[i] = column.NewCharged(w.rt.Ctx.Memory, k.Vec.Type, 1)
		kernel.AppendRow(w.last[i], k.Vec, n-1)
	}
	for i := range w.calls {
		c := &w.calls[i]
		if c.in, c.passes, err = c.arguments(w.rt, w.chunk.rows); err != nil {
			return false, err
		}
	}
	return true, nil
}

// cutStarts truncates a list of group boundaries at row n.
func cutStarts(starts []uint32, n int) []uint32 {
	i, _ := slices.BinarySearch(starts, uint32(n))
	return append(slices.Clone(starts[:i]), uint32(n))
}

// continuesGroup reports whether the batch's first row shares its first n keys with the previous
// row.
func (w *windowStream) continuesGroup(keys []order.Key, n int) bool {
	if w.last == nil {
		return false
	}
	for i, k := range keys[:n] {
		if !kernel.SameKey(w.last[i], 0, k.Vec, 0) {
			return false
		}
	}
	return true
}

// nextPartition evaluates the functions for the next partition of the chunk. If a spilled partition
// has ended before it, nextPartition only finishes that one.
func (w *windowStream) nextPartition() error {
	c := &w.chunk
	if !c.samePartition {
		if w.part != nil {
			return w.endPartition()
		}
		w.beginPartition()
	}
	first, _ := slices.BinarySearch(c.peers, c.parts[0])
	last, _ := slices.BinarySearch(c.peers, c.parts[1])
	samePeers := c.samePeers
	c.parts, c.samePartition, c.samePeers = c.parts[1:], false, false
	return w.partition(c.rows, c.peers[first:last+1], samePeers, len(c.parts) > 1 || w.ended)
}

func (w *windowStream) beginPartition() {
	w.ranks = streamedRanks{}
	for i := range w.calls {
		c := &w.calls[i]
		switch c.how {
		case streamedRank:
			continue
		case streamedRunning: // the state is a single value
			c.acc = c.node.Agg.Spec.New()
		default:
			c.acc = c.node.Agg.Spec.NewBounded(func(bytes int64) error { return cmp.Or(w.rt.Check(), c.hold(w.rt, max(bytes, c.held))) })
		}
		c.acc.Grow(1)
	}
}

// partition evaluates consecutive rows of one partition. peers holds the boundaries of their peer
// groups. samePeers is true if the first group continues from the previous call, and whole is true
// if the rows reach the end of the partition.
func (w *windowStream) partition(in *column.Batch, peers []uint32, samePeers, whole bool) error {
	from, to := int(peers[0]), int(peers[len(peers)-1])
	out := &column.Batch{N: to - from, Cols: slices.Clone(in.Slice(from, to).Cols)}
	ranks, resultBytes := w.ranks, int64(0)
	for i := range w.calls {
		c := &w.calls[i]
		var v *column.Vector
		var err error
		switch c.how {
		case streamedRank:
			ranks = w.ranks
			v = ranks.evaluate(w.rt.Ctx.Memory, c.node.Func, peers, samePeers)
		case streamedRunning:
			v, err = c.running(peers, w.rt.aggLimits())
		default:
			err = c.fold(from, to, w.rt.aggLimits())
		}
		if err == nil && c.acc != nil {
			err = c.hold(w.rt, c.acc.Bytes())
		}
		if err == nil && v != nil {
			out.Cols = append(out.Cols, v)
			resultBytes += v.UnchargedBytes()
			err = w.results.Cover(w.rt.Ctx.Memory, resultBytes)
		}
		if err != nil {
			return err
		}
	}
	w.ranks = ranks
	switch {
	case w.calls[len(w.calls)-1].how != streamedTotal:
		w.out.rows.Batch = out
		return nil
	case whole && w.part == nil:
		totals, err := w.totals()
		if err == nil {
			w.out.rows.Batch = withTotals(out, totals)
		}
		return err
	}
	if w.part == nil {
		var err error
		if w.part, err = w.rt.NewRowFile("window functions", vectorTypes(out.Cols)); err != nil {
			return err
		}
	}
	return w.part.Add(out)
}

// endPartition finishes the spilled partition.
func (w *windowStream) endPartition() error {
	totals, err := w.totals()
	if err != nil {
		return err
	}
	w.out, w.part = streamedRows{file: w.part, totals: totals}, nil
	return w.out.file.Open()
}

// totals finalizes the aggregates whose frame is the entire partition. The results are constant vectors.
func (w *windowStream) totals() ([]*column.Vector, error) {
	var out []*column.Vector
	for i := range w.calls {
		c := &w.calls[i]
		if c.how != streamedTotal {
			continue
		}
		v := column.NewCharged(w.rt.Ctx.Memory, c.node.Typ, 1)
		if err := c.node.Agg.Spec.Final(c.acc, 0, 1, v, w.rt.aggLimits()); err != nil {
			return nil, err
		}
		// The result takes the place of the state.
		c.acc, v.Const = nil, true
		if err := c.hold(w.rt, v.UnchargedBytes()); err != nil {
			return nil, err
		}
		out = append(out, v)
	}
	return out, nil
}
