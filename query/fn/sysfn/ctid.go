package sysfn

import (
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
)

// In PostgreSQL a tid is a 32-bit block number and a 1-based 16-bit offset. Here it encodes a row's
// partition and sequence number as an ID of idBits bits, whose low offsetBits form the offset. The
// leading bits select the layout:
//
//	00 seq            a row written by SQL to bucket 0
//	01 0 seq          an uncommitted row of the current transaction
//	01 bucket seq     a row written by SQL to another bucket
//	1 partition seq   a row from a stream
//
// The tids of a bucket therefore ascend in row order.
const (
	idBits        = 47
	offsetBits    = 15
	ownBits       = idBits - 2
	partitionBits = 8
	streamBits    = idBits - 1 - partitionBits
	bucketRows    = 1 << ownBits / schema.MaxBuckets
)

// RowIDName names the function that computes a row's tid from its partition and sequence number.
const RowIDName = "ctid"

// rowID returns the tid of a row, or false if the numbers do not fit.
func rowID(partition, seq int64) (int64, bool) {
	var id int64
	ok := seq >= 0
	switch bucket := schema.BucketOfPartition(uint32(partition)); {
	case bucket > 0:
		seq -= int64(bucket.FirstSeq())
		id, ok = 1<<ownBits|int64(bucket)*bucketRows|seq, seq >= 0 && seq < bucketRows
	case partition != schema.WritePartition:
		id = 1<<(idBits-1) | partition<<streamBits | seq
		ok = ok && partition >= 0 && partition < 1<<partitionBits && seq < 1<<streamBits
	case seq >= schema.FirstUncommittedSeq:
		seq -= schema.FirstUncommittedSeq
		id, ok = 1<<ownBits|seq, seq < bucketRows
	default:
		id, ok = seq, ok && seq < 1<<ownBits
	}
	return id>>offsetBits<<16 | id&(1<<offsetBits-1) + 1, ok
}

// RowOf decodes a tid into a partition and sequence number. ok is false if no row can have that
// tid.
func RowOf(tid int64) (partition, seq int64, ok bool) {
	offset := tid&0xffff - 1
	if offset < 0 || offset >= 1<<offsetBits {
		return 0, 0, false
	}
	id := tid>>16<<offsetBits | offset
	switch {
	case id >= 1<<idBits:
		return 0, 0, false
	case id>>(idBits-1) == 1:
		id &^= 1 << (idBits - 1)
		return id >> streamBits, id & (1<<streamBits - 1), true
	case id>>ownBits == 1:
		id &^= 1 << ownBits
		if bucket := schema.Bucket(id / bucketRows); bucket > 0 {
			return int64(bucket.Partition()), int64(bucket.FirstSeq()) + id%bucketRows, true
		}
		return schema.WritePartition, id + schema.FirstUncommittedSeq, true
	}
	return schema.WritePartition, id, true
}

// registerRowID registers the function that computes the ctid column. It returns NULL for
// batch-loaded rows, which have no sequence number, and if the numbers do not fit.
func registerRowID(r *fn.Registry) {
	r.Row(RowIDName+"(int4,int8) tid null", func(c *fn.Call, i int) error {
		if c.IsNull(0, i) || c.IsNull(1, i) {
			return c.PutNull()
		}
		id, ok := rowID(int64(c.Int32(0, i)), c.Int64(1, i))
		if !ok {
			return c.PutNull()
		}
		return c.PutInt64(id)
	})
}
