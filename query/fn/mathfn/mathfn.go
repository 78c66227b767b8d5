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
