package rel

import (
	"cmp"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
)

// maxMemoBytes limits the memoized results of a correlated subquery.
const maxMemoBytes = 16 << 20

// subquery is the execution state of a subquery expression. An uncorrelated subquery is computed
// once and cached. A correlated one runs per outer row and, if memoizes is set, caches its
// results by the outer values that it reads.
type subquery struct {
	q    *query
	node *plan.Subquery
	plan *subplan
	refs []outerKey
	// perRow is true if the subquery is evaluated for each input row (see forRow), and false if one
	// result serves all rows (see once).
	perRow bool
	// memoizes is true if the result depends only on the values of refs.
	memoizes bool

	// done caches the result of a subquery that is not evaluated per row. It is valid while
	// epoch.now() equals doneAt.
	done   *subResult
	epoch  epoch
	doneAt uint64

	memo map[string]*subResult
	held int64 // bytes reserved for memo
	key  []byte
	out  column.Vector

	first []uint32
}

// outerKey identifies a column of an outer row, by the number of query levels up and the column
// index.
type outerKey struct{ depth, index int }

// subResult is a subquery result: value for scalar, EXISTS and ARRAY, or col for ANY and ALL.
type subResult struct {
	value   column.Value
	own     *column.Vector // holds the memory of a scalar value
	col     *column.Vector
	keys    *join.Table // hash table over col, for = ANY and <> ALL
	hasNull bool
	// types is set if keys holds records, or arrays of them. A value with other field types cannot be looked up there.
	types *kernel.KeyTypes
}

// bytes estimates the memory of a memoized result.
func (r *subResult) bytes() int64 {
	const overhead = 768 // the struct, its vector and its entry in the map
	n := overhead + int64(len(r.value.B))
	if list := cmp.Or(r.col, r.value.List); list != nil {
		n += list.MemoryBytes()
	}
	if r.keys != nil {
		n += r.keys.Bytes()
	}
	return n
}

func newSubquery(h *hooks, sq *plan.Subquery) (*subquery, error) {
	s := &subquery{q: h.q, node: sq, memo: map[string]*subResult{}}
	w := walker{}
	w.node(sq.Plan, 1)
	s.refs, s.memoizes = w.refs, !sq.PerCall && !w.volatile && len(w.workTables) == 0
	// As in PostgreSQL, even a volatile subquery is rerun only when an outer row that it references
	// changes.
	if s.perRow = sq.PerCall || w.nearest() == 1 || w.nearest() > 1 && s.memoizes; !s.perRow {
		s.epoch = (&builder{q: h.q, sub: h.sub}).epoch(max(w.nearest()-1, 0), w.workTables)
	}
	s.plan = &subplan{q: h.q, parent: h.sub, repeats: len(s.refs) > 0 || sq.PerCall, perCall: sq.PerCall}
	if call := h.sub.enclosingCall(); call != nil && w.volatile {
		s.epoch = append(s.epoch, &call.runs)
	}
	return s, s.plan.build(sq.Plan)
}

// once returns the result of a subquery that is the same for all rows of the enclosing operator.
func (s *subquery) once() (*subResult, error) {
	if s.done != nil && s.doneAt == s.epoch.now() {
		return s.done, nil
	}
	r, err := s.run(nil, 0)
	if err != nil {
		return nil, err
	}
	s.done, s.doneAt = r, s.epoch.now()
	return r, nil
}

// forRow returns the result for a row of the enclosing operator.
func (s *subquery) forRow(in *column.Batch, i int) (*subResult, error) {
	if !s.memoizes {
		return s.run(in, i)
	}
	size := int64(0) // of the key, roughly
	for _, r := range s.refs {
		v, row, ok := s.outerColumn(r, in, i)
		if !ok {
			return s.run(in, i)
		}
		if size += int64(fn.TextBytes(v, row, row+1)); size > maxMemoBytes {
			return s.run(in, i)
		}
	}
	// Thousands of subqueries can share one wide value, so a wide key is reserved, and its buffer is not kept.
	if size > fn.SmallBytes {
		scratch := 3 * size // the buffer as it grows, and its copy
		if s.q.Mem.UnderPressure(scratch) {
			return s.run(in, i)
		}
		if err := s.q.Ctx.Memory.Reserve(scratch); err != nil {
			return nil, err
		}
		defer func() {
			s.key = nil
			s.q.Ctx.Memory.Release(scratch)
		}()
	}
	s.key = s.key[:0]
	for _, r := range s.refs {
		v, row, _ := s.outerColumn(r, in, i)
		s.key = appendMemoKey(s.key, v, row)
	}
	if r, ok := s.memo[string(s.key)]; ok {
		return r, nil
	}
	key := string(s.key)
	r, err := s.run(in, i)
	if err != nil {
		return nil, err
	}
	return r, s.memoize(key, r)
}

