package sysfn

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestRowID(t *testing.T) {
	last := int64(-1)
	f := func(partition, seq int64) {
		t.Helper()
		id, ok := rowID(partition, seq)
		p, s, back := RowOf(id)
		if !ok || !back || p != partition || s != seq || id&0xffff == 0 || id >= 1<<48 {
			t.Errorf("row %d of partition %d has the id %x, %t, which is that of row %d of %d, %t", seq, partition, id, ok, s, p, back)
		}
		if id <= last {
			t.Errorf("the id %x of row %d of partition %d does not ascend", id, seq, partition)
		}
		last = id
	}
	for _, seq := range []int64{0, 1, 32767, 32768, 1<<44 - 1} {
		f(schema.WritePartition, seq)
	}
	f(NoPartition, 0)
	f(NoPartition, 1<<44-1)
	f(schema.WritePartition, schema.FirstUncommittedSeq)
	f(schema.WritePartition, schema.FirstUncommittedSeq+1<<38-1)
	for _, b := range []schema.Bucket{1, 2, schema.MaxBuckets - 1} {
		f(int64(b.Partition(0)), int64(b.FirstSeq()))
		f(int64(b.Partition(0)), int64(b.FirstSeq())+1<<38-1)
	}
	for _, p := range []int64{0, 1, 255} {
		f(p, 0)
		f(p, 1<<37-1)
	}
	for _, p := range []int64{256, 1<<14 - 1} {
		f(p, 0)
		f(p, 1<<31-1)
	}
	for _, r := range [][2]int64{{1 << 14, 0}, {0, 1 << 37}, {256, 1 << 31}, {schema.WritePartition, 1 << 44}, {NoPartition, 1 << 44}} {
		if id, ok := rowID(r[0], r[1]); ok {
			t.Errorf("row %d of partition %d has the id %x", r[1], r[0], id)
		}
	}
	for _, id := range []int64{0, 1 << 16, 40000, 1 << 49} {
		if p, s, ok := RowOf(id); ok {
			t.Errorf("the id %x is that of row %d of partition %d", id, s, p)
		}
	}
}
