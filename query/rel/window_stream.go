package rel

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/order"
	"github.com/alluviumdb/alluvium/query/window"
)

// windowStream evaluates window functions incrementally over sorted input. Ranks and running
// aggregates need only their state. For whole-partition aggregates, a partition that spans batches
// is spilled until its totals are known.
type windowStream struct {
	rt    *queryRuntime
	input operator // returns rows sorted by partition and order keys
	sort  *windowSort
	calls []streamedCall
	// peers is true if some call's frame includes the later rows that tie with the current row in
	// ORDER BY (its peers).
	peers bool

	pending *buffer          // buffered input rows that have not been evaluated yet
	last    []*column.Vector // keys of the last processed row, or nil
	ranks   streamedRanks
	part    *rowFile // spilled prefix of the current partition, or nil
	ended   bool
	queue   []streamedRows
}

// streamedCall is a window function with its state.
type streamedCall struct {
	*windowCall
	how streamingMode
	acc accum.Accumulator
	// in and passes are the arguments and FILTER bitmap (nil means all rows) of the current batch.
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
	totals []*column.Vector // result of each whole-partition aggregate, as a single-row vector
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
	for _, r := range w.queue {
		r.file.Close()
	}
	w.part, w.queue = nil, nil
}

func (w *windowStream) Next() (*column.Batch, error) {
	for {
		if len(w.queue) > 0 {
			b, err := w.queue[0].next()
			if b != nil || err != nil {
				return b, err
			}
			w.queue = w.queue[1:]
			continue
		}
		if w.ended {
			return nil, nil
		}
		if err := w.read(); err != nil {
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
		out.Cols = append(out.Cols, column.NewConst(v.Value(0), b.N))
	}
	return out
}

// read reads more input and evaluates the window functions for the next rows.
func (w *windowStream) read() error {
	if err := w.rt.Check(); err != nil {
		return err
	}
	for most := 4 * w.rt.BlockBytes(); ; most *= 2 {
		for !w.ended && (w.pending == nil || w.pending.Held < most) {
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
		if w.pending == nil {
			return nil
		}
		if done, err := w.compute(w.pending.Batch); done || err != nil {
			return err
		}
	}
}

// compute processes buffered rows, holding back the last peer group if frames depend on it and it
// may be incomplete. It returns false if it needs more input to make progress.
func (w *windowStream) compute(in *column.Batch) (bool, error) {
	if in.N == 0 {
		return true, w.endPartition()
	}
	keys, err := w.sort.sortKeys(w.rt, in)
	if err != nil {
		return false, err
	}
	o, n := order.Sort(in.N, keys), in.N
	parts, peers := o.Starts(len(w.sort.node.PartitionBy)), o.Starts(len(keys))
	if w.peers && !w.ended {
		if n = int(peers[len(peers)-2]); n == 0 {
			return false, nil
		}
	}
	if err := w.partitions(in.Slice(0, n), keys, cutStarts(parts, n), cutStarts(peers, n)); err != nil {
		return false, err
	}
	old := w.pending
	w.pending = newBuffer(w.rt, vectorTypes(in.Cols))
	if n < in.N {
		err = w.pending.Add(in.Slice(n, in.N))
	}
	old.Drop()
	return true, err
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

// partitions evaluates the functions for the rows of one or more partitions. The first partition
// may have started in an earlier batch.
func (w *windowStream) partitions(in *column.Batch, keys []order.Key, parts, peers []uint32) error {
	samePartition, samePeers := w.continuesGroup(keys, len(w.sort.node.PartitionBy)), w.continuesGroup(keys, len(keys))
	w.last = make([]*column.Vector, len(keys))
	for i, k := range keys {
		w.last[i] = column.New(k.Vec.Type, 1)
		kernel.AppendRow(w.last[i], k.Vec, in.N-1)
	}
	for i := range w.calls {
		c := &w.calls[i]
		var err error
		if c.in, c.passes, err = c.arguments(w.rt, in); err != nil {
			return err
		}
	}
	for p := 1; p < len(parts); p++ {
		if p > 1 || !samePartition {
			if err := w.endPartition(); err != nil {
				return err
			}
			w.beginPartition()
		}
		first, _ := slices.BinarySearch(peers, parts[p-1])
		last, _ := slices.BinarySearch(peers, parts[p])
		if err := w.partition(in, peers[first:last+1], p == 1 && samePeers, p+1 < len(parts) || w.ended); err != nil {
			return err
		}
	}
	if w.ended {
		return w.endPartition()
	}
	return nil
}

func (w *windowStream) beginPartition() {
	w.ranks = streamedRanks{}
	for i := range w.calls {
		if c := &w.calls[i]; c.how != streamedRank {
			c.acc = c.node.Agg.Spec.New()
			c.acc.Grow(1)
		}
	}
}

// partition evaluates consecutive rows of one partition. peers holds the boundaries of their peer
// groups. samePeers is true if the first group continues from the previous call, and whole is true
// if the rows reach the end of the partition.
func (w *windowStream) partition(in *column.Batch, peers []uint32, samePeers, whole bool) error {
	from, to := int(peers[0]), int(peers[len(peers)-1])
	out := &column.Batch{N: to - from, Cols: slices.Clone(in.Slice(from, to).Cols)}
	ranks := w.ranks
	for i := range w.calls {
		c := &w.calls[i]
		var v *column.Vector
		var err error
		switch c.how {
		case streamedRank:
			ranks = w.ranks
			v = ranks.evaluate(c.node.Func, peers, samePeers)
		case streamedRunning:
			v, err = c.running(peers, w.rt.aggLimits())
		default:
			err = c.fold(from, to, w.rt.Check)
		}
		if err != nil {
			return err
		}
		if v != nil {
			out.Cols = append(out.Cols, v)
		}
	}
	w.ranks = ranks
	switch {
	case w.calls[len(w.calls)-1].how != streamedTotal:
		w.queue = append(w.queue, streamedRows{rows: batchScan{Batch: out}})
		return nil
	case whole && w.part == nil:
		totals, err := w.totals()
		w.queue = append(w.queue, streamedRows{rows: batchScan{Batch: withTotals(out, totals)}})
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

// endPartition finishes a spilled partition.
func (w *windowStream) endPartition() error {
	if w.part == nil {
		return nil
	}
	r := streamedRows{file: w.part}
	w.part = nil
	var err error
	if r.totals, err = w.totals(); err != nil {
		r.file.Close()
		return err
	}
	w.queue = append(w.queue, r)
	return r.file.Open()
}

// totals finalizes the aggregates whose frame is the entire partition.
func (w *windowStream) totals() (out []*column.Vector, err error) {
	for i := range w.calls {
		if c := &w.calls[i]; c.how == streamedTotal && err == nil {
			v := column.New(c.node.Typ, 1)
			err = c.node.Agg.Spec.Final(c.acc, 0, 1, v, w.rt.aggLimits())
			out = append(out, v)
		}
	}
	return out, err
}