// outerColumn returns the vector and the row that r refers to, if the enclosing operator is at row i of in.
func (s *subquery) outerColumn(r outerKey, in *column.Batch, i int) (v *column.Vector, row int, ok bool) {
	if r.depth == 1 {
		return in.Cols[r.index], i, true
	}
	return s.plan.parent.outerColumn(r.depth-1, r.index)
}

// memoize caches a result. It empties the cache first if the result does not fit.
func (s *subquery) memoize(key string, r *subResult) error {
	size := int64(len(key)) + r.bytes()
	if !s.memoFits(size) {
		s.q.Mem.Release(s.held)
		s.memo, s.held = map[string]*subResult{}, 0
		if !s.memoFits(size) {
			return s.q.Mem.Reserve(0) // returns the freed memory to the statement's account
		}
	}
	s.memo[key], s.held = r, s.held+size
	return s.q.Mem.Reserve(size)
}

// memoFits reports whether the cache may grow by size bytes. A small cache survives memory pressure, which can
// last for the rest of the statement: without it, a subquery over a few distinct values would run for every row.
func (s *subquery) memoFits(size int64) bool {
	if !s.q.Mem.UnderPressure(size) {
		return s.held+size <= maxMemoBytes
	}
	return s.held+size <= s.q.BlockBytes() && s.q.Mem.Check(size) == nil
}

// appendMemoKey appends row i of v to a cache key. Values that are equal but that a subquery can tell
// apart, such as 1.5 and 1.50, or '1 day' and '24 hours', get different keys.
func appendMemoKey(key []byte, v *column.Vector, i int) []byte {
	if kernel.EqualImpliesIdentical(v.Type) {
		return kernel.AppendKey(key, v, i)
	}
	return column.AppendValueOf(key, v.Value(i))
}

// run runs the plan for an outer row.
func (s *subquery) run(in *column.Batch, i int) (*subResult, error) {
	switch s.node.Kind {
	case plan.SubqueryScalar:
		return s.runScalar(in, i)
	case plan.SubqueryExists:
		found := false
		err := s.plan.run(in, i, func(*column.Batch) (bool, error) {
			found = true
			return false, nil
		})
		return &subResult{value: column.BoolValue(found)}, err
	}
	return s.runList(in, i)
}

func (s *subquery) runScalar(in *column.Batch, i int) (*subResult, error) {
	r := &subResult{value: column.NullValue(s.node.Typ)}
	n := 0
	err := s.plan.run(in, i, func(b *column.Batch) (bool, error) {
		if n += b.N; n > 1 {
			return false, sqlerr.New(sqlerr.CardinalityViolation, "more than one row returned by a subquery used as an expression")
		}
		r.own = s.q.Ctx.NewConst(b.Cols[0].Value(0), 1)
		r.value = r.own.Value(0)
		return true, nil
	})
	return r, err
}

// runList runs an ARRAY, ANY or ALL subquery for row i of in, and collects its output column.
func (s *subquery) runList(in *column.Batch, i int) (*subResult, error) {
	r := &subResult{col: column.NewCharged(s.q.Ctx.Memory, s.node.Plan.Columns()[0].Type, 0)}
	err := s.plan.run(in, i, func(b *column.Batch) (bool, error) {
		kernel.Concat(r.col, b.Cols[0])
		return true, nil
	})
	if err != nil {
		return nil, err
	}
	if s.node.Kind == plan.SubqueryArray {
		r.value = column.Value{Type: s.node.Typ, List: r.col}
		return r, pgtype.CheckShape(r.col)
	}
	r.hasNull = r.col.HasNulls()
	if !s.equality() {
		return r, nil
	}
	if r.col.Type.ID == schema.TypeRecord {
		r.types = &kernel.KeyTypes{}
		for k := range r.col.N {
			if !r.types.Add(r.col.Value(k)) {
				return r, nil
			}
			r.col.AbortIfCanceled()
		}
	}
	reserve := s.q.Mem.Reserve
	if len(s.refs) > 0 {
		reserve = s.q.Mem.Check // a correlated result is short-lived unless it is memoized
	}
	if err := reserve(join.MaxBuildBytes(r.col.N)); err != nil {
		return nil, err
	}
	r.keys = join.Build(&column.Batch{N: r.col.N, Cols: []*column.Vector{r.col}}, []int{0})
	return r, nil
}

