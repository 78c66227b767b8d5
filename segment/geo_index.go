package segment

import (
	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/geo"
)

// GeoIndexed is a Column that may have a geo index.
type GeoIndexed interface {
	// Geo returns the index, nil when there is none.
	Geo() GeoIndex
}

// GeoIndex is a spatial index over the points of a column. It is safe for concurrent use.
type GeoIndex interface {
	// Match returns the documents that are definitely in r and the candidates that the caller must
	// recheck. The caller owns both bitmaps. ok is false if the indexed points are not of the
	// region's kind, or if more than limit cells would have to be read.
	Match(r *geo.Region, limit int) (sure, maybe *roaring.Bitmap, ok bool, err error)
}
