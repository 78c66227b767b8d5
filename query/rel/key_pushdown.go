package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/plan"
)

// This file pushes keys down into scans of virtual relations, such as the system catalogs. A
// catalog relation can have a million rows when a statement needs only the fifty that describe one
// table. A scan collects keys from its own predicates and from joins above it, and looks them up if
// the relation supports that. Pushdown is best effort, so predicates and joins are still evaluated.

// maxKeys is the maximum number of keys that a join pushes down.
const maxKeys = 4096

// keyFilterable is an operator that supports key pushdown.
type keyFilterable interface {
	// weight estimates the number of rows in the scans below the operator that support key lookups.
	// A join uses it to decide whether pushing its keys down is worthwhile.
	weight() int
	// limit requests only rows whose column col is in keys, and reports whether the filter was
	// accepted. It must be called between Open and the first Next.
	limit(col int, keys *column.Vector) bool
}

func weightOf(op operator) int {
	if l, ok := op.(keyFilterable); ok {
		return l.weight()
	}
	return 0
}

// keyFilter restricts a column of a virtual relation to a set of keys.
type keyFilter struct {
	col  int
	keys *column.Vector
}

func (v *virtualScan) weight() int {
	if v.rel.Find == nil {
		return 0
	}
	return v.rel.Rows()
}

func (v *virtualScan) limit(col int, keys *column.Vector) bool {
	if v.rel.Find == nil || col >= len(v.rel.Cols) || !v.rel.Finds(col) {
		return false
	}
	v.limits = append(v.limits, keyFilter{col, keys})
	return true
}

func (f *filter) weight() int { return weightOf(f.input) }
func (f *filter) limit(col int, keys *column.Vector) bool {
	l, ok := f.input.(keyFilterable)
	return ok && l.limit(col, keys)
}

func (r *restartable) weight() int { return weightOf(r.operator) }
func (r *restartable) limit(col int, keys *column.Vector) bool {
	l, ok := r.operator.(keyFilterable)
	return ok && l.limit(col, keys)
}

func (j *joiner) weight() int {
	if j.flipped {
		return 0
	}
	return max(weightOf(j.left), weightOf(j.right))
}

// limit implements keyFilterable. It forwards the keys to the join input that provides column col,
// unless filtering that input could change other rows of the result, as on the nullable side of an
// outer join.
func (j *joiner) limit(col int, keys *column.Vector) bool {
	side, kind, onRight := j.left, j.node.Kind, col >= len(j.leftTypes)
	switch {
	case j.flipped || kind == plan.JoinFull || onRight != (kind == plan.JoinRight) && kind != plan.JoinInner && kind != plan.JoinCross:
		return false
	case onRight && j.node.Asof != nil:
		// In an ASOF join, removing right rows could make a different row the nearest match.
		return false
	case onRight:
		side, col = j.right, col-len(j.leftTypes)
	}
	l, ok := side.(keyFilterable)
	return ok && l.limit(col, keys)
}

func (s *columnSwap) weight() int { return weightOf(s.operator) }
func (s *columnSwap) limit(col int, keys *column.Vector) bool {
	j, ok := s.operator.(*joiner)
	if !ok {
		return false
	}
	if col < s.first {
		col += len(j.leftTypes) + len(j.rightTypes) - s.first
	} else {
		col -= s.first
	}
	return j.limit(col, keys)
}

// sources implements keyFilterable for an operator that passes input columns through, by forwarding
// key filters to its input. cols[i] is the input column of output column i, or -1 if that column is
// computed.
type sources struct {
	input operator
	cols  []int
}

func sourcesOf(input operator, exprs []plan.Expr) sources {
	s := sources{input, make([]int, len(exprs))}
	for i, e := range exprs {
		c, ok := columnOf(e)
		if s.cols[i] = c; !ok {
			s.cols[i] = -1
		}
	}
	return s
}

