package plan

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
)

// Pinot stores a default value where a record has none; we store NULL. With PinotRules.Defaults
// a leaf reads each column as CASE WHEN c IS NULL THEN default ELSE c END: a filled column. That
// costs nothing where it changes nothing: conditions are turned into such on the column itself,
// which indexes and pruning know, and a server takes the CASE away if its segments have no NULL there.

// pinotDefault returns what Pinot stores for a missing value of a field; ok is false for types that
// Pinot does not have.
func pinotDefault(ctx *fn.Context, cfg *schema.TableConfig, f *schema.Field) (v column.Value, ok bool) {
	t := f.Type
	if cfg != nil {
		if a := cfg.Ingestion.Aggregation(f.Name); a != nil {
			return neutralValue(ctx, t, a.Combine)
		}
	}
	if t.List {
		t = t.Elem()
	}
	if v, ok = typeDefault(ctx, t, f.Role != schema.Metric); !ok || f.Type.More > 0 {
		return v, false
	}
	if f.HasDefault {
		v = declaredDefault(ctx, f.Default, v)
	}
	if f.Type.List {
		v = column.Value{Type: f.Type, List: column.NewConst(v, 1).Flatten()}
	}
	return v, true
}

// neutralValue is what an aggregated metric has before any record has contributed to it. Since it changes no sum, least
// or greatest value, these are the same before and after rows are combined.
func neutralValue(ctx *fn.Context, t schema.Type, combine string) (column.Value, bool) {
	v, ok := typeDefault(ctx, t, combine != "sum")
	switch {
	case combine != "min":
	case v.I < 0:
		v.I = ^v.I
	default:
		v.F = math.Inf(1)
	}
	return v, ok && (combine == "sum" || t.ID != schema.TypeNumeric)
}

// declaredDefault reads a defaultNullValue as a value of the type of another, which stands for it if it is none.
func declaredDefault(ctx *fn.Context, text string, other column.Value) column.Value {
	t := other.Type
	if millis, err := strconv.ParseInt(text, 10, 64); err == nil && t == schema.Timestamp {
		return column.IntValue(t, millis*1000)
	}
	if t == schema.Bytea && !strings.HasPrefix(text, `\x`) {
		text = `\x` + text
	}
	v, err := textio.ParseText(ctx, []byte(text), t)
	if v.Type = t; err != nil {
		return other
	}
	return v
}

// typeDefault is the default of a type: for numbers the least, or else zero.
func typeDefault(ctx *fn.Context, t schema.Type, least bool) (column.Value, bool) {
	v := column.Value{Type: t}
	switch t.ID {
	case schema.TypeInt32:
		v.I = math.MinInt32
	case schema.TypeInt64:
		v.I = math.MinInt64
	case schema.TypeFloat32, schema.TypeFloat64:
		v.F = math.Inf(-1)
	case schema.TypeText, schema.TypeSymbol, schema.TypeVarchar, schema.TypeJSON, schema.TypeJSONB:
		return column.BytesValue(t, []byte("null")), true
	case schema.TypeNumeric:
		zero, err := textio.ParseText(ctx, []byte("0"), t)
		zero.Type = t
		return zero, err == nil
	case schema.TypeBool, schema.TypeTimestamp, schema.TypeBytea:
	default:
		return v, false
	}
	if !least {
		v.I, v.F = 0, 0
	}
	return v, true
}

// read returns a column of a stored table as a leaf reads it, at a place among its columns.
func (r *relation) read(ctx *fn.Context, col, place int) Expr {
	c := &r.cols[col]
	ref := &ColRef{Index: place, Name: c.name, Typ: c.typ}
	if !r.filled || c.pseudo != "" || c.stored {
		return ref
	}
	f := &r.table.Table.Schema.Fields[c.source]
	if v, ok := pinotDefault(ctx, r.table.Table.Config, f); ok && f.Type == c.typ {
		return orElse(ref, &Const{Value: v})
	}
	return ref
}

// asStored returns a column with its NULLs, for IS NULL and COALESCE: Pinot knows where values
// were missing, whatever the query's options, if the table's config says that it shall.
func (x *exprBinder) asStored(e Expr) Expr {
	v, ok := e.(*colVar)
	if !ok || !v.rel.filled || v.rel.cols[v.col].pseudo != "" || !keepsNulls(v.rel.table.Table) {
		return e
	}
	r := v.rel
	twin := r.cols[v.col]
	twin.stored, twin.hidden = true, true
	at := slices.Index(r.cols, twin)
	if at < 0 {
		at, r.cols = len(r.cols), append(r.cols, twin)
	}
	return r.ref(at, v.loc)
}

func keepsNulls(t *schema.Table) bool {
	c := t.Config
	return t.Schema.ColumnNulls || c != nil && (c.Indexing.KeepNulls || c.Stream != nil && c.Stream.Writable)
}

// storedOfKey reports whether a column is one with its NULLs, which is grouped by without them.
func (g *groupCheck) storedOfKey(v *colVar) bool {
	c := &v.rel.cols[v.col]
	return c.stored && slices.ContainsFunc(g.body.groupBy, func(x Expr) bool {
		k, ok := x.(*colVar)
		return ok && k.rel == v.rel && k.rel.cols[k.col].pseudo == "" && k.rel.cols[k.col].source == c.source
	})
}

