package fragcodec

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/sqlbind"
)

// Tags of expressions in a fragment. Numbers are never reused.
const (
	tagNone byte = iota
	tagColRef
	tagConst
	tagCall
	tagCast
	tagAnd
	tagOr
	tagNot
	tagIsNull
	tagIsNotNull
	tagIn
	tagCase
	tagArray
	tagOuterRef // a column of the left side of a lateral join, or of the row for which a subquery runs
	tagSubquery
	tagLet
	tagVariable
	tagDistantOuterRef // an outer reference with a depth of more than 1
)

// maxExprDepth bounds the nesting of an expression.
const maxExprDepth = 4000

// Flags of tagIn.
const (
	inHasNull = 1 << iota
	inNegated
)

// encoder appends to dst and records a failure in err.
type encoder struct {
	dst   []byte
	err   error
	depth int // of expressions and operators
	// inStage is true in the operators of a stage. Only they can evaluate subqueries and variables.
	inStage bool
	// level is the number of enclosing subqueries and right sides of lateral joins, whose outer rows are in scope.
	level     int
	variables []*plan.Variable // of the enclosing Lets, from the outermost
	isKey     bool             // true if dst is a cache key; see maxKeyBytes
}

func (enc *encoder) typ(t schema.Type) { enc.dst = column.AppendType(enc.dst, t) }

func (enc *encoder) value(v column.Value) {
	if enc.hasRoom(fn.ValueBytes(v)) {
		enc.dst = column.AppendValue(enc.dst, v)
	}
}

func (enc *encoder) optional(e plan.Expr) {
	if e == nil {
		enc.byte(tagNone)
		return
	}
	enc.expr(e)
}

func (enc *encoder) exprs(list []plan.Expr) {
	enc.uvarint(uint64(len(list)))
	for _, e := range list {
		enc.expr(e)
	}
}

func (enc *encoder) keys(keys []plan.SortKey) {
	enc.uvarint(uint64(len(keys)))
	for _, k := range keys {
		enc.expr(k.Expr)
		enc.bool(k.Desc)
		enc.bool(k.NullsFirst)
	}
}

// descend enters an expression or an operator. It records an error if the decoder would reject the depth.
func (enc *encoder) descend(limit int) {
	if enc.depth++; enc.depth > limit && enc.err == nil {
		enc.err = sqlerr.New(sqlerr.StatementTooComplex, "the query is nested too deeply to send to the servers")
	}
}

func (enc *encoder) expr(e plan.Expr) {
	enc.descend(maxExprDepth)
	defer func() { enc.depth-- }()
	switch e := e.(type) {
	case *plan.ColRef:
		enc.byte(tagColRef)
		enc.uvarint(uint64(e.Index))
	case *plan.OuterRef:
		if e.Depth > enc.level {
			enc.err = fmt.Errorf("plan: cannot encode expression %T in a query fragment", e)
		}
		if enc.tag(e.Depth > 1, tagDistantOuterRef, tagOuterRef); e.Depth > 1 {
			enc.uvarint(uint64(e.Depth))
		}
		enc.uvarint(uint64(e.Index))
	case *plan.Const:
		enc.byte(tagConst)
		enc.value(e.Value)
	case *plan.Call:
		enc.byte(tagCall)
		enc.call(e)
	case *plan.Cast:
		enc.byte(tagCast)
		enc.typ(e.Typ)
		enc.expr(e.Arg)
	case *plan.And:
		enc.byte(tagAnd)
		enc.exprs(e.Args)
	case *plan.Or:
		enc.byte(tagOr)
		enc.exprs(e.Args)
	case *plan.Not:
		enc.byte(tagNot)
		enc.expr(e.Arg)
	case *plan.IsNull:
		enc.byte(tagIsNull + boolByte(e.Negated))
		enc.expr(e.Arg)
	case *plan.In:
		enc.in(e)
	case *plan.Case:
		enc.byte(tagCase)
		enc.typ(e.Typ)
		enc.uvarint(uint64(len(e.Whens)))
		for i := range e.Whens {
			enc.expr(e.Whens[i].Cond)
			enc.expr(e.Whens[i].Then)
		}
		enc.optional(e.Else)
	case *plan.Array:
		enc.byte(tagArray)
		enc.typ(e.Typ)
		enc.exprs(e.Elems)
	default:
		if !enc.inStage || !enc.stageExpr(e) {
			enc.err = fmt.Errorf("plan: cannot encode expression %T in a query fragment", e)
		}
	}
}

