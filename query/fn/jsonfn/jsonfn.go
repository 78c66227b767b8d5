// Package jsonfn implements the json and jsonb functions and operators, including SQL/JSON paths.
// Pinot's JSON functions are in package pinotfn.
package jsonfn

import "github.com/alluviumdb/alluvium/query/fn"

// Register adds the functions of this package to r.
func Register(r *fn.Registry) {
	registerJSON(r)
	registerJSONModify(r)
	registerJSONPath(r)
	registerJSONMatch(r)
	registerJSONOrder(r)
	registerJSONRecord(r)
}
