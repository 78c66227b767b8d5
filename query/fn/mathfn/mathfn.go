// Package mathfn implements arithmetic operators and mathematical functions on integers, floats,
// numerics and money, with PostgreSQL's overflow checks and result scales.
package mathfn

import "github.com/alluviumdb/alluvium/query/fn"

// Register adds the functions of this package to r.
func Register(r *fn.Registry) {
	registerArith(r)
	registerNumericMath(r)
	registerMath(r)
	registerDegrees(r)
	registerDivisors(r)
	registerPrefixOperators(r)
}
