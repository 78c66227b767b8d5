package typecheck

import (
	"cmp"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/fn/pinotfn"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// Pinot converts implicitly between all its types: a TIMESTAMP is a LONG of milliseconds, BYTES are
// hexadecimal strings, and fractions are truncated.

func isFloat(t schema.Type) bool { return t == schema.Float32 || t == schema.Float64 }

func isInstant(t schema.Type) bool { return t == schema.Timestamp || t == schema.TimestampTZ }

func isUntyped(e plan.Expr) bool { return e.Type() == schema.Unknown }

// isNumber reports whether t is a scalar numeric type.
func isNumber(t schema.Type) bool { return !t.List && t.IsNumeric() }

// LiteralText returns the text of an untyped literal.
func LiteralText(e plan.Expr) (string, bool) {
	c, ok := e.(*plan.Const)
	if !ok || !isUntyped(e) || c.Value.Null {
		return "", false
	}
	return string(c.Value.B), true
}

// isMillis reports whether text is epoch milliseconds, as opposed to a date such as 20240131.
func isMillis(text string) bool {
	digits := strings.TrimPrefix(text, "-")
	return len(digits) != len("20240131") && digits != "" && strings.Trim(digits, "0123456789") == ""
}

// PinotCast converts an expression as Pinot's CAST does.
func (tc *Checker) PinotCast(e plan.Expr, to schema.Type, loc int) (plan.Expr, error) {
	e = logical.AsValue(e)
	if text, ok := LiteralText(e); ok &&
		(to == schema.Int32 || to == schema.Int64 || to == schema.Bytea && !strings.HasPrefix(text, `\x`) ||
			isInstant(to) && isMillis(text)) {
		e = &plan.Const{Value: column.TextValue(text)}
	}
	from := e.Type()
	if from.List && !to.List && !to.IsText() { // cast each element
		to = to.AsList()
	}
	if from.List || to.List || isUntyped(e) || PlainType(from) == to {
		return tc.Coerce(e, to, true, loc)
	}
	var err error
	for _, step := range conversionSteps(from, to) {
		if t, isType := pgtype.ParseTypeName(step); isType {
			e, err = tc.Coerce(e, t, true, loc)
		} else {
			e, err = tc.Call(step, []plan.Expr{e}, loc)
		}
		if err != nil {
			return nil, err
		}
	}
	if to == schema.Bool && isNumber(e.Type()) {
		return tc.Call("<>", []plan.Expr{e, integerConst(0)}, loc)
	}
	return tc.Coerce(e, to, true, loc)
}

// conversionSteps returns the functions and casts to apply first, so that a final PostgreSQL cast
// yields Pinot's result.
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

// pinotOperands converts the two sides of an operator as Pinot does.
func (tc *Checker) pinotOperands(op string, left, right plan.Expr, loc int) (l, r plan.Expr, err error) {
	var lt, rt schema.Type
	switch {
	case plan.CommutedOperators[op] != "":
		lt, rt = comparedAs(left, right), comparedAs(right, left)
	case len(op) == 1 && strings.Contains("+-*/%", op):
		lt, rt = tc.ComputedAs(left, right), tc.ComputedAs(right, left)
		if op == "/" && tc.SingleStage() {
			lt, rt = DividedAs(lt, rt), DividedAs(rt, lt)
		}
	case strings.Contains(op, "~") && isNumber(left.Type()):
		lt, rt = schema.Text, right.Type()
	case strings.Contains(op, "~") && (left.Type() == schema.JSON || left.Type() == schema.JSONB):
		// Pinot stores a document as a string without white space, and matches that string.
		l, err = tc.Call("jsonformat", []plan.Expr{left}, loc)
		return l, right, err
	default:
		return left, right, nil
	}
	if l, err = tc.PinotOperand(left, lt, loc); err != nil {
		return nil, nil, err
	}
	r, err = tc.PinotOperand(right, rt, loc)
	return l, r, err
}

// PinotOperand converts e to type t with PinotCast and folds the result.
func (tc *Checker) PinotOperand(e plan.Expr, t schema.Type, loc int) (plan.Expr, error) {
	if e.Type() == t {
		return e, nil
	}
	e, err := tc.PinotCast(e, t, loc)
	if err != nil {
		return nil, err
	}
	return norm.Fold(tc.Ctx, e, false), nil
}

// comparedAs returns the type in which e is compared with other or its elements. A constant takes
// the column's type, so that indexes apply.
func comparedAs(e, other plan.Expr) schema.Type {
	t, o := e.Type(), other.Type()
	if o.List {
		o = o.Elem()
	}
	text, literal := LiteralText(e)
	gives, takes := norm.FoldsAtBind(e) && !norm.FoldsAtBind(other), norm.FoldsAtBind(other) && !norm.FoldsAtBind(e)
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
		return PlainType(o)
	case isInstant(t) && isNumber(o) && !takes:
		return schema.Int64
	case t.IsText() && isNumber(o) && !takes:
		return schema.Float64
	case gives && t.IsText() && isInstant(o):
		return o
	}
	return t
}

