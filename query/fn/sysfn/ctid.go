package sysfn

import (
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

// In PostgreSQL a tid is a 32-bit block number and a 1-based 16-bit offset. Here it encodes a row's
// address as an ID of idBits bits, whose low offsetBits form the offset. The leading bits select the
// layout:
//
//	000 seq            a row written by SQL to bucket 0
//	001 number         a row that has no sequence number, such as one loaded from a file
//	01 0 seq           an uncommitted row of the current transaction
//	01 bucket seq      a row written by SQL to another bucket
//	10 partition seq   a row from one of the first 256 partitions of a stream
//	11 partition seq   a row from another partition, with fewer bits for seq
//
// The tids of a bucket therefore ascend in row order.
const (
	idBits     = 47
	offsetBits = 15

	loadedIDs        = 1 << (idBits - 3)
	bucketIDs        = 1 << (idBits - 2)
	lowPartitionIDs  = 2 << (idBits - 2)
	highPartitionIDs = 3 << (idBits - 2)

	lowPartitions, highPartitions = 1 << 8, 1 << 14

	bucketRows        = bucketIDs / schema.MaxBuckets
	lowPartitionRows  = bucketIDs / lowPartitions
	highPartitionRows = bucketIDs / highPartitions
)

// RowIDName names the function that computes a row's tid from its partition, its sequence number
// and its number among the loaded rows. Either the first two arguments or the third are NULL.
const RowIDName = "ctid"

// NoPartition is the partition of the rows that have no sequence number. They are addressed by
// their table-wide row number instead.
const NoPartition = -1

// rowID returns the tid of a row, or false if the numbers do not fit.
func rowID(partition, seq int64) (int64, bool) {
	var first, rows int64
	switch bucket := schema.BucketOfPartition(uint32(partition)); {
	case partition == NoPartition:
		first, rows = loadedIDs, loadedIDs
	case seq >= schema.FirstUncommittedSeq:
		first, rows, seq = bucketIDs, bucketRows, seq-schema.FirstUncommittedSeq
	case bucket > 0:
		first, rows, seq = bucketIDs+int64(bucket)*bucketRows, bucketRows, seq-int64(bucket.FirstSeq())
	case partition == schema.WritePartition:
		rows = loadedIDs
	case 0 <= partition && partition < lowPartitions:
		first, rows = lowPartitionIDs+partition*lowPartitionRows, lowPartitionRows
	case 0 <= partition && partition < highPartitions:
		first, rows = highPartitionIDs+partition*highPartitionRows, highPartitionRows
	}
	id := first + seq
	return id>>offsetBits<<16 | id&(1<<offsetBits-1) + 1, 0 <= seq && seq < rows
}

// RowOf decodes a tid into a partition and a sequence number, or into NoPartition and a row number.
// ok is false if no row can have that tid.
func RowOf(tid int64) (partition, seq int64, ok bool) {
	offset := tid&0xffff - 1
	if offset < 0 || offset >= 1<<offsetBits {
		return 0, 0, false
	}
	switch id := tid>>16<<offsetBits | offset; {
	case id < loadedIDs:
		return schema.WritePartition, id, true
	case id < bucketIDs:
		return NoPartition, id - loadedIDs, true
	case id < bucketIDs+bucketRows:
		return schema.WritePartition, id - bucketIDs + schema.FirstUncommittedSeq, true
	case id < lowPartitionIDs:
		bucket := schema.Bucket((id - bucketIDs) / bucketRows)
		return int64(bucket.Partition(0)), int64(bucket.FirstSeq()) + id%bucketRows, true
	case id < highPartitionIDs:
		return (id - lowPartitionIDs) / lowPartitionRows, id % lowPartitionRows, true
	default:
		partition = (id - highPartitionIDs) / highPartitionRows
		return partition, id % highPartitionRows, lowPartitions <= partition && partition < highPartitions
	}
}

// RowsBefore returns the number of tids that precede tid, which is the sequence number of the first
// row of bucket 0 that does not. ok is false if tid is beyond the tids of bucket 0.
func RowsBefore(tid int64) (rows int64, ok bool) {
	rows = tid>>16<<offsetBits + min(max(tid&0xffff-1, 0), 1<<offsetBits)
	return rows, 0 <= rows && rows <= loadedIDs
}

// registerRowID registers the function that computes the ctid column. It returns NULL only for the
// missing side of an outer join. A row whose address does not fit is an error, because clients that
// scan a table by ranges of ctid would silently skip a NULL.
func registerRowID(r *fn.Registry) {
	r.Row(RowIDName+"(int4,int8,int8) tid null", func(c *fn.Call, i int) error {
		var partition, seq int64
		switch {
		case !c.IsNull(2, i):
			partition, seq = NoPartition, c.Int64(2, i)
		case !c.IsNull(0, i) && !c.IsNull(1, i):
			partition, seq = int64(c.Int32(0, i)), c.Int64(1, i)
		default:
			return c.PutNull()
		}
		id, ok := rowID(partition, seq)
		if !ok {
			return sqlerr.New("54000", "row %d of partition %d is out of range for ctid", seq, partition)
		}
		return c.PutInt64(id)
	})
}
