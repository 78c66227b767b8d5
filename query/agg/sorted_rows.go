package agg

import (
	"cmp"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/fn/pinotfn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/order"
)

// sortedDef completes the definition of a Pinot aggregate that needs all rows of a group. prepare
// validates the constant arguments and returns the function that reads the rows.
func sortedDef(d definition, prepare func(*Spec) (pinotfn.Finalizer, error)) *definition {
	d.pinotOnly = true
	d.params = func(s *Spec, params []column.Value) ([]column.Value, error) {
		_, err := prepare(&Spec{Name: s.Name, Args: s.Args, Params: params})
		return params, err
	}
	d.states = func(s *Spec) (lists []schema.Type) {
		for _, t := range s.Args {
			lists = append(lists, t.Elem().AsList())
		}
		return lists
	}
	d.open = func(s *Spec) accum.Accumulator {
		a := &sortedRows{spec: s, prepare: prepare}
		a.dropRows()
		return a
	}
	return &d
}

// SortsRows reports whether the state of the aggregate is a copy of its input rows.
func (s *Spec) SortsRows() bool {
	_, ok := s.WithoutDistinct().New().(*sortedRows)
	return ok
}

// sortedRows collects the rows of each group, and passes them to a pinotfn.Finalizer in the order of
// their first argument. It skips a row if that argument is NULL, and unnests it if it is an array. The
// state is one list per argument.
type sortedRows struct {
	spec    *Spec
	prepare func(*Spec) (pinotfn.Finalizer, error)
	cols    []*column.Vector // the arguments of all groups
	// unique owns cols if the aggregate ignores duplicates, and is nil otherwise. Its first key is the group.
	unique   *kernel.RowTable
	last     []uint32 // per group: 1-based index of its last row, or 0
	previous []uint32 // per row: 1-based index of the group's previous row, or 0
}

func (a *sortedRows) dropRows() {
	clear(a.last)
	a.cols, a.previous = nil, nil
	keys := []schema.Type{schema.Int32}
	for _, t := range a.spec.Args {
		a.cols, keys = append(a.cols, column.New(t.Elem(), 0)), append(keys, t.Elem())
	}
	if a.spec.DistinctInput() {
		a.unique = kernel.NewRowTable(keys)
	}
}

func (a *sortedRows) Grow(n int) { a.last = accum.Extend(a.last, n) }

func (a *sortedRows) Bytes() int64 {
	links := 4 * int64(cap(a.last)+cap(a.previous))
	if a.unique != nil {
		return links + a.unique.Bytes()
	}
	return links + column.MemoryBytes(a.cols)
}

// Growth implements Grower.
func (a *sortedRows) Growth(groups, rows int) int64 {
	n := accum.ExtendGrowth(cap(a.last), groups, 4) + accum.ExtendGrowth(cap(a.previous), len(a.previous)+rows, 4)
	if a.unique != nil {
		return n + a.unique.Growth(rows)
	}
	for _, v := range a.cols {
		n += kernel.VectorGrowth(v, rows)
	}
	return n
}

// Entries implements Grower.
func (a *sortedRows) Entries() int { return len(a.previous) }

// Update accepts lists for any argument, so that it can also merge states.
func (a *sortedRows) Update(groups []uint32, n int, args []*column.Vector) error {
	const step = 4096 // bounds the copies, because a list can have any length
	args = slices.Clone(args)
	for k, v := range args {
		args[k] = flat(v)
	}
	var rows, elems []uint32
	for i := range n {
		values, from, to := args[0], uint32(i), uint32(i+1)
		if values.IsNull(i) {
			continue
		}
		if values.Kind() == schema.KindList {
			values, from, to = values.Elems, values.Offsets[i], values.Offsets[i+1]
		}
		for j := from; j < to; j++ {
			if values.IsNull(int(j)) {
				continue
			}
			if rows, elems = append(rows, uint32(i)), append(elems, j); len(rows) == step {
				a.add(groups, args, rows, elems)
				rows, elems = rows[:0], elems[:0]
			}
		}
	}
	a.add(groups, args, rows, elems)
	return nil
}

