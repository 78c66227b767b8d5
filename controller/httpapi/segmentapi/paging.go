package segmentapi

import (
	"iter"
	"net/http"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/httpapi"
)

// A response is built in memory, so it may list only so many segments: maxListed with a few values
// each, or maxDescribed with all their metadata.
const maxListed, maxDescribed = 1_000_000, 100_000

// withPaging adds the parameters of segmentPage to those of a route.
func withPaging(params ...[2]string) [][2]string {
	return append(slices.Clip(params),
		[2]string{"offset", "number of segments to skip, in the order of partition and sequence"},
		[2]string{"limit", "maximum number of segments; all by default, as in Pinot"})
}

// segmentPage returns the part of segs that the offset and limit parameters select, after leaving out the
// segments for which keep, if not nil, returns false. The result must not have more than most segments.
// segs must be repeatable. The result iterates over it again, so that no decoded segments pile up.
func segmentPage(r *http.Request, segs iter.Seq[*pb.Segment], keep func(*pb.Segment) bool, most int) (iter.Seq[*pb.Segment], error) {
	offset, limit, err := httpapi.PageParams(r, 0)
	if err != nil {
		return nil, err
	}
	page := func(yield func(*pb.Segment) bool) {
		n := -offset // the number of segments in the page so far
		for seg := range segs {
			if keep != nil && !keep(seg) {
				continue
			}
			if n++; n > 0 && (!yield(seg) || n == limit) {
				return
			}
		}
	}
	if limit > 0 && limit <= most {
		return page, nil
	}
	n := 0
	for range page {
		if n++; n > most {
			return nil, errTooMany(most)
		}
	}
	return page, nil
}

func errTooMany(most int) error {
	return apierr.Invalid("the response would list more than %d segments: request them in pages, with the parameters offset and limit", most)
}
