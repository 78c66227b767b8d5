// Package mathfn implements arithmetic operators and mathematical functions on integers, floats,
// numerics and money, with PostgreSQL's overflow checks and result scales.
package mathfn

import (
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
)

// Register adds the functions of this package to r.
func Register(r *fn.Registry) {
	registerArith(r)
	registerNumericMath(r)
	registerMath(r)
	registerDegrees(r)
	registerDivisors(r)
	registerPrefixOperators(r)
	r.MarkProcessorDependent(schema.Float64, "exp", "ln", "log", "log10", "power", "pow", "^", "cbrt",
		"sin", "cos", "tan", "cot", "asin", "acos", "atan", "atan2", "sinh", "cosh", "tanh", "asinh", "acosh", "atanh",
		"sind", "cosd", "tand", "cotd", "asind", "acosd", "atand", "atan2d")
}