// add adds the given rows of args. Of an argument that is a list, it takes the elements at elems instead.
func (a *sortedRows) add(groups []uint32, args []*column.Vector, rows, elems []uint32) {
	if len(rows) == 0 {
		return
	}
	owners := make([]int32, len(rows))
	for i, row := range rows {
		owners[i] = int32(accum.Group(groups, int(row)))
	}
	keys := []*column.Vector{{Type: schema.Int32, N: len(rows), Int32s: owners}}
	for _, v := range args {
		picked := &column.Vector{}
		if v.Kind() == schema.KindList {
			kernel.Gather(v.Elems, elems, picked)
		} else {
			kernel.Gather(v, rows, picked)
		}
		keys = append(keys, picked)
	}
	if a.unique != nil {
		a.unique.Number(keys, make([]uint32, len(rows)))
		kept := a.unique.Rows()
		owners, a.cols = kept[0].Int32s[len(a.previous):a.unique.Len()], kept[1:]
	} else {
		for k, v := range a.cols {
			v.Extend(keys[1+k])
		}
	}
	for _, g := range owners {
		a.previous = append(a.previous, a.last[g])
		a.last[g] = uint32(len(a.previous))
	}
}

func (a *sortedRows) Merge(groups []uint32, n int, states []*column.Vector) error {
	if err := a.spec.checkStates(groups, n, states); err != nil || n == 0 {
		return err
	}
	offsets := flat(states[0]).Offsets[:n+1]
	for k, v := range states {
		if v = flat(v); v.Elems == nil || v.Elems.Kind() != a.cols[k].Kind() || !slices.Equal(v.Offsets[:n+1], offsets) {
			return accum.ErrCorruptState
		}
	}
	return a.Update(groups, n, states)
}

// rowsOf returns the rows of group g in input order, which is often sorted already. It reuses buf.
func (a *sortedRows) rowsOf(g int, buf []uint32) []uint32 {
	rows := buf[:0]
	for row := a.last[g]; row != 0; row = a.previous[row-1] {
		rows = append(rows, row-1)
	}
	slices.Reverse(rows)
	return rows
}

func (a *sortedRows) State(from, to int, dst []*column.Vector) error {
	var rows []uint32
	for g := from; g < to; g++ {
		rows = a.rowsOf(g, rows)
		for k, list := range dst[:len(a.cols)] {
			for _, row := range rows {
				list.Elems.AppendFrom(a.cols[k], int(row))
			}
			list.Offsets = append(list.Offsets, uint32(list.Elems.N))
			list.N++
		}
	}
	return nil
}

// Evict implements Collector.
func (a *sortedRows) Evict(batchRows int, f func(groups []uint32, cols []*column.Vector) error) error {
	defer a.dropRows()
	groups := a.previous // each link is replaced by the group of its row
	for g, row := range a.last {
		for row != 0 {
			at := row - 1
			row, groups[at] = a.previous[at], uint32(g)
		}
	}
	all := &column.Batch{N: len(groups), Cols: a.cols}
	for from := 0; from < all.N; from += batchRows {
		to := min(from+batchRows, all.N)
		if err := f(groups[from:to], all.Slice(from, to).Cols); err != nil {
			return err
		}
	}
	return nil
}

func (a *sortedRows) Final(from, to int, dst *column.Vector) error {
	return a.final(from, to, dst, Limits{})
}

func (a *sortedRows) final(from, to int, dst *column.Vector, limits Limits) error {
	var rows []uint32
	group := &memoryGroup{groupLimits: groupLimits{limits}, cols: a.cols}
	return a.finalizeEach(from, to, dst, limits, func(g int, finalize pinotfn.Finalizer) (err error) {
		rows = a.rowsOf(g, rows)
		if group.rows, err = sortRows(a.cols[0], rows, limits); err != nil {
			return err
		}
		return finalize(group, dst)
	})
}

