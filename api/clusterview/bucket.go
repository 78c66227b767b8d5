package clusterview

import (
	"cmp"
	"iter"
	"slices"
	"sort"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/treemap"
)

// Bucket is the state of one write partition of a table. See schema.Bucket.
type Bucket struct {
	ID    schema.Bucket
	table *Table // nil for an unknown table, whose buckets are empty
}

// Bucket returns one write partition of t. t may be nil.
func (t *Table) Bucket(id schema.Bucket) Bucket { return Bucket{id, t} }

// BucketOf returns the Bucket for a write partition's ID. t may be nil.
func (t *Table) BucketOf(partition uint32) Bucket {
	return t.InLayout(schema.LayoutOfPartition(partition)).Bucket(schema.BucketOfPartition(partition))
}

// Buckets iterates over the write partitions of t. t may be nil.
func (t *Table) Buckets() iter.Seq[Bucket] {
	return func(yield func(Bucket) bool) {
		if t == nil {
			return
		}
		for id := range clusterstate.Buckets(t.msg) {
			if !yield(t.Bucket(id)) {
				return
			}
		}
	}
}

// ofBucket returns a bucket's element of list, or the zero value if list is too short.
func ofBucket[T any](list []T, b schema.Bucket) (v T) {
	if int(b) < len(list) {
		v = list[b]
	}
	return v
}

// withBucket returns a copy of list with element b set to v, growing the copy if necessary.
func withBucket[T any](list []T, b schema.Bucket, v T) []T {
	out := make([]T, max(len(list), int(b)+1))
	copy(out, list)
	out[b] = v
	return out
}

// Partition returns the cluster state's record of this write partition, or nil before the table's
// first write.
func (b Bucket) Partition() *pb.Partition {
	if b.table == nil {
		return nil
	}
	return b.table.Partitions[b.PartitionID()]
}

// PartitionID returns the ID of the bucket's write partition.
func (b Bucket) PartitionID() uint32 { return b.ID.Partition(b.table.LayoutID()) }

// NextSeq returns the sequence number that follows the bucket's committed rows.
func (b Bucket) NextSeq() uint64 { return clusterstate.NextSeq(b.ID, b.Partition()) }

// Segment returns the bucket's consuming segment, or nil.
func (b Bucket) Segment() *pb.Segment {
	if b.table == nil {
		return nil
	}
	return ofBucket(b.table.writes, b.ID)
}

// Blocks iterates over the bucket's write blocks, starting at the given row sequence number.
func (b Bucket) Blocks(from uint64) iter.Seq[*pb.WriteBlock] {
	return func(yield func(*pb.WriteBlock) bool) {
		if b.table == nil {
			return
		}
		for _, block := range treemap.From(b.table.blocks.m, seq(max(from, b.ID.FirstSeq()))) {
			if schema.Bucket(block.Bucket) != b.ID || !yield(block) {
				return
			}
		}
	}
}

// BlockOf returns the write block that holds the row with the given sequence number, or nil.
func (b Bucket) BlockOf(row uint64) *pb.WriteBlock {
	if b.table == nil || row >= b.NextSeq() {
		return nil
	}
	if block, ok := treemap.Get(b.table.blocks.m, seq(row)); ok {
		return block
	}
	for block := range b.Blocks(0) { // readers rarely start inside a block
		if block.FirstSeq <= row && row < block.FirstSeq+block.Rows {
			return block
		}
	}
	return nil
}

var noCommits commitHistory

func (b Bucket) past() *commitHistory {
	if b.table == nil || int(b.ID) >= len(b.table.past) {
		return &noCommits
	}
	return &b.table.past[b.ID]
}

// RowsAt returns the sequence number one past the last row that had been written to the bucket as
// of commit. It applies to temporal tables.
func (b Bucket) RowsAt(commit uint64) uint64 {
	if b.table.Moved(commit) {
		return b.ID.FirstSeq() + b.table.positionAt(commit)
	}
	if c, ok := b.nextCommit(commit); ok && !b.table.replacedAt(c.Number) {
		return c.FirstSeq
	}
	return b.NextSeq()
}

// nextCommit returns the bucket's first commit after the given commit number, including commits
// inherited through a clone or restore.
func (b Bucket) nextCommit(commit uint64) (clusterstate.PastRows, bool) {
	for i := range b.past().parts {
		if c, ok := b.past().parts[i].after(commit); ok && c.Number <= b.past().parts[i].last {
			return c, true
		}
	}
	return clusterstate.PastRows{}, false
}