// equality reports whether this is an = ANY or <> ALL that a hash lookup can evaluate.
func (s *subquery) equality() bool {
	sameKind := s.node.Arg != nil && s.node.Arg.Type().Kind() == s.node.Plan.Columns()[0].Type.Kind()
	padded := s.node.Arg != nil && s.node.Arg.Type().ID == schema.TypeChar
	if !sameKind || padded || s.node.Op == nil {
		return false
	}
	return s.node.Kind == plan.SubqueryAny && s.node.Op.Name == "=" ||
		s.node.Kind == plan.SubqueryAll && s.node.Op.Name == "<>"
}

// quantifyAll evaluates the ANY or ALL comparison for each of the n rows of arg against the same
// subquery result r.
func (s *subquery) quantifyAll(r *subResult, arg *column.Vector, n int, sel column.Bitmap) (*column.Vector, error) {
	if r.keys != nil && r.types == nil && r.col.N > 0 {
		return s.lookUpAll(r, arg, n), nil
	}
	s.out.Reset(schema.Bool)
	for i := range n {
		if sel != nil && !sel.Get(i) {
			s.out.AppendNull()
			continue
		}
		v, err := s.quantify(r, arg.Value(i))
		if err != nil {
			return nil, err
		}
		s.out.Append(v)
	}
	return &s.out, nil
}

// quantify evaluates x op ANY (r) or x op ALL (r) with three-valued logic.
func (s *subquery) quantify(r *subResult, x column.Value) (column.Value, error) {
	all := s.node.Kind == plan.SubqueryAll
	null := column.NullValue(schema.Bool)
	switch {
	case r.col.N == 0:
		return column.BoolValue(all), nil
	case x.Null && !s.node.Op.NullCall:
		return null, nil
	case r.keys != nil && (r.types == nil || r.types.Add(x)):
		return s.lookUp(r, x, all), nil
	}
	if err := s.q.Ctx.Canceled(); err != nil {
		return null, err
	}
	var res column.Vector
	args := []*column.Vector{s.q.Ctx.NewConst(x, r.col.N), r.col}
	if err := s.node.Op.Eval(s.q.Ctx, args, r.col.N, nil, &res); err != nil {
		return null, err
	}
	unknown := false
	for k := range r.col.N {
		switch {
		case res.IsNull(k) || r.col.IsNull(k) && !s.node.Op.NullCall:
			unknown = true
		case (res.Value(k).I != 0) != all:
			return column.BoolValue(!all), nil
		}
	}
	if unknown {
		return null, nil
	}
	return column.BoolValue(all), nil
}

func (s *subquery) lookUp(r *subResult, x column.Value, all bool) column.Value {
	var first [1]uint32
	r.keys.First([]*column.Vector{column.NewConst(x, 1)}, first[:])
	switch {
	case first[0] != join.None:
		return column.BoolValue(!all)
	case r.hasNull:
		return column.NullValue(schema.Bool)
	}
	return column.BoolValue(all)
}

// lookUpAll evaluates = ANY or <> ALL for n rows of arg by probing the hash table of the subquery
// result r. arg may contain NULLs.
func (s *subquery) lookUpAll(r *subResult, arg *column.Vector, n int) *column.Vector {
	all := s.node.Kind == plan.SubqueryAll
	s.first = rowsOf(s.first, n)
	r.keys.First([]*column.Vector{arg}, s.first)
	s.out.Reset(schema.Bool)
	s.out.Resize(n)
	for i, f := range s.first {
		s.out.Bools[i] = (f != join.None) != all
		if f == join.None && (r.hasNull || arg.IsNull(i)) {
			s.out.SetNull(i)
		}
	}
	return &s.out
}
