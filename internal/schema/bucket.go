package schema

// Bucket numbers one of the write partitions of a table. All rows with the same key are in the same
// bucket, so buckets are ingested, placed, merged and read independently. Tables have one bucket
// by default.
//
// Each bucket numbers its rows consecutively, starting at its FirstSeq. A sequence number is
// therefore unique within its table and identifies its bucket. It orders only rows of that bucket.
type Bucket uint32

// MaxBuckets is the maximum number of buckets of a table.
const MaxBuckets = 128

// bucketShift is the position of the bucket in a sequence number. It keeps sequence numbers below
// 2^53, so JSON clients read them exactly.
const bucketShift = 46

// WritePartition is the ID of the partition that receives SQL writes to a table's first hash bucket
// (see Bucket). That partition also stores table-wide state, such as the committed stream offsets,
// even after the table has changed its layout. Batch loads never use this ID.
const WritePartition = 1_000_000

// BucketLayout identifies a division of a table's rows into buckets. A table starts with layout 0, and
// each rewrite uses a higher number. Every layout has write partitions of its own, so servers can load
// and index the next layout while queries read the current one.
type BucketLayout uint32

// MaxBucketLayouts keeps partition IDs well within 31 bits.
const MaxBucketLayouts = 1 << 20

// bucketPartitions is the base of the IDs of all write partitions except WritePartition.
const bucketPartitions = 2_000_000

// Partition returns the ID of the bucket's write partition in a layout.
func (b Bucket) Partition(layout BucketLayout) uint32 {
	if b == 0 && layout == 0 {
		return WritePartition
	}
	return bucketPartitions + uint32(layout)*MaxBuckets + uint32(b)
}

// FirstSeq returns the sequence number of the bucket's first row.
func (b Bucket) FirstSeq() uint64 { return uint64(b) << bucketShift }

// BucketOfSeq returns the bucket of a committed row's sequence number.
func BucketOfSeq(seq uint64) Bucket { return Bucket(seq >> bucketShift) }

// BucketOfPartition returns the bucket of a write partition, and 0 for any other partition.
func BucketOfPartition(id uint32) Bucket { return Bucket(writePartitionNumber(id) % MaxBuckets) }

// LayoutOfPartition returns the layout of a write partition, and 0 for any other partition.
func LayoutOfPartition(id uint32) BucketLayout {
	return BucketLayout(writePartitionNumber(id) / MaxBuckets)
}

func writePartitionNumber(id uint32) uint32 {
	if bucketPartitions < id && id < bucketPartitions+MaxBucketLayouts*MaxBuckets {
		return id - bucketPartitions
	}
	return 0
}

// PartitionColumnValue returns the _partition of a partition's rows. It omits the layout, because a
// ctid must determine the value and has no room for one.
func PartitionColumnValue(id uint32) uint32 {
	if IsWritePartition(id) {
		return BucketOfPartition(id).Partition(0)
	}
	return id
}

// IsWritePartition reports whether a partition belongs to a bucket, rather than to a stream or to
// batch loads.
func IsWritePartition(id uint32) bool { return id == WritePartition || writePartitionNumber(id) > 0 }

// Buckets returns the number of the table's buckets, which is at least 1.
func (t *Table) Buckets() Bucket {
	if t == nil || t.Config == nil {
		return 1
	}
	return Bucket(max(t.Config.Buckets, 1))
}

// BucketKey returns the columns whose hash selects a row's bucket. It returns nil if the visibility
// of a row does not depend on other rows, so that a row can go to any bucket.
func (t *Table) BucketKey() []string {
	if t.Model().Versioned() && len(t.Config.BucketKey) > 0 {
		return t.Config.BucketKey
	}
	return t.VersionKey()
}

// VersionKey returns the columns that all versions of a row share, or nil if rows have no versions.
func (t *Table) VersionKey() []string {
	switch t.Model() {
	case ModelTemporal:
		return t.Temporal().Key
	case ModelUpsert:
		return t.Schema.PrimaryKey
	}
	return nil
}
