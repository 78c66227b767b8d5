package plan

import (
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// Pinot converts between all its types wherever one is wanted: a TIMESTAMP is a LONG of
// milliseconds, BYTES are written in hexadecimal, and a fraction is cut off.

func isFloat(t schema.Type) bool { return t == schema.Float32 || t == schema.Float64 }

func isInstant(t schema.Type) bool { return t == schema.Timestamp || t == schema.TimestampTZ }

func isUntyped(e Expr) bool { return e.Type() == schema.Unknown }

// isNumber holds for the numbers, not for arrays of them.
func isNumber(t schema.Type) bool { return !t.List && t.IsNumeric() }

// literalText returns the text of an untyped literal.
func literalText(e Expr) (string, bool) {
	c, ok := e.(*Const)
	if !ok || !isUntyped(e) || c.Value.Null {
		return "", false
	}
	return string(c.Value.B), true
}

// isMillis tells milliseconds since 1970 from a date such as 20240131.
func isMillis(text string) bool {
	digits := strings.TrimPrefix(text, "-")
	return len(digits) != len("20240131") && digits != "" && strings.Trim(digits, "0123456789") == ""
}

// pinotCast converts an expression as Pinot's CAST does.
func (b *binder) pinotCast(e Expr, to schema.Type, loc int) (Expr, error) {
	e = asValue(e)
	if text, ok := literalText(e); ok && (to == schema.Int32 || to == schema.Int64 || to == schema.Bytea && !strings.HasPrefix(text, `\x`) || isInstant(to) && isMillis(text)) {
		e = &Const{Value: column.TextValue(text)}
	}
	from := e.Type()
	if from.List && !to.List && !to.IsText() { // a multi-value column stays one
		to = to.AsList()
	}
	if from.List || to.List || isUntyped(e) || plainType(from) == to {
		return b.coerce(e, to, true, loc)
	}
	var err error
	for _, step := range conversionSteps(from, to) {
		if t, isType := pgtype.ParseTypeName(step); isType {
			e, err = b.coerce(e, t, true, loc)
		} else {
			e, err = b.call(step, []Expr{e}, loc)
		}
		if err != nil {
			return nil, err
		}
	}
	if to == schema.Bool && isNumber(e.Type()) {
		return b.call("<>", []Expr{e, integerConst(0)}, loc)
	}
	return b.coerce(e, to, true, loc)
}

// conversionSteps are the functions and types by way of which a value becomes one that
// PostgreSQL's cast converts as Pinot would have converted the first.
func conversionSteps(from, to schema.Type) []string {
	whole := map[bool]string{true: "toint", false: "tolong"}[to == schema.Int32]
	wantsWhole := to == schema.Int32 || to == schema.Int64
	switch {
	case isInstant(from) && isNumber(to):
		return append([]string{"timestamp", "fromtimestamp"}, conversionSteps(schema.Int64, to)...)
	case isInstant(to) && (isNumber(from) || from.IsText() && to == schema.Timestamp):
		return append(conversionSteps(from, schema.Int64), "totimestamp")
	case wantsWhole && (isFloat(from) || from.IsText()), from == schema.Int64 && to == schema.Int32:
		return []string{whole}
	case wantsWhole && from.ID == schema.TypeNumeric:
		return []string{"trunc"}
	case from == schema.Bool && isNumber(to):
		return []string{"int4"}
	case to.IsText() && (isFloat(from) || from == schema.Timestamp):
		return []string{"tostring"}
	case to.IsText() && from == schema.Bytea:
		return []string{"bytestohex"}
	case to == schema.Bytea && from.IsText():
		return []string{"hextobytes"}
	}
	return nil
}

// pinotTypeOf corrects the type of a cast: FLOAT is the smaller one.
func (b *binder) pinotTypeOf(t schema.Type, tn *pg.TypeName) schema.Type {
	if ids := b.stmt.Idents(int(tn.Location)); t == schema.Float64 && len(ids) == 1 && strings.EqualFold(ids[0].Name, "float") {
		return schema.Float32
	}
	return t
}

// pinotOperands converts the two sides of an operator as Pinot does.
func (b *binder) pinotOperands(op string, left, right Expr, loc int) (l, r Expr, err error) {
	var lt, rt schema.Type
	switch {
	case mirrored[op] != "":
		lt, rt = comparedAs(left, right), comparedAs(right, left)
	case len(op) == 1 && strings.Contains("+-*/%", op):
		lt, rt = b.computedAs(left, right), b.computedAs(right, left)
		if op == "/" && b.singleStage() {
			lt, rt = dividedAs(lt, rt), dividedAs(rt, lt)
		}
	case strings.Contains(op, "~") && isNumber(left.Type()):
		lt, rt = schema.Text, right.Type()
	default:
		return left, right, nil
	}
	if l, err = b.pinotOperand(left, lt, loc); err != nil {
		return nil, nil, err
	}
	r, err = b.pinotOperand(right, rt, loc)
	return l, r, err
}

func (b *binder) pinotOperand(e Expr, t schema.Type, loc int) (Expr, error) {
	if e.Type() == t {
		return e, nil
	}
	e, err := b.pinotCast(e, t, loc)
	if err != nil {
		return nil, err
	}
	return fold(b.ctx, e, false), nil
}

// comparedAs is the type in which e is compared with another, or with its elements. A constant takes
// the type of a column, so that the column's indexes serve.
func comparedAs(e, other Expr) schema.Type {
	t, o := e.Type(), other.Type()
	if o.List {
		o = o.Elem()
	}
	text, literal := literalText(e)
	gives, takes := foldsAtBind(e) && !foldsAtBind(other), foldsAtBind(other) && !foldsAtBind(e)
	switch {
	case t.List:
	case literal && (isInstant(o) && isMillis(text) || o == schema.Bytea):
		return o
	case literal && o.IsInteger() && strings.ContainsAny(text, ":"):
		return schema.Int64
	case literal && o.IsInteger() && strings.ContainsAny(text, "."):
		return schema.Float64
	case isUntyped(e) || isUntyped(other):
	case gives && t == schema.Float64 && o == schema.Float32, gives && isNumber(t) && (isInstant(o) || o.IsText()):
		return plainType(o)
	case isInstant(t) && isNumber(o) && !takes:
		return schema.Int64
	case t.IsText() && isNumber(o) && !takes:
		return schema.Float64
	case gives && t.IsText() && isInstant(o):
		return o
	}
	return t
}

// computedAs is the type in which e takes part in arithmetic with another. Pinot's first engine
// computes with DOUBLEs, but for decimals and between constants.
func (b *binder) computedAs(e, other Expr) schema.Type {
	t, o := e.Type(), other.Type()
	counts := func(t schema.Type) bool {
		return isNumber(t) || isInstant(t) || t == schema.Bool || !t.List && t.IsText()
	}
	switch {
	case !counts(t) || !counts(o) || t.ID == schema.TypeNumeric || t.IsText() && o.IsText(), isUntyped(e):
		return t
	case o.ID == schema.TypeNumeric && !isInstant(t):
		return schema.Numeric
	case !b.singleStage() && isInstant(t) && isNumber(o):
		return schema.Int64
	case !b.singleStage():
		return t
	case foldsAtBind(e) && foldsAtBind(other) && (t.IsInteger() || isInstant(t)):
		return schema.Int64
	}
	return schema.Float64
}

// pinotList converts the constants of IN, or the bounds of BETWEEN, for what they are compared with.
func (b *binder) pinotList(left Expr, list []Expr, loc int) (err error) {
	if !b.pinot() {
		return nil
	}
	for i := 0; i < len(list) && err == nil; i++ {
		if foldsAtBind(list[i]) {
			list[i], err = b.pinotOperand(list[i], comparedAs(list[i], left), loc)
		}
	}
	return err
}

// pinotArgs converts the arguments of a function for the overload that is nearest to them.
func (b *binder) pinotArgs(name string, args []Expr, loc int) ([]Expr, error) {
	params, ok := builtins.PinotParams(name, exprTypes(args))
	if !ok {
		return args, nil
	}
	args = slices.Clone(args)
	for i, t := range params {
		var err error
		if args[i], err = b.pinotOperand(args[i], t, loc); err != nil {
			return nil, err
		}
	}
	return args, nil
}

// pinotCommon converts the branches of a CASE or its like where they mix numbers with texts or
// times: to texts, else to LONGs.
func (b *binder) pinotCommon(list []Expr) []Expr {
	out, to := slices.Clone(list), schema.Int64
	if slices.ContainsFunc(list, func(e Expr) bool { return e.Type().IsText() && !isUntyped(e) }) {
		to = schema.Text
	}
	for i, e := range list {
		if t := e.Type(); isInstant(t) || to == schema.Text && isNumber(t) {
			if converted, err := b.pinotCast(e, to, -1); err == nil {
				out[i] = converted
			}
		}
	}
	return out
}

// dividedAs returns the type of an operand of a division that must not truncate: that of the
// single-stage engine, and the function DIVIDE.
func dividedAs(t, other schema.Type) schema.Type {
	if isNumber(t) && t.IsInteger() && (isNumber(other) && other.IsInteger() || other == schema.Unknown) {
		return schema.Float64
	}
	return t
}
