// Package textfn implements string functions, LIKE, regular expressions and text_match. Segment
// filters use its compiled patterns directly.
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
