package clusterstate

import (
	"encoding/binary"
	"strconv"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// WritePartition is the partition that holds the rows written directly to bucket 0 of a table, as
// opposed to rows consumed from a stream. See schema.WritePartition.
const WritePartition = schema.WritePartition

// StagedWriteTTL is how long after its first write a transaction can still be committed. Servers keep
// the transaction's staged (uncommitted) row blocks somewhat longer, so that a commit never refers
// to a block that has been deleted.
const StagedWriteTTL = 6 * time.Hour

// BlockCopies is how many servers must persist a block, if the table has that many replicas.
const BlockCopies = 2

// A small block of written rows is inlined in its Raft commit command (WriteBlock.data) instead of
// being uploaded to servers first.
const (
	// MaxInlineBlockBytes is the maximum size of an inline block.
	MaxInlineBlockBytes = 16 << 10
	// Brokers stop inlining row blocks in commits when the inline blocks in the cluster state reach
	// MaxInlineTableBytes for one table or MaxInlineTotalBytes overall.
	MaxInlineTableBytes = 4 << 20
	MaxInlineTotalBytes = 64 << 20
)

// UncommittedSegment returns the name of the pseudo-segment through which a transaction reads its
// own uncommitted rows. block identifies the first block of these rows.
func UncommittedSegment(block string) string { return "transaction " + block }

// WriteOffset encodes a row's sequence number as an offset in the write partition, which holds the
// rows written with SQL or HTTP.
func WriteOffset(seq uint64) []byte { return binary.BigEndian.AppendUint64(nil, seq) }

// ParseWriteOffset is the inverse of WriteOffset. It returns 0 for invalid input.
func ParseWriteOffset(offset string) uint64 {
	if len(offset) != 8 {
		return 0
	}
	return binary.BigEndian.Uint64([]byte(offset))
}

// WriteOffsetText prints the offset of a row in the write partition.
func WriteOffsetText(seq uint64) string { return strconv.FormatUint(seq, 10) }

// LoadPartition holds the batch-loaded segments of a stream table, separate from the stream's
// partitions.
const LoadPartition = WritePartition + 1

// CoversOffsetRange reports whether seg covers an offset range of a stream partition or the write partition.
// Batch segments do not.
func CoversOffsetRange(tableType string, seg *pb.Segment) bool {
	return tableType == "REALTIME" && seg.GetPartition() != LoadPartition || schema.IsWritePartition(seg.GetPartition())
}

// Buckets returns the number of a table's buckets, which is at least 1.
func Buckets(tab *pb.Table) schema.Bucket { return schema.Bucket(tab.GetLastBucket()) + 1 }

// WritePartitions returns the partitions that must be created before a table's first direct write,
// one per hash bucket.
func WritePartitions(buckets schema.Bucket) []*pb.Partition {
	out := make([]*pb.Partition, buckets)
	for b := range buckets {
		out[b] = &pb.Partition{Id: b.Partition(), Name: "writes", StartOffset: WriteOffset(b.FirstSeq()), StartOffsetText: WriteOffsetText(b.FirstSeq())}
		if buckets > 1 {
			out[b].Name = "bucket " + strconv.Itoa(int(b))
		}
	}
	return out
}

// NextSeq returns the sequence number of a bucket's next row. p is the bucket's partition, which is
// nil before the table's first write.
func NextSeq(b schema.Bucket, p *pb.Partition) uint64 { return max(p.GetWritten(), b.FirstSeq()) }
