package arrayfn

import "github.com/alluviumdb/alluvium/query/fn"

// Register adds the functions of this package to r.
func Register(r *fn.Registry) {
	registerArray(r)
	registerSets(r)
	registerRecord(r)
	registerRecordText(r)
}
