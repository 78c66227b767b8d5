// Package cmpfn implements the comparison operators, and the conditional functions coalesce,
// nullif, greatest and least.
package cmpfn

import "github.com/alluviumdb/alluvium/query/fn"

// Register adds the functions of this package to r.
func Register(r *fn.Registry) {
	registerCompare(r)
	registerRecordCompare(r)
	registerXIDCompare(r)
	registerPatternOps(r)
	registerConditional(r)
}
