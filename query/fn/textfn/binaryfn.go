package textfn

import "github.com/alluviumdb/alluvium/query/fn"

// RegisterBinary adds the functions of this package to r.
func RegisterBinary(r *fn.Registry) {
	registerBitStrings(r)
	registerBytea(r)
}