// ComputedAs returns the type of e in arithmetic with other. Pinot's single-stage engine uses
// DOUBLE, except for decimals and between constants.
func (tc *Checker) ComputedAs(e, other plan.Expr) schema.Type {
	t, o := e.Type(), other.Type()
	counts := func(t schema.Type) bool {
		return isNumber(t) || isInstant(t) || t == schema.Bool || !t.List && t.IsText()
	}
	switch {
	case !counts(t) || !counts(o) || t.ID == schema.TypeNumeric || t.IsText() && o.IsText(), isUntyped(e):
		return t
	case o.ID == schema.TypeNumeric && !isInstant(t):
		return schema.Numeric
	case !tc.SingleStage() && isInstant(t) && isNumber(o):
		return schema.Int64
	case !tc.SingleStage():
		return t
	case norm.FoldsAtBind(e) && norm.FoldsAtBind(other) && (t.IsInteger() || isInstant(t)):
		return schema.Int64
	}
	return schema.Float64
}

// PinotList converts the constants of IN or BETWEEN, in place, for comparison with left.
func (tc *Checker) PinotList(left plan.Expr, list []plan.Expr, loc int) (err error) {
	if !tc.Pinot() {
		return nil
	}
	for i := 0; i < len(list) && err == nil; i++ {
		if norm.FoldsAtBind(list[i]) {
			list[i], err = tc.PinotOperand(list[i], comparedAs(list[i], left), loc)
		}
	}
	return err
}

// pinotArgs converts the arguments of a function to the closest overload.
func (tc *Checker) pinotArgs(name string, args []plan.Expr, loc int) ([]plan.Expr, error) {
	params, ok := builtins.PinotParams(name, plan.ExprTypes(args))
	if !ok {
		return args, nil
	}
	args = slices.Clone(args)
	for i, t := range params {
		var err error
		if args[i], err = tc.PinotOperand(args[i], t, loc); err != nil {
			return nil, err
		}
	}
	return args, nil
}

// pinotCommon converts a mix of numbers with strings or timestamps, such as the branches of a CASE,
// to one type. That type is STRING if any expression is a string, and LONG otherwise.
func (tc *Checker) pinotCommon(list []plan.Expr) []plan.Expr {
	out, to := slices.Clone(list), schema.Int64
	if slices.ContainsFunc(list, func(e plan.Expr) bool { return e.Type().IsText() && !isUntyped(e) }) {
		to = schema.Text
	}
	for i, e := range list {
		if t := e.Type(); isInstant(t) || to == schema.Text && isNumber(t) {
			if converted, err := tc.PinotCast(e, to, -1); err == nil {
				out[i] = converted
			}
		}
	}
	return out
}

// DividedAs returns the type to which an operand of type t is converted so that dividing integers
// does not truncate. Pinot's DIVIDE function and the / operator of its single-stage engine work
// this way. other is the type of the other operand.
func DividedAs(t, other schema.Type) schema.Type {
	if isNumber(t) && t.IsInteger() && (isNumber(other) && other.IsInteger() || other == schema.Unknown) {
		return schema.Float64
	}
	return t
}