// CommitCount returns an upper bound of the number of the bucket's commits.
func (b Bucket) CommitCount() (n int) {
	for i := range b.past().parts {
		n += b.past().parts[i].archived + b.past().parts[i].m.Len()
	}
	return n + len(b.table.movedCommits())
}

// VisibleAt returns the ascending row ranges visible at a commit: all rows written by then that
// were not rolled back. Its cost depends on the rollbacks that shape those ranges, and not on all others,
// because a query over the history calls it for each rollback.
func (b Bucket) VisibleAt(commit uint64) []SeqRange {
	var out []SeqRange
	end := b.RowsAt(commit)
	for earlier := b.loggedRollbacks(); ; {
		n := sort.Search(len(earlier), func(i int) bool { return earlier[i].Commit > commit })
		if n == 0 {
			break
		}
		r := b.inLayout(earlier[n-1])
		earlier = earlier[:n-1]
		if r.FirstSeq < end {
			out = append(out, SeqRange{r.FirstSeq, end})
		}
		commit = r.To
		end = b.RowsAt(commit)
	}
	if first := b.ID.FirstSeq(); end > first {
		out = append(out, SeqRange{first, end})
	}
	slices.Reverse(out)
	return out
}

// CommitOf returns the number and the time, in µs, of the commit that wrote a row; 0 for a row
// that is not committed.
func (b Bucket) CommitOf(seq uint64) (commit uint64, micros int64) {
	for c := range b.CommitRows(seq) {
		return c.Number, c.Micros
	}
	return 0, 0
}

// CommitRows iterates over the commits that wrote rows at or after seq, with their system times. If a
// rewrite has moved a commit's rows, the bucket has only some of the rows in its range.
func (b Bucket) CommitRows(seq uint64) iter.Seq[CommitSpan] {
	return func(yield func(CommitSpan) bool) {
		emit := func(c CommitSpan) bool {
			c.Micros = cmp.Or(b.table.importedMicros(c.Number), c.Micros)
			return !b.table.replacedAt(c.Number) && yield(c)
		}
		moved, base := b.table.movedCommits(), b.ID.FirstSeq()
		for _, c := range moved[sort.Search(len(moved), func(i int) bool { return base+moved[i].Rows.To > seq }):] {
			if c.Rows = (SeqRange{base + c.Rows.From, base + c.Rows.To}); !emit(c) {
				return
			}
		}
		if len(moved) == 0 {
			b.loggedRows(seq)(emit)
		} else {
			b.loggedRows(max(seq, base+b.table.layout().Position))(emit)
		}
	}
}

// loggedRows is like CommitRows, but returns what the log has recorded for the bucket's number, in all
// layouts.
func (b Bucket) loggedRows(seq uint64) iter.Seq[CommitSpan] {
	return func(yield func(CommitSpan) bool) {
		for i := range b.past().parts {
			part, more := &b.past().parts[i], true
			part.spans(seq, func(c CommitSpan) bool {
				if c.Number > part.last {
					return false
				}
				more = yield(c)
				return more
			})
			if !more {
				return
			}
		}
	}
}

// Rollbacks returns the commits that reverted the temporal table to an earlier commit, oldest
// first.
func (b Bucket) Rollbacks() []Rollback {
	if b.table == nil || b.table.layouts == nil {
		return b.past().rollbacks
	}
	out := slices.Clone(b.loggedRollbacks())
	for i := range out {
		out[i] = b.inLayout(out[i])
	}
	return out
}

// loggedRollbacks is like Rollbacks, but each FirstSeq is valid only after inLayout.
func (b Bucket) loggedRollbacks() []Rollback {
	if b.table == nil || b.table.layouts == nil {
		return b.past().rollbacks
	}
	return b.table.Bucket(0).past().rollbacks // only bucket 0 exists in every layout
}

// inLayout returns an element of loggedRollbacks with the FirstSeq that it has in b.
func (b Bucket) inLayout(r Rollback) Rollback {
	if b.table.layouts != nil {
		r.FirstSeq = b.RowsAt(r.Commit - 1)
	}
	return r
}

// SystemMicros is State.SystemMicros for the bucket's table.
func (b Bucket) SystemMicros(st *State, commit uint64) int64 { return st.SystemMicros(b.table, commit) }

// LastErasure returns the latest ERASE commit that rewrote the bucket, or 0.
func (b Bucket) LastErasure() uint64 {
	if list := b.past().erasures; len(list) > 0 {
		return list[len(list)-1]
	}
	return 0
}