func (enc *encoder) call(e *plan.Call) {
	enc.string(e.Fn.Name)
	enc.exprs(e.Args)
	enc.typ(e.Typ)
}

func boolByte(b bool) byte {
	if b {
		return 1
	}
	return 0
}

func (enc *encoder) in(e *plan.In) {
	enc.byte(tagIn)
	flags := byte(0)
	if e.HasNull {
		flags |= inHasNull
	}
	if e.Negated {
		flags |= inNegated
	}
	enc.byte(flags)
	enc.expr(e.Arg)
	enc.typ(e.List.Type)
	enc.uvarint(uint64(e.List.N))
	if !enc.hasRoom(fn.ValueBytes(column.Value{List: e.List})) {
		return
	}
	for i := range e.List.N {
		enc.dst = column.AppendValueOf(enc.dst, e.List.Value(i))
	}
}

func (enc *encoder) aggs(list []plan.AggCall) {
	enc.uvarint(uint64(len(list)))
	for i := range list {
		c := &list[i]
		enc.uvarint(uint64(c.Spec.ID))
		enc.string(c.Spec.Name)
		enc.bool(c.Spec.Distinct)
		enc.byte(byte(c.Spec.Dialect)) // in a materialized view or a policy, it can differ from the statement's
		enc.uvarint(uint64(len(c.Spec.Args)))
		for _, t := range c.Spec.Args {
			enc.typ(t)
		}
		enc.uvarint(uint64(len(c.Spec.Params)))
		for _, v := range c.Spec.Params {
			enc.value(v)
		}
		enc.exprs(c.Args)
		enc.optional(c.Filter)
		enc.keys(c.OrderBy)
	}
}

// decoder consumes src and records the first error. After an error it returns zero values.
type decoder struct {
	src     []byte
	err     error
	dialect fn.Dialect
	cols    []plan.LeafCol
	depth   int
	// These fields correspond to those of encoder. outer has the columns of each outer row, the nearest last.
	inStage   bool
	outer     [][]plan.LeafCol
	variables []*plan.Variable
}

func (d *decoder) fail(format string, args ...any) {
	d.src = nil
	if d.err == nil {
		d.err = fmt.Errorf("%w: %s", ErrFragment, fmt.Sprintf(format, args...))
	}
}

func (d *decoder) byte() byte {
	if len(d.src) == 0 {
		d.fail("unexpected end of data")
		return 0
	}
	b := d.src[0]
	d.src = d.src[1:]
	return b
}

func (d *decoder) bool() bool {
	b := d.byte()
	if b > 1 {
		d.fail("invalid boolean %d", b)
	}
	return b == 1
}

func (d *decoder) uvarint() uint64 {
	v, n := binary.Uvarint(d.src)
	if n <= 0 || n != len(binary.AppendUvarint(nil, v)) {
		d.fail("invalid varint")
		return 0
	}
	d.src = d.src[n:]
	return v
}

func (d *decoder) varint() int64 {
	v, n := binary.Varint(d.src)
	if n <= 0 || n != len(binary.AppendVarint(nil, v)) {
		d.fail("invalid varint")
		return 0
	}
	d.src = d.src[n:]
	return v
}

func (d *decoder) uint32() uint32 {
	v := d.uvarint()
	if v > 1<<32-1 {
		d.fail("invalid number %d", v)
	}
	return uint32(v)
}

// length reads an element count, and checks that the input can hold that many elements of at least
// size bytes.
func (d *decoder) length(size int) int {
	v := d.uvarint()
	if v > uint64(len(d.src)/size) {
		d.fail("invalid length %d", v)
		return 0
	}
	return int(v)
}

func (d *decoder) take(n int) []byte {
	if n > len(d.src) {
		d.fail("unexpected end of data")
		return nil
	}
	b := d.src[:n:n]
	d.src = d.src[n:]
	return b
}

