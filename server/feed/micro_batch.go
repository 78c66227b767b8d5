package feed

import (
	"cmp"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/writelog"
)

const (
	// emptyBatchDelay is how long a micro-batch whose records produced no rows waits for more
	// records. Waiting helps because a segment logs more rejected records than the cluster state, and
	// only a block of rows can carry them there.
	emptyBatchDelay = 10 * time.Second
	// maxUnappendedRows is the number of committed rows that a server's consuming segments may lack
	// before backpressure applies. Queries have to wait for those rows.
	maxUnappendedRows = 1 << 20
)

// microBatch holds records of one table that are committed together: first a unit (see batcher), and then all
// units of the table in one commit.
type microBatch struct {
	f        *feeder
	staged   []*pb.WriteBlock // the first rows, if they were staged early to free memory
	parts    []*feedPart      // decoded rows that have not been encoded for upload (staged) yet
	advances []*advance
	ranges   []*pb.OffsetRange
	rows     int   // total row count, staged or not
	bytes    int64 // memory used by the rows in parts
	rejected writelog.RejectedRecords
	// end is the position of the record that has ended the unit, in the table's boundaryTopic. It is nil if
	// the unit does not concern other tables. The position after the record would not do: it may or may not be past
	// the control records of a Kafka transaction, depending on where a fetch has ended.
	end  *pb.StreamPosition
	read *readSet // the stored rows that the commit depends on, or nil
	// queried is true if stored rows were read. read may still be nil, for example if a composition removes no keys.
	queried bool

	// For a delivery:
	marker     marker
	incomplete string // why the rows may not be exactly those of the delivery, or ""

	// For change events:
	truncates bool            // the commit empties the table before it adds its rows
	marks     *pb.ChangeMarks // as of the last event, but with the version that the session started from
	pause     *pb.Command     // if not nil, pauses the table together with the commit
}

func (mb *microBatch) add(p *feedPart) {
	mb.parts = append(mb.parts, p)
	mb.rows += p.n
	mb.bytes += p.size()
	mb.rejected.Add(p.rejected)
	mb.advance(p.advances)
}

// merge appends the records of next. If next has staged rows, all rows of mb must be staged.
func (mb *microBatch) merge(next *microBatch) {
	mb.staged, mb.parts = append(mb.staged, next.staged...), append(mb.parts, next.parts...)
	mb.rows += next.rows
	mb.bytes += next.bytes
	mb.rejected.Add(next.rejected)
	mb.advance(next.advances)
	mb.marks, mb.pause = next.marks, cmp.Or(mb.pause, next.pause)
}

func (mb *microBatch) advance(list []*advance) {
	mb.advances = append(mb.advances, list...)
	for _, a := range list {
		if r := mb.rangeOf(a.to.Partition); r != nil {
			r.To, r.Gaps = a.to, append(r.Gaps, a.gaps...)
		} else {
			mb.ranges = append(mb.ranges, &pb.OffsetRange{From: a.from, To: a.to, Gaps: a.gaps})
		}
	}
}

// rangeOf returns the offsets of a partition's records, or nil.
func (mb *microBatch) rangeOf(partition uint32) *pb.OffsetRange {
	for _, r := range mb.ranges {
		if r.To.Partition == partition {
			return r
		}
	}
	return nil
}

// truncate discards the rows so far, and makes the commit empty the table.
func (mb *microBatch) truncate() {
	mb.f.svc.uploader.Release(mb.staged)
	mb.staged, mb.parts, mb.rows, mb.bytes, mb.truncates = nil, nil, 0, 0, true
}

func (mb *microBatch) omitsValues() bool {
	return slices.ContainsFunc(mb.parts, func(p *feedPart) bool { return len(p.omissions) > 0 })
}

// spill stages the buffered rows to free their memory.
func (mb *microBatch) spill() error {
	f := mb.f
	for mb.omitsValues() && f.uncommitted.Load() > 0 { // the values may be in an earlier unit
		if err := retry.Wait(f.ctx, pollInterval); err != nil {
			return err
		}
	}
	if err := f.restoreOmitted(mb); err != nil {
		return err
	}
	return mb.stageParts()
}

// stageParts stages the buffered rows, which must be complete.
func (mb *microBatch) stageParts() error {
	list, err := mb.f.stage(mb.parts, writelog.RejectedRecords{}, false)
	mb.staged, mb.parts, mb.bytes = append(mb.staged, list...), nil, 0
	return err
}

func (f *feeder) awaitUploads(blocks []*pb.WriteBlock) error {
	return f.retryUpload(func() error { return f.svc.uploader.Await(f.ctx, blocks) })
}

// stagedIn returns the staged blocks of a bucket, in order.
func (mb *microBatch) stagedIn(bucket schema.Bucket) []*pb.WriteBlock {
	return slices.DeleteFunc(slices.Clone(mb.staged), func(b *pb.WriteBlock) bool { return schema.Bucket(b.Bucket) != bucket })
}

// readStaged reads staged blocks back from the deep store, in order.
func (f *feeder) readStaged(blocks []*pb.WriteBlock, visit func(*pb.WriteBlock, *column.Batch)) error {
	if err := f.awaitUploads(blocks); err != nil {
		return err
	}
	for _, b := range blocks {
		data, err := f.svc.Blocks.Read(f.ctx, b)
		if err == nil {
			err = visitBlock(data, func(rows *column.Batch) { visit(b, rows) })
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// scan visits the rows that readers have assigned to a bucket, whether or not they are staged.
func (mb *microBatch) scan(bucket schema.Bucket, visit func(*column.Batch)) error {
	for _, p := range mb.parts {
		if p.buckets == nil {
			continue
		}
		if rows := p.buckets[bucket].rows; rows != nil {
			visit(flatten(rows, rows.Len()))
		}
		for _, b := range p.buckets[bucket].blocks {
			if err := visitBlock(b.data, visit); err != nil {
				return err
			}
		}
	}
	return mb.f.readStaged(mb.stagedIn(bucket), func(_ *pb.WriteBlock, rows *column.Batch) { visit(rows) })
}

func visitBlock(data []byte, visit func(*column.Batch)) error {
	cols, n, err := rowblock.Decode(data)
	if err == nil {
		visit(flatten(cols, n))
	}
	return err
}
