package temporal

import (
	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
)

// result lists the visible events and fragments of each source, in source order. It references no
// segment, so it can be cached beyond the segments' lifetime.
type result struct{ of []sourceResult }

// sourceResult is the part of a result that comes from one source.
type sourceResult struct {
	// whole holds the documents whose entire valid-time interval is visible. It is nil if there are
	// none.
	whole *roaring.Bitmap
	// closed holds the Close events, which end a key's value, that no newer event has superseded.
	// Only FORWARD tables have them.
	closed *roaring.Bitmap
	// cuts holds the fragments of partly visible events, sorted by document and start time.
	cuts []fragment
	// wholeID and cutsID are the cache identities of the output segments built from whole and cuts.
	// The field named "of" identifies the input segment for which they were created. They are not
	// valid for another segment with the same rows, because its dictionaries can differ. Table.mu
	// guards all three fields.
	of, wholeID, cutsID *segment.Identity
}

// fragment is a visible subinterval of an event.
type fragment struct {
	doc      uint32
	from, to int64
	// The fragment is visible in commits [since, until). until is 0 if it is still current.
	since, until uint64
}

// bitmapOf converts b to a Roaring bitmap. It returns nil if no bit is set.
func bitmapOf(b column.Bitmap) *roaring.Bitmap {
	if !b.Any() {
		return nil
	}
	out := roaring.FromDense(b, true)
	out.RunOptimize()
	return out
}

const fragmentBytes = 40

func (res *result) bytes() int64 {
	n := int64(0)
	for i := range res.of {
		x := &res.of[i]
		for _, b := range []*roaring.Bitmap{x.whole, x.closed} {
			if b != nil {
				n += int64(b.GetSizeInBytes())
			}
		}
		n += fragmentBytes * int64(cap(x.cuts))
	}
	return n
}
