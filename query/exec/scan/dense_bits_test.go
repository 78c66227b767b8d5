package scan

import (
	"runtime/debug"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/segment"
)

// A scan keeps such a bitmap for every column and segment.
func TestDenseBitsOfSmallSegmentAreSmall(t *testing.T) {
	bits := DenseBits(nil, roaring.BitmapOf(0, 69, 70), 70)
	if len(bits) != 2 || cap(bits) > 8 || bits.Count() != 2 || !bits.Get(0) || !bits.Get(69) {
		t.Errorf("got %x with a capacity of %d words", bits, cap(bits))
	}
}

// firstRowNull is a column whose first row is NULL.
type firstRowNull struct{ segment.Column }

func (firstRowNull) Nulls() *roaring.Bitmap { return roaring.BitmapOf(0) }

func TestNullBitsMustFitInTheHeap(t *testing.T) {
	const docs = 1 << 28 // 32 MiB
	c := &Column{Source: firstRowNull{}}
	limit := debug.SetMemoryLimit(testutil.LiveBytes() + 16<<20)
	err := resource.Abortable(func() error { c.NullBits(nil, docs); return nil })
	debug.SetMemoryLimit(limit)
	if sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("got %v", err)
	}
	if bits := c.NullBits(nil, docs); bits == nil || !bits.Get(0) {
		t.Error("the NULL is lost after the abort")
	}
}