func (d *decoder) string() string { return string(d.take(d.length(1))) }

func (d *decoder) typ() schema.Type {
	t, n, err := column.DecodeType(d.src)
	if err != nil {
		d.fail("%v", err)
		return t
	}
	d.src = d.src[n:]
	return t
}

func (d *decoder) value() column.Value {
	v, n, err := column.DecodeValue(d.src)
	if err != nil {
		d.fail("%v", err)
		return v
	}
	d.src = d.src[n:]
	return v
}

func (d *decoder) optional() plan.Expr {
	if len(d.src) > 0 && d.src[0] == tagNone {
		d.byte()
		return nil
	}
	return d.expr()
}

func (d *decoder) exprs() []plan.Expr {
	n := d.length(1)
	if n == 0 {
		return nil
	}
	out := make([]plan.Expr, 0, min(n, 1024))
	for range n {
		out = append(out, d.expr())
		if d.err != nil {
			return nil
		}
	}
	return out
}

func (d *decoder) keys() []plan.SortKey {
	var out []plan.SortKey
	for range d.length(3) {
		out = append(out, plan.SortKey{Expr: d.expr(), Desc: d.bool(), NullsFirst: d.bool()})
	}
	return out
}

func (d *decoder) expr() plan.Expr {
	if d.depth++; d.depth > maxExprDepth {
		d.fail("expressions are nested too deeply")
	}
	defer func() { d.depth-- }()
	if d.err != nil {
		return plan.NullExpr
	}
	switch tag := d.byte(); tag {
	case tagColRef:
		return d.colRef()
	case tagOuterRef:
		return d.outerRef(1)
	case tagDistantOuterRef:
		return d.outerRef(int(d.uint32()))
	case tagConst:
		return &plan.Const{Value: d.value()}
	case tagCall:
		return d.scalarCall()
	case tagCast:
		t := d.typ()
		return &plan.Cast{Typ: t, Arg: d.expr()}
	case tagAnd:
		return &plan.And{Args: d.booleans(2)}
	case tagOr:
		return &plan.Or{Args: d.booleans(2)}
	case tagNot:
		return &plan.Not{Arg: d.boolean()}
	case tagIsNull, tagIsNotNull:
		return &plan.IsNull{Arg: d.expr(), Negated: tag == tagIsNotNull}
	case tagIn:
		return d.in()
	case tagCase:
		return d.caseExpr()
	case tagArray:
		return d.array()
	case tagSubquery, tagLet, tagVariable:
		return d.stageExpr(tag)
	default:
		d.fail("unknown expression tag %d", tag)
		return plan.NullExpr
	}
}

func (d *decoder) colRef() plan.Expr {
	i := d.uvarint()
	if i >= uint64(len(d.cols)) {
		d.fail("column index %d is out of range for %d columns", i, len(d.cols))
		return plan.NullExpr
	}
	c := &d.cols[i]
	return &plan.ColRef{Index: int(i), Name: c.Name, Typ: c.Type}
}

func (d *decoder) outerRef(depth int) plan.Expr {
	i := int(d.uint32())
	if depth < 1 || depth > len(d.outer) || i >= len(d.outer[len(d.outer)-depth]) {
		d.fail("outer column %d at depth %d is out of range", i, depth)
		return plan.NullExpr
	}
	return &plan.OuterRef{Depth: depth, Index: i, Typ: d.outer[len(d.outer)-depth][i].Type}
}

func (d *decoder) boolean() plan.Expr {
	e := d.expr()
	if d.err == nil && e.Type() != schema.Bool {
		d.fail("invalid condition type %v", e.Type())
	}
	return e
}

func (d *decoder) booleans(least int) []plan.Expr {
	list := d.exprs()
	if len(list) < least {
		d.fail("invalid condition with %d arguments", len(list))
	}
	for _, e := range list {
		if e.Type() != schema.Bool {
			d.fail("invalid condition type %v", e.Type())
		}
	}
	return list
}

