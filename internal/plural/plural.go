// Package plural makes the nouns and verbs of a message agree with a count.
package plural

import "fmt"

// Integer is the type of a count.
type Integer interface {
	~int | ~int32 | ~int64 | ~uint32 | ~uint64
}

// Form returns one if n is 1, and other otherwise. Use it for verbs and irregular nouns.
func Form[N Integer](n N, one, other string) string {
	if n == 1 {
		return one
	}
	return other
}

// Count formats n followed by a regular noun, such as "1 row" or "2 rows".
func Count[N Integer](n N, noun string) string {
	return fmt.Sprintf("%d %s", n, Form(n, noun, noun+"s"))
}
