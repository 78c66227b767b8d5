package group

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Column is an output group column: either a table key or an expression that is functionally
// dependent on the keys.
type Column struct {
	Key  int       // index of the key, or -1 for a column derived from the keys
	expr plan.Expr // the GROUP BY expression; evaluated per group if Key is -1
	cols []int     // leaf columns that expr reads, in ascending order
}

// splitKeys separates the GROUP BY expressions into keys and functionally dependent columns.
func (op *Operator) splitKeys(groupBy []plan.Expr) {
	op.keyOf = map[int]int{}
	op.findBuildRowKeys(groupBy)
	for _, e := range groupBy {
		if c, ok := e.(*plan.ColRef); ok && kernel.EqualImpliesIdentical(c.Typ) && !op.sides.has(c.Index) {
			if _, known := op.keyOf[c.Index]; !known {
				op.keyOf[c.Index] = op.addKey(e)
			}
		}
	}
	for _, e := range groupBy {
		out := Column{Key: -1, expr: e, cols: scan.ColumnsOf(e)}
		c, isCol := e.(*plan.ColRef)
		switch {
		case isCol && op.sides.has(c.Index):
			// The column needs no key. Its value is read later from the group's matching build row.
		case isCol && kernel.EqualImpliesIdentical(c.Typ):
			out.Key = op.keyOf[c.Index]
		case slices.ContainsFunc(out.cols, func(c int) bool { return !op.hasColumn(c) }) || len(out.cols) == 0:
			out.Key = op.addKey(e)
		}
		op.Outs = append(op.Outs, out)
	}
}

// hasColumn reports whether a column of the leaf is the same for all rows of a group.
func (op *Operator) hasColumn(c int) bool {
	_, ok := op.keyOf[c]
	return ok || op.sides.has(c)
}

func (op *Operator) addKey(e plan.Expr) int {
	op.Keys = append(op.Keys, &Key{Expr: op.inp.AddExpr(e), Type: e.Type()})
	return len(op.Keys) - 1
}

// keyVector returns group column k for the given groups. Dependent columns are evaluated only for
// non-empty groups.
func (s *Sink) keyVector(k int, rows []uint32) (*column.Vector, error) {
	out := &s.op.Outs[k]
	if out.Key >= 0 {
		return s.table.keyValues(out.Key, rows), nil
	}
	in := &column.Batch{N: len(rows), Cols: make([]*column.Vector, len(s.op.inp.Leaf.Cols))}
	for _, c := range out.cols {
		if k, ok := s.op.keyOf[c]; ok {
			in.Cols[c] = s.table.keyValues(k, rows)
		} else {
			in.Cols[c] = s.op.sides.column(s.table, c, rows)
		}
	}
	if c, ok := out.expr.(*plan.ColRef); ok {
		return in.Cols[c.Index], nil
	}
	p, err := eval.Compile(out.expr, nil)
	if err != nil {
		return nil, err
	}
	v, err := p.Eval(s.op.inp.Ctx, in, s.table.nonEmpty(rows))
	if err != nil {
		return nil, err
	}
	return v.Flatten(), nil
}

// nonEmpty returns the non-empty groups, or nil if all are non-empty. A preallocated empty group
// has a key that occurs in no row, so evaluating an expression on it could raise a spurious error.
func (t *groupTable) nonEmpty(groups []uint32) column.Bitmap {
	if t.p.kind != tableSlots {
		return nil
	}
	b := column.NewBitmap(len(groups))
	for i, g := range groups {
		if t.rows[g] > 0 {
			b.Set(i)
		}
	}
	return b
}

// keyValues returns the decoded values of key k for the given groups.
func (t *groupTable) keyValues(k int, rows []uint32) *column.Vector {
	kr := t.keys[k]
	dst := column.New(kr.k.Type, len(rows))
	dst.SetAccount(kr.r.Ctx.Account())
	switch {
	case kr.k.kind <= keyLazy:
		kr.dict.Decode(t.dictionaryCodes(k, rows), dst)
	case kr.k.kind == keyNumber && dst.Kind() == schema.KindInt64:
		appendIntegerKeys(t, k, rows, dst, &dst.Int64s)
	case kr.k.kind == keyNumber && dst.Kind() == schema.KindInt32:
		appendIntegerKeys(t, k, rows, dst, &dst.Int32s)
	case kr.k.kind == keyWord && dst.Kind() == schema.KindInt64:
		for _, g := range rows {
			if code, null := t.code(k, int(g)); null {
				dst.AppendNull()
			} else {
				dst.Int64s = append(dst.Int64s, int64(code))
				dst.N++
			}
		}
	default:
		for _, g := range rows {
			code, null := t.code(k, int(g))
			kr.appendValue(dst, code, null)
		}
	}
	return dst
}

// dictionaryCodes returns the code of key k in each of the given groups.
func (t *groupTable) dictionaryCodes(k int, groups []uint32) []uint32 {
	codes := make([]uint32, len(groups))
	// The slot of a single key is its code, which saves a division per group.
	switch single := len(t.keys) == 1; {
	case single && t.p.kind == tableSlots:
		copy(codes, groups)
	case single && t.p.kind == tableDense:
		for i, g := range groups {
			codes[i] = uint32(t.words[g])
		}
	default:
		for i, g := range groups {
			code, _ := t.code(k, int(g))
			codes[i] = uint32(code)
		}
	}
	return codes
}

// appendIntegerKeys appends key k, a keyNumber, of the given groups to dst, whose array is values.
func appendIntegerKeys[T int32 | int64](t *groupTable, k int, groups []uint32, dst *column.Vector, values *[]T) {
	numbers := t.keys[k].k.numbers
	for _, g := range groups {
		if code, _ := t.code(k, int(g)); code == 0 {
			dst.AppendNull()
		} else {
			*values = append(*values, T(numbers.decode(code)))
			dst.N++
		}
	}
}

// groupRange returns the groups from..to-1.
func groupRange(from, to int) []uint32 {
	rows := make([]uint32, to-from)
	for i := range rows {
		rows[i] = uint32(from + i)
	}
	return rows
}
