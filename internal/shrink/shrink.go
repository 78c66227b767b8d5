// Package shrink removes elements from maps and slices, and frees their spare capacity in amortized constant time.
//
// Go never shrinks a map or a slice, and maps.Clone copies the capacity too. Code that is charged for the number of
// elements would therefore keep the memory of the largest number that it has ever had.
package shrink

import (
	"maps"
	"slices"
)

// slack is the spare capacity, in elements, that is not worth a copy.
const slack = 8

// Deletions counts the deletions from one map since the map was last replaced.
type Deletions int

// Delete deletes key from *m. It replaces *m with a smaller copy once more than half of the entries may be gone. A loop
// over *m then continues with the old map.
func Delete[K comparable, V any](m *map[K]V, key K, count *Deletions) {
	delete(*m, key)
	if *count++; int(*count) > len(*m)+slack {
		*m, *count = Clone(*m), 0
	}
}

// Clone returns a copy of m without spare capacity. The copy is not nil.
func Clone[K comparable, V any](m map[K]V) map[K]V {
	out := make(map[K]V, len(m))
	maps.Copy(out, m)
	return out
}

// Truncate returns the first n elements of s, and zeroes the others. It copies the elements if they fill less than a
// quarter of the capacity.
func Truncate[E any](s []E, n int) []E {
	if s = slices.Delete(s, n, len(s)); cap(s) > 4*n+slack {
		return append([]E(nil), s...)
	}
	return s
}
