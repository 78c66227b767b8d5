package clusterstate

import (
	"bytes"
	"errors"
	"math"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/segment/encoding"
)

// DeleteIndex returns the log index of the last delete in seg, or 0.
func DeleteIndex(seg *pb.Segment) uint64 {
	if n := len(seg.GetDeleteBitmaps()); n > 0 {
		return seg.DeleteBitmaps[n-1].Index
	}
	return 0
}

// DeletedRowCount returns the number of deleted rows in seg.
func DeletedRowCount(seg *pb.Segment) (n uint64) {
	for _, d := range seg.GetDeleteBitmaps() {
		n += d.Count
	}
	return n
}

// LiveRowCount returns the number of rows of an ended segment that are not marked as deleted.
func LiveRowCount(seg *pb.Segment) uint64 { return seg.Rows - min(seg.Rows, DeletedRowCount(seg)) }

// ShareDeleteBitmaps returns seg with the delete bitmaps of known in place of equal ones. It changes neither segment, and
// known may be nil. A node keeps its old state while it reads a snapshot, and may have no room for two copies of all bitmaps.
func ShareDeleteBitmaps(seg, known *pb.Segment) *pb.Segment {
	n, old := 0, known.GetDeleteBitmaps()
	for n < min(len(old), len(seg.DeleteBitmaps)) && proto.Equal(old[n], seg.DeleteBitmaps[n]) {
		n++
	}
	if n == 0 {
		return seg
	}
	seg = ShallowCopy(seg)
	seg.DeleteBitmaps = slices.Concat(old[:n], seg.DeleteBitmaps[n:])
	return seg
}

// ParseDeleteBitmap decodes and validates an untrusted delete bitmap in linear time.
func ParseDeleteBitmap(raw []byte) (*roaring.Bitmap, error) {
	// The library's Validate takes quadratic time in a container's runs, and controllers call this while they apply the log.
	if _, err := encoding.CheckBitmap(raw, math.MaxUint32); err != nil {
		return nil, errors.New("malformed Roaring bitmap") // not segment.ErrCorrupt, because no file is damaged
	}
	rows := roaring.New()
	if err := rows.UnmarshalBinary(raw); err != nil {
		return nil, err
	}
	return rows, nil
}

// OpenDeleteBitmap returns the rows of a bitmap in the cluster state, which was validated before it was stored.
// The result refers to d's memory, so the cost depends only on the number of containers.
func OpenDeleteBitmap(d *pb.DeleteBitmap) (*roaring.Bitmap, error) {
	return encoding.OpenChecked(d.Rows)
}

// EncodeDeleteBitmap compacts rows in place and encodes them for ParseDeleteBitmap.
func EncodeDeleteBitmap(rows *roaring.Bitmap) []byte {
	// roaring.AddOffset can leave a bitmap container with so few rows that the format requires an array. ToBytes
	// fails only for such a container, and RunOptimize converts it.
	rows.RunOptimize()
	raw, err := rows.ToBytes()
	if err != nil {
		panic(err)
	}
	return bytes.Clone(raw) // the cluster state keeps the result, and up to half of the buffer is unused
}

// UnionDeleteBitmaps decodes the given delete bitmaps and returns their union.
func UnionDeleteBitmaps(sets []*pb.DeleteBitmap) (*roaring.Bitmap, error) {
	out := roaring.New()
	for _, s := range sets {
		rows, err := ParseDeleteBitmap(s.Rows)
		if err != nil {
			return nil, err
		}
		out.Or(rows)
	}
	return out, nil
}