// FinalSorted implements SortCollector.
func (a *sortedRows) FinalSorted(next func() (*column.Batch, error), n int, dst *column.Vector, limits Limits) error {
	group := &evictedGroup{groupLimits: groupLimits{limits}, next: next, batch: &column.Batch{}}
	return a.finalizeEach(0, n, dst, limits, func(g int, finalize pinotfn.Finalizer) error {
		group.id = int64(g)
		err := finalize(group, dst)
		return cmp.Or(group.err, err)
	})
}

// finalizeEach calls f for groups from..to-1 and charges their results. A result can be much larger than
// its state, as the Bloom filter of IDSET is.
func (a *sortedRows) finalizeEach(from, to int, dst *column.Vector, limits Limits, f func(int, pinotfn.Finalizer) error) error {
	finalize, err := a.prepare(a.spec)
	dst.ChargeTo(limits.Memory)
	for g := from; g < to && err == nil; g++ {
		err = cmp.Or(f(g, finalize), dst.Settle(), limits.check())
	}
	return err
}

// sortRows returns rows in the order of their values in v. It may reorder its argument.
func sortRows(v *column.Vector, rows []uint32, limits Limits) ([]uint32, error) {
	// A radix sort has a high fixed cost and needs memory, but it is faster for a large group.
	if scratch := int64(len(rows))*order.BytesPerRow + int64(len(v.Data)); len(rows) < 1024 || limits.Memory.UnderPressure(scratch) {
		var err error
		var comparisons uint16
		slices.SortFunc(rows, func(i, j uint32) int {
			if comparisons++; comparisons == math.MaxUint16 && err == nil {
				err = limits.check()
			}
			if err != nil {
				return 0 // ends the sort quickly
			}
			return kernel.CompareRows(v, int(i), v, int(j))
		})
		return rows, err
	}
	values := &column.Vector{}
	kernel.Gather(v, rows, values)
	sorted, err := order.SortChecked(len(rows), []order.Key{{Vec: values}}, limits.Check)
	if err != nil || sorted.Rows == nil {
		return rows, err
	}
	for i, at := range sorted.Rows {
		sorted.Rows[i] = rows[at]
	}
	return sorted.Rows, nil
}

// groupLimits is the part of pinotfn.Group that does not depend on where the rows are.
type groupLimits struct{ limits Limits }

// Check implements pinotfn.Group.
func (l groupLimits) Check(bytes int64) error { return l.limits.checkSize(bytes) }

// InTurn implements pinotfn.Group.
func (l groupLimits) InTurn(work func()) error { return l.limits.Memory.InTurn(work) }

// memoryGroup is a group whose rows are in memory.
type memoryGroup struct {
	groupLimits
	cols []*column.Vector
	rows []uint32 // the unread rows of cols
}

// Next implements pinotfn.Group.
func (g *memoryGroup) Next() (args []*column.Vector, i int) {
	if len(g.rows) == 0 {
		return nil, 0
	}
	i, g.rows = int(g.rows[0]), g.rows[1:]
	return g.cols, i
}

// evictedGroup reads group id from the input of FinalSorted. Rows from different evictions may be duplicates.
type evictedGroup struct {
	groupLimits
	id    int64
	next  func() (*column.Batch, error)
	batch *column.Batch // nil at the end
	at    int
	err   error
}

// Next implements pinotfn.Group. It skips the unread rows of earlier groups.
func (g *evictedGroup) Next() (args []*column.Vector, i int) {
	for g.batch != nil && g.err == nil {
		if g.at == g.batch.N {
			g.batch, g.err = g.next()
			g.at = 0
			continue
		}
		id := g.batch.Cols[0].Int64s[g.at]
		if id > g.id {
			break
		}
		if g.at++; id == g.id {
			return g.batch.Cols[1:], g.at - 1
		}
	}
	return nil, 0
}
