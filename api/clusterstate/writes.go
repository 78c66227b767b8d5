package clusterstate

import (
	"encoding/binary"
	"strconv"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// WritePartition is the partition ID for rows that are written through SQL or HTTP, as opposed to
// consumed from a stream. A table with several hash buckets has one such partition per bucket, and
// this is the first. See schema.WritePartition.
const WritePartition = schema.WritePartition

// A small block of written rows is inlined in its Raft commit command (WriteBlock.data) instead of
// being uploaded to the deep store first.
const (
	// MaxInlineBlockBytes is the size up to which a block of written rows may be embedded in the
	// Raft command.
	MaxInlineBlockBytes = 16 << 10
	// Brokers stop inlining row blocks in commits when the inline blocks in the cluster state reach
	// MaxInlineTableBytes for one table or resource.Budget.Inline overall.
	MaxInlineTableBytes = 4 << 20
)

// BlockID returns the ID of the nth block of rows of a writer, whose ID is random.
func BlockID(writer string, n uint64) string { return writer + "-" + strconv.FormatUint(n, 36) }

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

// WriteOffsetText is the display form of WriteOffset: the row's sequence number in decimal.
func WriteOffsetText(seq uint64) string { return strconv.FormatUint(seq, 10) }

// LoadPartition is the partition ID of segments that are batch-loaded into a table that also
// consumes a stream. It keeps them apart from the segments of the stream's partitions.
const LoadPartition = WritePartition + 1

// CoversOffsetRange reports whether seg's rows correspond to a range of offsets. That is true for
// rows consumed from a stream or written through SQL or HTTP, and false for batch-loaded segments.
func CoversOffsetRange(tableType string, seg *pb.Segment) bool {
	return tableType == "REALTIME" && seg.GetPartition() != LoadPartition || schema.IsWritePartition(seg.GetPartition())
}

// Buckets returns the number of hash buckets over which a table's rows are distributed by key. It
// is at least 1.
func Buckets(tab *pb.Table) schema.Bucket { return schema.Bucket(tab.GetLastBucket()) + 1 }

// WritePartitions returns the initial state of the partitions that receive rows written through SQL
// or HTTP, one per hash bucket. They must be created before the table's first such write.
func WritePartitions(layout schema.BucketLayout, buckets schema.Bucket) []*pb.Partition {
	out := make([]*pb.Partition, buckets)
	for b := range buckets {
		out[b] = &pb.Partition{Id: b.Partition(layout), Name: "writes", StartOffset: WriteOffset(b.FirstSeq()), StartOffsetText: WriteOffsetText(b.FirstSeq())}
		if buckets > 1 {
			out[b].Name = "bucket " + strconv.Itoa(int(b))
		}
	}
	return out
}

// NextSeq returns the sequence number for the next row written to hash bucket b. p is the bucket's
// record in the cluster state, which is nil before the table's first write.
func NextSeq(b schema.Bucket, p *pb.Partition) uint64 { return max(p.GetWritten(), b.FirstSeq()) }