func (d *decoder) scalarCall() plan.Expr {
	e := d.call(nil)
	if plan.IsSetCall(e) {
		d.fail("set-returning function %s is not allowed here", e.(*plan.Call).Fn.Name)
	}
	return e
}

// call decodes a call of any function. cols are the columns of a function in FROM, or nil.
func (d *decoder) call(cols []fn.SetCol) plan.Expr {
	name := d.string()
	args := d.exprs()
	t := d.typ()
	if d.err != nil {
		return plan.NullExpr
	}
	if f := plan.RecordFunc(name, plan.ExprTypes(args), cols); f != nil {
		return &plan.Call{Fn: f, Args: args, Typ: t}
	}
	f, err := d.resolve(name, plan.ExprTypes(args))
	if err != nil {
		d.fail("function %s: %v", name, err)
		return plan.NullExpr
	}
	if f.NeedsSession {
		d.fail("function %s can run only on a broker", name)
		return plan.NullExpr
	}
	return &plan.Call{Fn: f, Args: args, Typ: t}
}

func (d *decoder) in() plan.Expr {
	flags := d.byte()
	e := &plan.In{Arg: d.expr(), HasNull: flags&inHasNull != 0, Negated: flags&inNegated != 0}
	t := d.typ()
	n := d.length(1)
	if flags > inHasNull|inNegated || t.Kind() == schema.KindInvalid || d.err == nil && e.Arg.Type().Kind() != t.Kind() {
		d.fail("invalid IN list of type %v", t)
		return plan.NullExpr
	}
	e.List = column.New(t, min(n, 1024))
	for range n {
		v, size, err := column.DecodeValueOf(d.src, t)
		if err != nil || v.Null {
			d.fail("invalid list value")
			return plan.NullExpr
		}
		d.src = d.src[size:]
		e.List.Append(v)
	}
	return e
}

func (d *decoder) caseExpr() plan.Expr {
	e := &plan.Case{Typ: d.typ()}
	n := d.length(2)
	for range n {
		e.Whens = append(e.Whens, plan.When{Cond: d.boolean(), Then: d.expr()})
		if d.err != nil {
			return plan.NullExpr
		}
	}
	e.Else = d.optional()
	if n == 0 {
		d.fail("CASE without a branch")
	}
	return e
}

func (d *decoder) array() plan.Expr {
	e := &plan.Array{Typ: d.typ()}
	e.Elems = d.exprs()
	if d.err == nil && e.Typ.Kind() != schema.KindList {
		d.fail("invalid array type %v", e.Typ)
	}
	return e
}

func (d *decoder) aggs() []plan.AggCall {
	var out []plan.AggCall
	for range d.length(8) {
		id, name, distinct, dialect := d.uvarint(), d.string(), d.bool(), fn.Dialect(d.byte())
		if dialect > fn.Pinot {
			d.fail("unknown dialect %d", dialect)
		}
		var types []schema.Type
		for range d.length(1) {
			types = append(types, d.typ())
		}
		var params []column.Value
		for range d.length(1) {
			params = append(params, d.value())
		}
		c := plan.AggCall{Args: d.exprs(), Filter: d.optional(), OrderBy: d.keys()}
		if d.err != nil {
			return nil
		}
		spec, castTo, err := agg.Resolve(name, types, distinct, dialect)
		if err != nil || uint64(spec.ID) != id || !slices.Equal(castTo, types) || len(c.Args) > len(types) {
			d.fail("this release does not support aggregate function %s with these arguments", name)
			return nil
		}
		if err := spec.SetParams(params); err != nil {
			d.fail("invalid parameters for aggregate function %s", name)
			return nil
		}
		c.Spec = spec
		out = append(out, c)
	}
	return out
}

// resolve finds the function of a decoded call. FILTERMV is special: its encoded name embeds a SQL
// predicate, which only the binder can compile.
func (d *decoder) resolve(name string, args []schema.Type) (*fn.Func, error) {
	if strings.HasPrefix(name, plan.FilterMVPrefix) && len(args) == 1 {
		if f, err := sqlbind.FilterMVFunc(name, args[0]); err == nil {
			return f, nil
		}
	}
	return plan.ResolveExact(name, args, d.dialect)
}
