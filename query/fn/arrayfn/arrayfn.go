// Package arrayfn implements the functions on arrays and records, and set-returning functions such
// as unnest and generate_series.
package arrayfn

import "github.com/alluviumdb/alluvium/query/fn"

// Register adds the functions of this package to r.
func Register(r *fn.Registry) {
	registerArray(r)
	registerSets(r)
	registerRecord(r)
	registerRecordText(r)
	registerRecordNullTest(r)
}
