package segment

import (
	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/fulltext"
)

// TextIndexed is a Column that may have a text index.
type TextIndexed interface {
	// Text returns the index, nil when there is none.
	Text() TextIndex
}

// TextIndex is a full-text index. It is safe for concurrent use.
type TextIndex interface {
	// Match returns a superset of the documents that match q; if exact is true, there are no false
	// positives. The caller owns the bitmap.
	// It ends early with the error of stop.
	Match(q *fulltext.Query, stop func() error) (docs *roaring.Bitmap, exact bool, err error)
	// Terms returns the number of terms that Match would examine, as a cost estimate.
	Terms(q *fulltext.Query) int
	// MatchBytes returns the most memory that Match may need.
	MatchBytes(q *fulltext.Query) int64
}
