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
