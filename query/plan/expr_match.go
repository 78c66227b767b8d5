package plan

import (
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/sysfn"
)

// ConstText returns the value of a string constant, or "" for NULL and any other expression.
func ConstText(e Expr) string {
	k, ok := e.(*Const)
	if !ok || k.Value.Null || !k.Value.Type.IsText() {
		return ""
	}
	return string(k.Value.B)
}

// IsRowID reports whether e is the call that computes ctid.
func IsRowID(e Expr) bool {
	c, ok := e.(*Call)
	return ok && c.Fn.Name == sysfn.RowIDName && len(c.Args) == 3
}

// IsVolatileCall reports whether the node e is a call of a volatile function.
func IsVolatileCall(e Expr) bool {
	c, ok := e.(*Call)
	return ok && c.Fn.Volatility == fn.Volatile
}

// IsRandomCall reports whether the node e is a call of a function that only returns a random value.
func IsRandomCall(e Expr) bool { return IsVolatileCall(e) && !HasSideEffects(e) }

// HasSideEffects reports whether the node e is a call of any other volatile function.
func HasSideEffects(e Expr) bool {
	c, ok := e.(*Call)
	return ok && c.Fn.HasSideEffects()
}

// IsTrue reports whether a condition is the constant true.
func IsTrue(e Expr) bool {
	c, ok := e.(*Const)
	return ok && c.Value.Type == schema.Bool && !c.Value.Null && c.Value.I != 0
}

// IsSetCall reports whether the node e is a call of a set-returning function.
func IsSetCall(e Expr) bool {
	c, ok := e.(*Call)
	return ok && c.Fn.Set
}

// ConstInt returns the value of e, which must have an integer type, if it is a non-NULL constant.
func ConstInt(e Expr) (int64, bool) {
	c, ok := e.(*Const)
	if !ok || c.Value.Null {
		return 0, false
	}
	return c.Value.I, true
}

// NilIfNull returns nil if e is a NULL constant, and e otherwise.
func NilIfNull(e Expr) Expr {
	if c, ok := e.(*Const); ok && c.Value.Null {
		return nil
	}
	return e
}

// ExprTypes returns the type of each expression.
func ExprTypes(list []Expr) []schema.Type {
	out := make([]schema.Type, len(list))
	for i, e := range list {
		out[i] = e.Type()
	}
	return out
}
