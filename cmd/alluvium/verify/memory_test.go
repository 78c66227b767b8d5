package verify

import (
	"encoding/binary"
	"errors"
	"math"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/segment/format"
)

// TestHugeArrays gives one row gigabytes of equal array elements, which take no space in the deep store.
func TestHugeArrays(t *testing.T) {
	testutil.Slow(t)
	t.Parallel()
	c := startCluster(t)
	c.run("CREATE TABLE h (id int PRIMARY KEY, a bigint[]) WITH SYSTEM VERSIONING\nPUT INTO h SELECT i, ARRAY[7, 7] FROM generate_series(1, 512) i")
	c.seal("h")
	c.run("PUT INTO h VALUES (2, ARRAY[7, 7])")
	opt := c.stop()
	opt.MemoryBytes = 1 << 30
	authentic := newForger(t, opt, c.deep)
	if _, err := authentic.verify(); err != nil {
		t.Fatalf("authentic store: %v", err)
	}

	f := authentic.attempt()
	undo := f.editSegment(f.sealedSegments()[0], func(file, _ []byte, d *format.Footer) {
		// The end of the last array is the base of the second block of offsets.
		const blockHeaderBytes = 16
		binary.LittleEndian.PutUint64(file[d.Columns[1].Buffer(format.RoleOffsets).Offset+blockHeaderBytes:], math.MaxUint32)
		d.Columns[1].ChildRows = math.MaxUint32
	})
	if _, err := f.verify(); !errors.Is(err, errTooLarge) {
		t.Errorf("segment: got %v", err)
	}
	undo()

	// An integer array of width 0 repeats one number.
	const elements = 1 << 28
	version := must(rowblock.Append(nil, &column.Batch{}))[0]
	data := column.AppendType([]byte{version, 1, 1}, schema.Int64.AsList()) // one row, one column
	data = binary.AppendVarint(append(data, 0, 0, 0), elements)             // no NULLs, no dictionary, lengths
	data = append(binary.AppendUvarint(data, elements), 0, 0, 0)            // no NULLs, elements
	f = authentic.attempt()
	for _, b := range entities(f, (*pb.Change).GetWriteBlock) {
		b.Data, b.Bytes = data, uint64(len(data))
	}
	if _, err := f.verify(); !errors.Is(err, errTooLarge) {
		t.Errorf("block: got %v", err)
	}
}
