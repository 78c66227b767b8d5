package agg

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// arg_min(x, by) and arg_max(x, by) return x from the row with the smallest or largest value of the
// second argument. Pinot's FIRSTWITHTIME(x, time, 'type') and LASTWITHTIME are equivalent. Rows
// with a NULL argument are skipped. On a tie, arg_min picks the smallest x and arg_max the largest,
// so the result does not depend on how the rows are partitioned. The state has one column per
// argument, which is NULL for an empty group.
var (
	argMinDef        = argDef(idArgMin, "arg_min", -1)
	argMaxDef        = argDef(idArgMax, "arg_max", 1)
	firstWithTimeDef = withTimeDef(idFirstWithTime, "firstwithtime", -1)
	lastWithTimeDef  = withTimeDef(idLastWithTime, "lastwithtime", 1)
)

func argDef(id accum.ID, name string, sign int) definition {
	return definition{
		id:              id,
		names:           []string{name},
		bind:            bindArg,
		ignoresDistinct: true,
		result:          argType,
		states:          func(s *Spec) []schema.Type { return s.Args },
		open:            func(s *Spec) accum.Accumulator { return &argExtreme{spec: s, sign: sign} },
	}
}

// withTimeDef defines Pinot's variant, whose third argument names the type of x.
func withTimeDef(id accum.ID, name string, sign int) definition {
	d := argDef(id, name, sign)
	d.rowArgs = 2
	d.params = typeParam
	d.pinotOnly = true
	return d
}

func bindArg(args []schema.Type, _ fn.Dialect) ([]schema.Type, bool) {
	if len(args) != 2 {
		return nil, false
	}
	castTo := []schema.Type{args[0], args[1]}
	for i, t := range castTo {
		if t.ID == schema.TypeUnknown && !t.List {
			castTo[i] = schema.Text
		}
	}
	return castTo, isRanked(castTo[0]) && isRanked(castTo[1])
}

func typeParam(s *Spec, params []column.Value) ([]column.Value, error) {
	if len(params) != 1 || params[0].Null || params[0].Type.Kind() != schema.KindBytes {
		return nil, badParams(s)
	}
	if name := string(params[0].B); !strings.EqualFold(name, s.Args[0].PinotName()) {
		return nil, sqlerr.Unsupported(fmt.Sprintf("calling %s on %s values with result type %s", s.Name, s.Args[0].PinotName(), name))
	}
	return []column.Value{column.TextValue(string(params[0].B))}, nil
}

// argExtreme implements arg_min (sign -1) and arg_max (sign 1). It stores one row per group.
type argExtreme struct {
	spec  *Spec
	sign  int
	st    []argRow
	bytes int64
	// best holds each group's best ordering value (the second argument), encoded as a uint64 in
	// which greater is better. It is 0 for an empty group. It is used only for kinds that
	// orderWords supports.
	best  []uint64
	words []uint64
}

type argRow struct {
	seen  bool
	x, by column.Value
}

func (a *argExtreme) Grow(n int) {
	a.st = accum.Extend(a.st, n)
	a.best = accum.Extend(a.best, n)
}

func (a *argExtreme) Bytes() int64 { return int64(cap(a.st))*338 + int64(cap(a.words))*8 + a.bytes }

func (a *argExtreme) Update(groups []uint32, n int, args []*column.Vector) error {
	x, by := args[0], args[1]
	if by.Const {
		by = by.Flatten()
	}
	var ok bool
	if a.words, ok = orderWords(a.words, by, n); ok {
		a.updateWords(groups, n, x, by)
		return nil
	}
	for i := range n {
		if !x.IsNull(i) && !by.IsNull(i) {
			a.take(&a.st[accum.Group(groups, i)], x, i, by.Value(i))
		}
	}
	return nil
}

// take replaces r with row i of x if that row has a more extreme ordering value. Ties are broken by
// x.
func (a *argExtreme) take(r *argRow, x *column.Vector, i int, by column.Value) {
	if r.seen {
		if kernel.IsStructured(x.Type) || kernel.IsStructured(by.Type) {
			x.AbortIfCanceled()
		}
		c := compareValues(by, r.by) * a.sign
		if c < 0 || c == 0 && compareValues(x.Value(i), r.x)*a.sign <= 0 {
			return
		}
	}
	a.bytes -= int64(cap(r.x.B) + cap(r.by.B))
	r.x, r.by, r.seen = copyInto(r.x, x.Value(i)), copyInto(r.by, by), true
	a.bytes += int64(cap(r.x.B) + cap(r.by.B))
}

// copyInto returns a deep copy of x, reusing old's buffer.
func copyInto(old, x column.Value) column.Value {
	if x.Type.Kind() == schema.KindBytes || x.D.IsWide() {
		x.B = append(old.B[:0], x.B...)
	}
	return x
}

// compareValues orders values of one kind that are not NULL.
func compareValues(x, y column.Value) int {
	switch x.Type.Kind() {
	case schema.KindBytes:
		return kernel.CompareBytes(x.Type, x.B, y.B)
	case schema.KindFloat32, schema.KindFloat64:
		return cmp.Compare(accum.OrderFloat(x.F), accum.OrderFloat(y.F))
	case schema.KindDecimal, schema.KindInterval:
		return compareWide(x, y)
	}
	return cmp.Compare(x.I, y.I)
}

func (a *argExtreme) Merge(groups []uint32, n int, states []*column.Vector) error {
	if err := a.spec.checkStates(groups, n, states); err != nil {
		return err
	}
	for i := range n {
		if states[0].IsNull(i) != states[1].IsNull(i) {
			return fmt.Errorf("%w: the two state columns of %s must be both NULL or both non-NULL", accum.ErrCorruptState, a.spec.Name)
		}
	}
	return a.Update(groups, n, states)
}

func (a *argExtreme) State(from, to int, dst []*column.Vector) error {
	for g := from; g < to; g++ {
		r := &a.st[g]
		appendOrNull(dst[0], r.seen, r.x)
		appendOrNull(dst[1], r.seen, r.by)
	}
	return nil
}

func (a *argExtreme) Final(from, to int, dst *column.Vector) error {
	for g := from; g < to; g++ {
		appendOrNull(dst, a.st[g].seen, a.st[g].x)
	}
	return nil
}

func appendOrNull(dst *column.Vector, seen bool, x column.Value) {
	if !seen {
		dst.AppendNull()
		return
	}
	dst.Append(x)
}
