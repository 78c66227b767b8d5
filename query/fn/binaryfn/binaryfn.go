// Package binaryfn implements the functions and operators on bit strings and bytea.
package binaryfn

import "github.com/alluviumdb/alluvium/query/fn"

// Register adds the functions of this package to r.
func Register(r *fn.Registry) {
	registerBitStrings(r)
	registerBytea(r)
}
