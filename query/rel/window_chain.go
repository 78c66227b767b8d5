package rel

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/reduce"
)

// windowChain evaluates window functions over input that neither fits in memory nor can be
// hash-partitioned. It chains an external sort and a windowStream for each ordering.
type windowChain struct {
	first   *sorter
	last    operator
	numbers []int // for each result column, the index of its window function call
}

// streams reports whether a windowChain can evaluate all calls.
func (w *windows) streams() bool {
	for i := range w.sorts {
		if slices.ContainsFunc(w.sorts[i].calls, func(c windowCall) bool { return c.streams() == notStreamed }) {
			return false
		}
	}
	return w.top == nil
}

// beginStream switches w to external sorting: it creates a windowChain and moves the rows buffered
// so far into the chain's first sorter.
func (w *windows) beginStream() error {
	c := &windowChain{}
	w.chain = c
	types := slices.Clone(w.types)
	var input operator = emptyOperator{}
	for i := range w.sorts {
		s := &w.sorts[i]
		sorted := newWindowSorter(w.rt, s, input, types)
		if c.first == nil {
			c.first, sorted.buf = sorted, newBuffer(w.rt, sorted.types)
		}
		stream := newWindowStream(w.rt, sorted, s)
		for _, call := range stream.calls {
			c.numbers, types = append(c.numbers, call.number), append(types, call.node.Typ)
		}
		c.last, input = stream, stream
	}
	return w.rows.DrainTo(c.first.addKeyed)
}

func newWindowSorter(rt *queryRuntime, w *windowSort, input operator, types []schema.Type) *sorter {
	s := &sorter{rt: rt, input: input, width: len(types), keys: w.keys, limit: -1, types: slices.Clone(types)}
	for i, p := range w.keys {
		k := reduce.SortKey{Col: len(s.types)}
		if i -= len(w.node.PartitionBy); i >= 0 {
			k.Desc, k.NullsFirst = w.node.OrderBy[i].Desc, w.node.OrderBy[i].NullsFirst
		}
		s.types, s.order = append(s.types, p.Type()), append(s.order, k)
	}
	return s
}

// next returns the next batch, with the result columns in call order.
func (c *windowChain) next() (*column.Batch, error) {
	b, err := c.last.Next()
	if b == nil || err != nil {
		return nil, err
	}
	width := len(b.Cols) - len(c.numbers)
	cols := slices.Clone(b.Cols)
	for i, n := range c.numbers {
		cols[width+n] = b.Cols[width+i]
	}
	return &column.Batch{N: b.N, Cols: cols}, nil
}

func (c *windowChain) close() {
	if c != nil {
		c.last.Close()
	}
}
