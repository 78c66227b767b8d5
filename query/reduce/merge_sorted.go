package reduce

import (
	"bytes"
	"container/heap"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// Runs is a streaming k-way merge of sorted runs. It buffers one batch per run.
type Runs struct {
	keys  []SortKey
	heap  runHeap
	ready bool
	all   []*run
}

// run is a cursor over one sorted input of a k-way merge.
type run struct {
	number int
	next   func() (*column.Batch, error)
	batch  *column.Batch
	keys   [][]byte
	at     int
}

// runHeap is a min-heap on each run's next row. Earlier runs win ties.
type runHeap []*run

func (h runHeap) Len() int { return len(h) }
func (h runHeap) Less(i, j int) bool {
	if c := bytes.Compare(h[i].keys[h[i].at], h[j].keys[h[j].at]); c != 0 {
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
	r := &Runs{keys: keys}
	for i, next := range sources {
		r.all = append(r.all, &run{number: i, next: next})
	}
	return r
}

// advance reads the run's next non-empty batch. It returns false if the run is exhausted.
func (r *run) advance(keys []SortKey) (bool, error) {
	for {
		b, err := r.next()
		if err != nil || b == nil {
			return false, err
		}
		if b.N > 0 {
			r.batch, r.keys, r.at = b, rowKeys(b, keys), 0
			return true, nil
		}
	}
}

func (r *Runs) start() error {
	r.ready = true
	for _, x := range r.all {
		more, err := x.advance(r.keys)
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

// Next returns the next rows, at most n; nil at the end.
func (r *Runs) Next(n int) (*column.Batch, error) {
	if !r.ready {
		if err := r.start(); err != nil {
			return nil, err
		}
	}
	var rows []pickedRow
	for len(r.heap) > 0 && len(rows) < n {
		top := r.heap[0]
		rows = append(rows, pickedRow{top.batch, top.at})
		if top.at++; top.at == top.batch.N {
			more, err := top.advance(r.keys)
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

// source is a sorted batch that is being merged.
type source struct {
	batch int
	at    uint32 // position of the next row in the concatenation of all batches
	keys  [][]byte
}

// sources is a heap with the source of the smallest next row on top; among
// equal rows the earlier batch comes first.
type sources []*source

func (s sources) Len() int { return len(s) }

func (s sources) Less(i, j int) bool {
	if c := bytes.Compare(s[i].keys[0], s[j].keys[0]); c != 0 {
		return c < 0
	}
	return s[i].batch < s[j].batch
}

func (s sources) Swap(i, j int) { s[i], s[j] = s[j], s[i] }

func (s *sources) Push(x any) { *s = append(*s, x.(*source)) }

func (s *sources) Pop() any {
	last := (*s)[len(*s)-1]
	*s = (*s)[:len(*s)-1]
	return last
}

// MergeSorted merges batches that are each sorted by keys and returns the
// first limit rows (all when negative); nil for no batches.
func MergeSorted(batches []*column.Batch, keys []SortKey, limit int64) *column.Batch {
	all := Concat(batches)
	if all == nil {
		return nil
	}
	var h sources
	at := 0
	for i, b := range batches {
		if b.N > 0 {
			h = append(h, &source{batch: i, at: uint32(at), keys: rowKeys(b, keys)})
		}
		at += b.N
	}
	heap.Init(&h)
	var order []uint32
	for len(h) > 0 && (limit < 0 || int64(len(order)) < limit) {
		s := h[0]
		order = append(order, s.at)
		s.at++
		if s.keys = s.keys[1:]; len(s.keys) == 0 {
			heap.Pop(&h)
			continue
		}
		heap.Fix(&h, 0)
	}
	return Take(all, order)
}
