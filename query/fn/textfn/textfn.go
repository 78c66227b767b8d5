// Package textfn implements the functions on strings, bit strings and bytea, and LIKE, regular
// expressions and text_match. Segment filters use its compiled patterns directly.
package textfn

import "github.com/alluviumdb/alluvium/query/fn"

// Register adds the functions of this package to r.
func Register(r *fn.Registry) {
	registerText(r)
	registerTextTransforms(r)
	registerHashText(r)
	registerLike(r)
	registerRegexp(r)
	registerFormat(r)
	registerTextMatch(r)
	registerEncoding(r)
	registerUnicode(r)
}

// RegisterBinary adds the functions and operators on bit strings and bytea to r. It is separate from
// Register because the order of registration breaks ties between overloads.
func RegisterBinary(r *fn.Registry) {
	registerBitStrings(r)
	registerBytea(r)
}
