// Package editdist computes the edit distances, over bytes, that "did you mean" hints use.
package editdist

// Levenshtein counts insertions, deletions and substitutions.
func Levenshtein(a, b string) int { return distance(a, b, false) }

// WithTranspositions also counts a swap of adjacent bytes as one edit (optimal string alignment).
func WithTranspositions(a, b string) int { return distance(a, b, true) }

func distance(a, b string, transpose bool) int {
	older, prev, cur := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range prev {
		prev[j] = j
	}
	for i := range len(a) {
		cur[0] = i + 1
		for j := range len(b) {
			cost := 1
			if a[i] == b[j] {
				cost = 0
			}
			cur[j+1] = min(prev[j+1]+1, cur[j]+1, prev[j]+cost)
			if transpose && i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				cur[j+1] = min(cur[j+1], older[j-1]+1)
			}
		}
		older, prev, cur = prev, cur, older
	}
	return prev[len(b)]
}