// filledColumn recognises a filled column.
func filledColumn(e Expr) (ref *ColRef, with *Const, ok bool) {
	c, ok := e.(*Case)
	if !ok || len(c.Whens) != 1 {
		return nil, nil, false
	}
	test, isTest := c.Whens[0].Cond.(*IsNull)
	with, isConst := c.Whens[0].Then.(*Const)
	ref, isRef := c.Else.(*ColRef)
	return ref, with, isTest && isConst && isRef && !test.Negated && c.Typ == ref.Typ && equal(test.Arg, ref)
}

// bareColumn recognises a column, filled or not.
func bareColumn(e Expr) (*ColRef, bool) {
	if ref, _, ok := filledColumn(e); ok {
		return ref, true
	}
	ref, ok := e.(*ColRef)
	return ref, ok
}

func isFilled(e Expr) bool { _, _, ok := filledColumn(e); return ok }

// unfilled takes the defaults away from the columns for which free holds.
func unfilled(e Expr, free func(col int) bool) Expr {
	return rewrite(e, func(x Expr) Expr {
		if ref, _, ok := filledColumn(x); ok && free(ref.Index) {
			return ref
		}
		return x
	})
}

func anyColumn(int) bool { return true }

// plainConditions turns the conditions of a leaf on filled columns into such on the columns. One
// that the filter lets no NULL of pass needs no default elsewhere either.
func (z *normalizer) plainConditions(l *Leaf) {
	if l.Filter == nil || z.dialect != fn.Pinot || !contains(l.Filter, isFilled) {
		return
	}
	parts := slices.Clone(Conjuncts(l.Filter))
	var sifted []int
	for _, c := range parts {
		if ref, passes, ok := z.passesNull(c); ok && !passes {
			sifted = append(sifted, ref.Index)
		}
	}
	for i, c := range parts {
		parts[i] = z.plainCondition(c, sifted)
	}
	l.Filter = nil
	if len(sifted) > 0 {
		eachNodeExpr(l, func(e Expr) Expr { return unfilled(e, func(col int) bool { return slices.Contains(sifted, col) }) })
	}
	l.Filter = z.onlyTrueOrNil(foldLogic(parts, false))
}

// plainCondition returns a condition without filled columns that is true for the same rows, of
// those that have no NULL in the sifted columns or fail this one; e if there is none.
func (z *normalizer) plainCondition(e Expr, sifted []int) Expr {
	ref, passes, ok := z.passesNull(e)
	if !ok {
		args, or := Conjuncts(e), false
		if x, isOr := e.(*Or); isOr {
			args, or = x.Args, true
		}
		if len(args) < 2 {
			return e
		}
		args, _ = rewriteList(args, func(a Expr) Expr { return z.plainCondition(a, sifted) })
		return foldLogic(args, or)
	}
	plain := unfilled(e, anyColumn)
	if plain == e {
		return e
	}
	_, passesPlain, known := z.passesNull(plain)
	if !known {
		return e
	}
	if plain = z.expr(plain); ref.Typ.List {
		plain = z.withEmptyLists(plain, ref, passes)
	}
	switch {
	case passes == passesPlain || passes && slices.Contains(sifted, ref.Index):
		return plain
	case passes:
		return foldLogic([]Expr{plain, &IsNull{Arg: ref}}, true)
	}
	return foldLogic([]Expr{plain, &IsNull{Arg: ref, Negated: true}}, false)
}

// passesNull tells of a condition on one column whether it is true where that is NULL.
func (z *normalizer) passesNull(e Expr) (ref *ColRef, passes, ok bool) {
	single := true
	atNull := rewrite(e, func(x Expr) Expr {
		c, with, filled := filledColumn(x)
		if !filled {
			if c, _ = x.(*ColRef); c == nil {
				return x
			}
			with = &Const{Value: column.NullValue(c.Typ)}
		}
		single, ref = single && (ref == nil || ref.Index == c.Index), c
		return with
	})
	if ref == nil || !single {
		return nil, false, false
	}
	v, err := evaluate(z.ctx, atNull, z.stable)
	return ref, !v.Null && v.I != 0, err == nil
}

// WithoutNulls returns the leaf as it may run over rows that have no NULL in the columns of its
// table for which free holds; the leaf itself if that makes no difference.
func (l *Leaf) WithoutNulls(free func(c *LeafCol) bool) *Leaf {
	known := make([]int8, len(l.Cols))
	isFree := func(col int) bool {
		if c := &l.Cols[col]; known[col] == 0 {
			if known[col] = -1; c.ID != 0 && c.Join == 0 && free(c) {
				known[col] = 1
			}
		}
		return known[col] > 0
	}
	changed := false
	plain := func(e Expr) Expr {
		out := withoutNullTests(unfilled(e, isFree), isFree)
		changed = changed || out != e
		return out
	}
	out := copyNode(l).(*Leaf)
	if l.First != nil {
		first := *l.First
		first.PartitionBy, _ = rewriteList(first.PartitionBy, plain)
		first.OrderBy, _ = rewriteKeys(first.OrderBy, plain)
		out.First = &first
	}
	if eachNodeExpr(out, plain); !changed {
		return l
	}
	out.Of = l.Planned()
	return out
}

// withoutNullTests takes "OR c IS NULL" out of a condition.
func withoutNullTests(e Expr, free func(col int) bool) Expr {
	return rewriteUp(e, func(x Expr) Expr {
		never := func(a Expr) bool {
			test, ok := a.(*IsNull)
			if !ok || test.Negated {
				return false
			}
			ref, ok := test.Arg.(*ColRef)
			return ok && free(ref.Index)
		}
		if or, ok := x.(*Or); ok && slices.ContainsFunc(or.Args, never) {
			return foldLogic(slices.DeleteFunc(slices.Clone(or.Args), never), true)
		}
		return x
	})
}
