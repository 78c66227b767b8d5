package sqlerr

import "strings"

// maxEdits is the maximum edit distance of a suggestion.
const maxEdits = 4

// Nearest returns the candidate closest to name, for a "did you mean" hint. At most a third of the
// letters may differ, ignoring case; otherwise ok is false.
func Nearest(name string, candidates []string) (best string, ok bool) {
	limit := min(len(name)/3, maxEdits)
	bestDist := limit + 1
	low := strings.ToLower(name)
	for _, c := range candidates {
		if d := editDistance(low, strings.ToLower(c), limit); d < bestDist {
			best, bestDist = c, d
		}
	}
	return best, bestDist <= limit && best != ""
}

// editDistance counts insertions, deletions, substitutions and adjacent transpositions. Results
// above limit are inexact.
func editDistance(a, b string, limit int) int {
	if d := len(a) - len(b); d > limit || -d > limit {
		return limit + 1
	}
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
			if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				cur[j+1] = min(cur[j+1], older[j-1]+1)
			}
		}
		older, prev, cur = prev, cur, older
	}
	return prev[len(b)]
}
