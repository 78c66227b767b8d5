package sqlerr

import (
	"strings"

	"github.com/alluviumdb/alluvium/internal/editdist"
)

// maxEdits is the maximum edit distance of a suggestion.
const maxEdits = 4

// Nearest returns the candidate closest to name, for a "did you mean" hint. At most a third of the
// letters may differ, ignoring case; otherwise ok is false.
func Nearest(name string, candidates []string) (best string, ok bool) {
	limit := min(len(name)/3, maxEdits)
	bestDist := limit + 1
	low := strings.ToLower(name)
	for _, c := range candidates {
		other := strings.ToLower(c)
		if d := len(low) - len(other); d > limit || -d > limit {
			continue
		}
		if d := editdist.WithTranspositions(low, other); d < bestDist {
			best, bestDist = c, d
		}
	}
	return best, bestDist <= limit && best != ""
}