func (s *sources) weight() int { return weightOf(s.input) }
func (s *sources) limit(col int, keys *column.Vector) bool {
	l, ok := s.input.(keyFilterable)
	return ok && col < len(s.cols) && s.cols[col] >= 0 && l.limit(s.cols[col], keys)
}

// pushKeysRight reads the left input first and pushes its keys into the right input, if the planner
// chose that direction.
func (j *joiner) pushKeysRight() error {
	if j.node.Lookup != plan.RightSide || weightOf(j.right) <= maxKeys {
		return nil
	}
	rows := newBuffer(j.rt, j.leftTypes)
	j.ahead = rows
	for rows.Batch.N <= maxKeys && !j.aheadAll {
		b, err := j.left.Next()
		if err != nil {
			return err
		}
		if b == nil {
			j.aheadAll = true
			break
		}
		if err := rows.Add(&column.Batch{N: b.N, Cols: b.Cols[:len(j.leftTypes)]}); err != nil {
			return err
		}
	}
	j.aheadScan = batchScan{Batch: rows.Batch}
	if !j.aheadAll {
		return nil
	}
	for i, k := range j.node.RightKeys {
		c, ok := columnOf(k)
		if !ok {
			continue
		}
		if rows.Batch.N == 0 { // no right row can match
			j.right.(keyFilterable).limit(c, column.New(k.Type(), 0))
			continue
		}
		keys, err := j.leftKeys[i].Eval(j.rt.Ctx, rows.Batch, nil)
		if err != nil {
			return err
		}
		j.right.(keyFilterable).limit(c, copyVector(keys, rows.Batch.N))
	}
	return nil
}

// pushKeysLeft pushes the join keys of a small build side down into the left input, so that a catalog
// scan there can skip rows without a match.
func (j *joiner) pushKeysLeft() {
	l, ok := j.left.(keyFilterable)
	if !ok || l.weight() <= maxKeys || j.side.rows.N > maxKeys || j.ahead != nil || j.firstLeftBatch != nil || j.ended ||
		j.keepsLeft() || j.node.Kind == plan.JoinAnti && !j.flipped {
		return
	}
	for i, k := range j.node.LeftKeys {
		if c, ok := columnOf(k); ok {
			l.limit(c, j.side.rows.Cols[j.side.keys[i]])
		}
	}
	if j.either != nil {
		if keys := j.either.evaluate(j); keys != nil {
			l.limit(j.either.col, keys)
		}
	}
}

// copyVector returns a copy of the first n rows of v. Expressions reuse their result vectors, so a
// result must be copied to be retained.
func copyVector(v *column.Vector, n int) *column.Vector {
	out := column.New(v.Type, n)
	for i := range n {
		out.AppendFrom(v, i)
	}
	return out
}

// keyEquality is a scan predicate col = value or col = ANY (value), where value reads no column.
type keyEquality struct {
	col   int
	value *eval.Program
	list  bool
}

// keyPick is a non-equality predicate on one column of a virtual relation, such as name LIKE 'a%'.
// The scan evaluates it on the list of that column's values, and then looks up only the rows with a
// matching value.
type keyPick struct {
	col  int
	cond *eval.Program
}

// ownLimits extracts the conjuncts of filter that can drive key lookups.
func (b *builder) ownLimits(filter plan.Expr) (limits []keyEquality, picks []keyPick, err error) {
	conds := []plan.Expr{filter}
	if and, ok := filter.(*plan.And); ok {
		conds = and.Args
	}
	for _, c := range conds {
		col, value, list := equalTo(c)
		if col < 0 {
			if read := columnsRead(c, 1<<10); len(read) == 1 {
				p, err := b.Compile(c)
				if err != nil {
					return nil, nil, err
				}
				picks = append(picks, keyPick{read[0], p})
			}
			continue
		}
		p, err := b.Compile(value)
		if err != nil {
			return nil, nil, err
		}
		limits = append(limits, keyEquality{col, p, list})
	}
	return limits, picks, nil
}