// storedSketchAggregates maps aggregates to their variants over a column of serialized sketches.
var storedSketchAggregates = map[string]string{
	"distinctcounthll": "distinctcountstoredhll", "distinctcountthetasketch": "distinctcountstoredthetasketch",
	"distinctcountcpcsketch": "distinctcountstoredcpcsketch",
	"percentilekll":          "percentilestoredkll", "percentiletdigest": "percentilestoredtdigest", "percentileest": "percentilestoredest",
}

// pinotArgType returns the type to which Pinot converts an aggregate argument of type t that no
// overload accepts. Aggregates that return a raw sketch use Pinot's storage type (INT for BOOLEAN,
// LONG for TIMESTAMP), because the sketch's contents depend on it.
func pinotArgType(name string, t schema.Type) (to schema.Type, ok bool) {
	switch stored := strings.HasPrefix(name, "distinctcountraw") || name == "frequentlongssketch" || name == "percentilerawest"; {
	case name == "frequentstringssketch":
		return schema.Text, !t.List
	case stored && t == schema.Bool:
		return schema.Int32, true
	case stored && isInstant(t):
		return schema.Int64, true
	}
	return schema.Float64, isInstant(t) || t == schema.Bool || t.IsText()
}

// PinotAggArgs selects the multi-value or stored-sketch variant of an aggregate, and converts
// arguments that no overload accepts.
func (tc *Checker) PinotAggArgs(name string, args []plan.Expr, distinct bool, loc int) (_ string, _ []plan.Expr, _ bool, err error) {
	switch {
	case len(args) == 1 && args[0].Type() == schema.Bytea: // Pinot treats BYTES as serialized sketches
		name = cmp.Or(storedSketchAggregates[name], name)
	case name == "distinctcounthllplus" || name == "distinctcountull":
		name = "distinctcounthll"
	}
	if len(args) == 1 && args[0].Type().List && (name != "count" || distinct) {
		over := fn.PinotName(name)
		if over = strings.TrimSuffix(strings.TrimPrefix(over, "segmentpartitioned"), "bitmap"); !strings.HasSuffix(over, "mv") {
			over += "mv"
		}
		if distinct && agg.ResolvePinotName("distinct"+over) != "" {
			over = "distinct" + over
		}
		if agg.ResolvePinotName(over) != "" {
			name, distinct = over, false
		}
	}
	if _, _, err := agg.Resolve(name, plan.ExprTypes(args), distinct, fn.Pinot); sqlerr.Code(err) != sqlerr.UndefinedFunction {
		return name, args, distinct, nil
	}
	numbers := slices.Clone(args)
	for i, a := range args {
		if to, ok := pinotArgType(name, a.Type()); ok {
			if numbers[i], err = tc.PinotCast(a, to, loc); err != nil {
				return "", nil, false, err
			}
		}
	}
	if _, _, err := agg.Resolve(name, plan.ExprTypes(numbers), distinct, fn.Pinot); err == nil {
		args = numbers
	}
	return name, args, distinct, nil
}

// PinotFunction resolves a scalar function with Pinot's implicit conversions.
func (tc *Checker) PinotFunction(name string, args []plan.Expr, loc int) (plan.Expr, error) {
	args = logical.AsValues(args)
	switch short := fn.PinotName(name); {
	case short == "extract" && len(args) == 2 && pinotfn.IsExtractField(plan.ConstText(args[0])) &&
		(isNumber(args[1].Type()) || args[1].Type() == schema.Timestamp):
		name = "extractfield"
	case (short == "regexplike" || short == "regexplikevar") && len(args) == 2:
		if name = "regexp_like"; args[0].Type().List {
			return tc.Binary("~", args[0], args[1], loc)
		}
	}
	args, err := tc.pinotArgs(name, args, loc)
	if err != nil {
		return nil, err
	}
	return tc.Call(name, args, loc)
}
