package typecheck

import (
	"bytes"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// Prefix binds a prefix operator. It folds a constant operand, so that a negative number is a
// literal.
func (tc *Checker) Prefix(name string, arg plan.Expr, loc int) (plan.Expr, error) {
	e, err := tc.Call(name, []plan.Expr{arg}, loc)
	if err != nil {
		return nil, err
	}
	if _, isConst := arg.(*plan.Const); isConst {
		return norm.FoldOne(tc.Ctx, e, false), nil
	}
	return e, nil
}

// Binary binds left op right. Two row constructors are compared field by field.
func (tc *Checker) Binary(name string, left, right plan.Expr, loc int) (plan.Expr, error) {
	l, lok := left.(*logical.RecordExpr)
	r, rok := right.(*logical.RecordExpr)
	if lok && rok && l.Constructor && r.Constructor {
		return tc.CompareRows(name, l, r, loc)
	}
	if lok && rok {
		return tc.compareRowValues(name, l, r, loc)
	}
	if tc.Pinot() && !lok && !rok {
		var err error
		if left, right, err = tc.pinotOperands(name, left, right, loc); err != nil {
			return nil, err
		}
	}
	if e, err := tc.multiValue(name, left, right, loc); e != nil || err != nil {
		return e, err
	}
	if (name == "@>" || name == "<@" || name == "&&") && left.Type().List && right.Type().List {
		left, right = flattenArray(left), flattenArray(right)
	}
	if text, ok := exactPattern(name, left, right); ok {
		name, right = "=", &plan.Const{Value: column.TextValue(text)}
	}
	e, err := tc.Call(name, []plan.Expr{left, right}, loc)
	if c, ok := e.(*plan.Call); ok && comparesJSON(c) {
		return tc.Call(name, []plan.Expr{tc.orderKey(c.Args[0]), tc.orderKey(c.Args[1])}, loc)
	}
	return e, err
}

// comparesJSON reports whether c is a jsonb comparison that must go through jsonb_order_key. Equal
// numbers can have different text (1 and 1.0), so comparing the stored text suffices only for
// equality with a constant that contains no number.
func comparesJSON(c *plan.Call) bool {
	if len(c.Args) != 2 || c.Args[0].Type() != schema.JSONB || c.Args[1].Type() != schema.JSONB {
		return false
	}
	switch c.Fn.Name {
	case "=", "<>":
		return !slices.ContainsFunc(c.Args, func(a plan.Expr) bool {
			k, ok := a.(*plan.Const)
			return ok && (k.Value.Null || !bytes.ContainsAny(k.Value.B, "0123456789"))
		})
	case "<", "<=", ">", ">=":
		return true
	}
	return false
}

// orderKey returns an expression whose stored form sorts in the order of e. That is e itself,
// except for jsonb.
func (tc *Checker) orderKey(e plan.Expr) plan.Expr {
	if e.Type() != schema.JSONB {
		return e
	}
	key, err := tc.Call("jsonb_order_key", []plan.Expr{e}, -1)
	if err != nil {
		panic(err) // unreachable: a built-in function always resolves
	}
	return key
}

// CompareRows expands a row comparison to comparisons of the fields.
func (tc *Checker) CompareRows(name string, l, r *logical.RecordExpr, loc int) (plan.Expr, error) {
	if len(l.Fields) != len(r.Fields) {
		return nil, sqlerr.New(sqlerr.SyntaxError, "unequal number of entries in row expressions").At(loc)
	}
	if err := tc.CheckRepeat(l, len(l.Fields), loc); err != nil {
		return nil, err
	}
	switch name {
	case "=", "<>":
		parts := make([]plan.Expr, len(l.Fields))
		for i := range parts {
			p, err := tc.compareFields(name, l.Fields[i], r.Fields[i], loc)
			if err != nil {
				return nil, err
			}
			parts[i] = p
		}
		return plan.FoldLogic(parts, name == "<>"), nil
	case "<", "<=", ">", ">=":
		var operands logical.SharedOperands
		l, r = operands.Share(l).(*logical.RecordExpr), operands.Share(r).(*logical.RecordExpr)
		out, err := tc.orderRows(name, l.Fields, r.Fields, loc)
		return operands.Bind(out), err
	}
	return nil, sqlerr.Unsupported("operator " + name + " between rows").At(loc)
}

// compareFields is like Binary for the fields of two row constructors. A nested row counts as a value.
func (tc *Checker) compareFields(name string, left, right plan.Expr, loc int) (plan.Expr, error) {
	l, lok := left.(*logical.RecordExpr)
	r, rok := right.(*logical.RecordExpr)
	if lok && rok {
		return tc.compareRowValues(name, l, r, loc)
	}
	return tc.Binary(name, left, right, loc)
}

// compareRowValues compares two rows as composite values, in which NULL fields are equal and sort last.
// See "Composite Type Comparison" in PostgreSQL's manual.
func (tc *Checker) compareRowValues(name string, l, r *logical.RecordExpr, loc int) (plan.Expr, error) {
	if len(l.Fields) != len(r.Fields) {
		return nil, sqlerr.New(sqlerr.SyntaxError, "unequal number of entries in row expressions").At(loc)
	}
	if (name == "=" || name == "<>") && !l.Nullable && !r.Nullable {
		// Compare field by field, so that a join can hash the fields.
		var operands logical.SharedOperands
		out, err := tc.DistinctFrom(operands.Share(l), operands.Share(r), name == "<>", loc)
		return operands.Bind(out), err
	}
	left := &logical.RecordExpr{Names: l.Names, Nullable: l.Nullable, Presence: l.Presence}
	right := &logical.RecordExpr{Names: l.Names, Nullable: r.Nullable, Presence: r.Presence}
	for i := range l.Fields {
		pair, _, err := tc.CommonType([]plan.Expr{l.Fields[i], r.Fields[i]}, "row comparison", func(int) int { return loc })
		if err != nil {
			return nil, err
		}
		left.Fields, right.Fields = append(left.Fields, pair[0]), append(right.Fields, pair[1])
	}
	return tc.Call(name, []plan.Expr{logical.AsValue(left), logical.AsValue(right)}, loc)
}

// orderRows expands the lexicographic comparison of two rows. For example, (a, b) < (x, y) becomes
// a < x OR (a = x AND b < y).
func (tc *Checker) orderRows(name string, l, r []plan.Expr, loc int) (plan.Expr, error) {
	if len(l) == 1 {
		return tc.compareFields(name, l[0], r[0], loc)
	}
	strict, err := tc.compareFields(name[:1], l[0], r[0], loc)
	if err != nil {
		return nil, err
	}
	same, err := tc.compareFields("=", l[0], r[0], loc)
	if err != nil {
		return nil, err
	}
	rest, err := tc.orderRows(name, l[1:], r[1:], loc)
	if err != nil {
		return nil, err
	}
	return &plan.Or{Args: []plan.Expr{strict, &plan.And{Args: []plan.Expr{same, rest}}}}, nil
}

// Quantified binds left op ANY (array) or left op ALL (array).
func (tc *Checker) Quantified(prefix, name string, left, right plan.Expr, loc int) (plan.Expr, error) {
	left = logical.AsValue(left)
	right, err := tc.asArray(left.Type(), right, loc)
	if err != nil {
		return nil, err
	}
	f, castTo, err := builtins.Resolve(name, []schema.Type{left.Type(), right.Type().Elem()}, tc.Dialect)
	if err != nil {
		return nil, ErrorAt(err, loc)
	}
	if left, err = tc.ConvertArg(left, castTo[0], loc); err != nil {
		return nil, err
	}
	if right.Type().Elem() != castTo[1] {
		if right, err = tc.Coerce(right, castTo[1].AsList(), true, loc); err != nil {
			return nil, err
		}
	}
	if f.ResultType(castTo) != schema.Bool {
		return nil, sqlerr.New(sqlerr.WrongObjectType, "op ANY/ALL (array) requires operator to yield boolean").At(loc)
	}
	args := []plan.Expr{left, right}
	q := plan.Intrinsic(prefix+name, plan.ExprTypes(args), tc.Dialect)
	if q == nil {
		return nil, sqlerr.Unsupported("operator " + name + " with ANY or ALL over " + right.Type().String()).At(loc)
	}
	return &plan.Call{Fn: q, Args: args, Typ: schema.Bool}, nil
}

// asArray converts the right operand of ANY or ALL to a one-dimensional array. An untyped operand
// gets left as its element type.
func (tc *Checker) asArray(left schema.Type, right plan.Expr, loc int) (plan.Expr, error) {
	t := right.Type()
	switch {
	case t.ID == schema.TypeUnknown && !t.List:
		elem := PlainType(left)
		if left.ID == schema.TypeUnknown {
			elem = schema.Text
		}
		return tc.Coerce(right, elem.AsList(), false, loc)
	case t.Kind() != schema.KindList:
		return nil, sqlerr.New(sqlerr.WrongObjectType, "op ANY/ALL (array) requires array on right side").At(loc)
	}
	return flattenArray(right), nil
}

// DistinctFrom binds IS [NOT] DISTINCT FROM.
func (tc *Checker) DistinctFrom(left, right plan.Expr, negated bool, loc int) (plan.Expr, error) {
	if l, ok := left.(*logical.RecordExpr); ok {
		if r, ok := right.(*logical.RecordExpr); ok && len(l.Fields) == len(r.Fields) && l.Nullable == r.Nullable {
			leftParts, rightParts := l.Parts(), r.Parts()
			parts := make([]plan.Expr, len(leftParts))
			for i := range parts {
				p, err := tc.DistinctFrom(leftParts[i], rightParts[i], negated, loc)
				if err != nil {
					return nil, err
				}
				parts[i] = p
			}
			return plan.FoldLogic(parts, negated), nil
		}
	}
	cmp, err := tc.Binary("=", left, right, loc)
	if err == nil {
		err = tc.CheckRepeat(cmp, 4, loc)
	}
	if err != nil {
		return nil, err
	}
	l, r := left, right
	if c, ok := cmp.(*plan.Call); ok && len(c.Args) == 2 {
		l, r = c.Args[0], c.Args[1]
	}
	return plan.DistinctFrom(l, r, cmp, negated), nil
}

// keepsLeft reports whether PostgreSQL compares two types without casting the left operand. That is
// the case where PostgreSQL has cross-type operators, as for integers, floats and timestamps.
func keepsLeft(l, r schema.Type) bool {
	return l.IsInteger() && r.IsInteger() || l == schema.Float32 && r.IsNumeric() || l.IsTime() && r.IsTime() ||
		l.ID == schema.TypeName && r.IsText()
}

// NullIf expands NULLIF to a CASE. left occurs twice in the result, so it must not be volatile.
func (tc *Checker) NullIf(left, right plan.Expr, loc int) (plan.Expr, error) {
	cmp, err := tc.Call("=", []plan.Expr{left, right}, loc)
	if err == nil {
		err = tc.CheckRepeat(cmp, 2, loc)
	}
	if err != nil {
		return nil, err
	}
	if !keepsLeft(left.Type(), right.Type()) {
		left = cmp.(*plan.Call).Args[0]
	}
	t := left.Type()
	return &plan.Case{Typ: t, Whens: []plan.When{{Cond: cmp, Then: &plan.Const{Value: column.NullValue(t)}}}, Else: left}, nil
}

// exactPattern returns the only string that a regular expression matches, if any. Clients look up
// names with ^(name)$, and an equality can use an index.
func exactPattern(op string, left, right plan.Expr) (string, bool) {
	c, ok := right.(*plan.Const)
	if t := left.Type(); op != "~" || !ok || c.Value.Null || !c.Value.Type.IsText() || !plan.IsText(t) && t != schema.Name {
		return "", false
	}
	s, begins := strings.CutPrefix(string(c.Value.B), "^")
	s, ends := strings.CutSuffix(s, "$")
	if inner, ok := strings.CutPrefix(s, "("); ok && strings.HasSuffix(inner, ")") {
		s = strings.TrimSuffix(inner, ")")
	}
	plain := strings.IndexFunc(s, func(r rune) bool {
		return r != '_' && (r < '0' || r > '9') && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z')
	}) < 0
	return s, begins && ends && plain && s != ""
}

// OrderedKeys replaces each jsonb sort key, in place, with an expression whose bytes sort in jsonb
// order. Other keys are unchanged.
func (tc *Checker) OrderedKeys(keys []plan.SortKey) []plan.SortKey {
	for i := range keys {
		keys[i].Expr = tc.orderKey(keys[i].Expr)
	}
	return keys
}
