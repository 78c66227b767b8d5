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
