package reduce

import (
	"container/heap"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// Runs is a streaming k-way merge of sorted runs. It buffers one batch per run.
type Runs struct {
	heap  runHeap
	ready bool
	all   []*run
}

// run is a cursor over one sorted input of a k-way merge.
type run struct {
	number int
	next   func() (*column.Batch, error)
	batch  *column.Batch
	keys   []SortKey
	at     int
}

// runHeap is a min-heap on each run's next row. Earlier runs win ties.
type runHeap []*run

func (h runHeap) Len() int { return len(h) }
func (h runHeap) Less(i, j int) bool {
	if c := compareRows(h[i].batch, h[i].at, h[j].batch, h[j].at, h[i].keys); c != 0 {
		return c < 0
	}
	return h[i].number < h[j].number
}
func (h runHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *runHeap) Push(x any)   { *h = append(*h, x.(*run)) }
func (h *runHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

// NewRuns merges sources, each of which returns nil at its end. Sources must not reuse their
// batches.
func NewRuns(keys []SortKey, sources []func() (*column.Batch, error)) *Runs {
	r := &Runs{}
	for i, next := range sources {
		r.all = append(r.all, &run{number: i, next: next, keys: keys})
	}
	return r
}

// advance reads the run's next non-empty batch. It returns false if the run is exhausted.
func (r *run) advance() (bool, error) {
	for {
		b, err := r.next()
		if err != nil || b == nil {
			return false, err
		}
		if b.N > 0 {
			r.batch, r.at = b, 0
			return true, nil
		}
	}
}

func (r *Runs) start() error {
	r.ready = true
	for _, x := range r.all {
		more, err := x.advance()
		if err != nil {
			return err
		}
		if more {
			r.heap = append(r.heap, x)
		}
	}
	heap.Init(&r.heap)
	return nil
}

// pickedRow identifies an input row that the merge has chosen for output.
type pickedRow struct {
	batch *column.Batch
	row   int
}

// Next returns the next rows, at most n; nil at the end. The result ends where the batch of a run does,
// so that it is no larger than the buffered batches together.
func (r *Runs) Next(n int) (*column.Batch, error) {
	if !r.ready {
		if err := r.start(); err != nil {
			return nil, err
		}
	}
	var rows []pickedRow
	for batchEnded := false; !batchEnded && len(r.heap) > 0 && len(rows) < n; {
		top := r.heap[0]
		rows = append(rows, pickedRow{top.batch, top.at})
		if top.at++; top.at == top.batch.N {
			batchEnded = true
			more, err := top.advance()
			if err != nil {
				return nil, err
			}
			if !more {
				heap.Pop(&r.heap)
				continue
			}
		}
		heap.Fix(&r.heap, 0)
	}
	if len(rows) == 0 {
		return nil, nil
	}
	out := &column.Batch{N: len(rows)}
	for k, v := range rows[0].batch.Cols {
		dst := column.New(v.Type, len(rows))
		for _, p := range rows {
			kernel.AppendRow(dst, p.batch.Cols[k], p.row)
		}
		out.Cols = append(out.Cols, dst)
	}
	return out, nil
}
