package segment

import (
	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/json/jsonmatch"
)

// JSONIndexed is a Column that may have a JSON index.
type JSONIndexed interface {
	// JSON returns the index, nil when there is none.
	JSON() JSONIndex
}

// JSONIndex finds documents by the paths and scalars of their JSON values. It
// is safe for concurrent use.
type JSONIndex interface {
	// Match returns a superset of the documents that satisfy c; if exact is true, there are no
	// false positives. covered is false if c uses a path that is not indexed. The caller owns the
	// bitmap.
	// It ends early with the error of stop.
	Match(c *jsonmatch.Cond, stop func() error) (docs *roaring.Bitmap, exact, covered bool, err error)
	// Terms returns the number of terms that Match would examine, as a cost estimate.
	Terms(c *jsonmatch.Cond) int
	// MatchBytes returns the most memory that Match may need.
	MatchBytes(c *jsonmatch.Cond) int64
}

// JSONOptions limits the paths that a JSON index covers. Predicates on other paths are evaluated
// against the documents.
type JSONOptions struct {
	// MaxLevels is the maximum depth of an indexed path; 0 means unlimited.
	MaxLevels int
	// ExcludeArrays leaves out everything in arrays.
	ExcludeArrays bool
	// Include lists the subtrees to index, by jsonmatch.Path.Key; empty means all. Exclude lists
	// the subtrees to skip.
	Include, Exclude []string
	// ExcludeFields lists member names to skip at any depth.
	ExcludeFields []string
}