// equalTo matches col = value, col IN (...) or col = ANY (value). Otherwise col is -1.
func equalTo(c plan.Expr) (col int, value plan.Expr, list bool) {
	if in, ok := c.(*plan.In); ok && !in.Negated {
		if col, ok := columnOf(in.Arg); ok {
			t := in.List.Type.AsList()
			return col, &plan.Const{Value: column.Value{Type: t, List: in.List}}, true
		}
	}
	call, ok := c.(*plan.Call)
	if !ok || len(call.Args) != 2 || call.Fn.Name != "=" && call.Fn.Name != plan.AnyPrefix+"=" {
		return -1, nil, false
	}
	left, value := call.Args[0], call.Args[1]
	list = call.Fn.Name != "="
	if _, ok := columnOf(left); !ok && !list {
		left, value = value, left
	}
	if col, ok = columnOf(left); !ok || len(columnsRead(value, 1<<10)) > 0 {
		return -1, nil, false
	}
	return col, value, list
}

// keyFilters returns the scan's key filters: first from its predicates, then from joins.
func (v *virtualScan) keyFilters() ([]keyFilter, error) {
	var out []keyFilter
	for _, o := range v.own {
		x, err := o.value.Eval(v.rt.Ctx, &column.Batch{N: 1}, nil)
		if err != nil {
			return nil, err
		}
		keys := copyVector(x, 1)
		if o.list {
			if keys.IsNull(0) {
				continue
			}
			keys = keys.Value(0).List
		}
		out = append(out, keyFilter{o.col, keys})
	}
	if v.rel.Keys != nil && v.rel.Rows() > maxKeys {
		for _, p := range v.picks {
			if keys := v.pick(p); keys != nil {
				out = append(out, keyFilter{p.col, keys})
			}
		}
	}
	return append(out, v.limits...), nil
}

// pick returns the relation's keys that satisfy p, or nil if the keys are unknown or too many
// match.
func (v *virtualScan) pick(p keyPick) *column.Vector {
	all := v.rel.Keys(p.col)
	if all == nil {
		return nil
	}
	b := &column.Batch{N: all.N, Cols: make([]*column.Vector, len(v.rel.Cols))}
	for i, c := range v.rel.Cols {
		b.Cols[i] = column.NewConst(column.NullValue(c.Type), all.N)
	}
	b.Cols[p.col] = all
	bits := make(column.Bitmap, column.Words(all.N))
	if p.cond.Filter(v.rt.Ctx, b, nil, bits) != nil {
		return nil // skip the pushdown; the scan's regular filter evaluates the predicate again
	}
	found := bits.Positions(0, nil)
	if len(found) > maxKeys {
		return nil
	}
	keys := column.New(all.Type, len(found))
	for _, i := range found {
		keys.AppendFrom(all, int(i))
	}
	return keys
}

// begin starts the scan with the first access path that the relation supports: key lookup (Find),
// predicate pushdown (Where), streaming (Batches), or all rows at once (Scan).
func (v *virtualScan) begin() (err error) {
	if v.rel.Find != nil {
		limits, err := v.keyFilters()
		if err != nil {
			return err
		}
		for _, l := range limits {
			if b, err := v.rel.Find(v.rt.Ctx, v.need, l.col, l.keys); b != nil || err != nil {
				v.scan = batchScan{Batch: b}
				return err
			}
		}
	}
	if v.rel.Where != nil {
		v.batches, err = v.rel.Where(v.rt.Ctx, v.need, v.where)
		return err
	}
	if v.rel.Batches != nil {
		if v.batches = v.rel.Batches(v.rt.Ctx, v.need); v.batches != nil {
			return nil
		}
	}
	b, err := v.rel.Scan(v.rt.Ctx, v.need)
	v.scan = batchScan{Batch: b}
	return err
}
