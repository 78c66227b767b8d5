// Package timefn implements the SQL functions and operators on dates, times and intervals. The
// calendar arithmetic is in package pgtime.
package timefn

import "github.com/alluviumdb/alluvium/query/fn"

// Register adds the functions of this package to r.
func Register(r *fn.Registry) {
	registerDateTime(r)
	registerTimeBucket(r)
	registerDateArith(r)
	registerDateMake(r)
	registerTimePrecision(r)
}
