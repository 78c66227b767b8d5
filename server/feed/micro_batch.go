package feed

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/server/metrics"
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
	// maxBufferedBytes limits the memory of all open micro-batches of a table.
	maxBufferedBytes = 128 << 20
)

// microBatch accumulates the records of one commit.
type microBatch struct {
	all      []*feedPart
	parts    []*feedPart      // decoded rows that have not been encoded for upload (staged) yet
	staged   []*pb.WriteBlock // blocks that were staged early to free memory
	ranges   []*pb.OffsetRange
	begun    time.Time
	rows     int   // total row count, staged or not
	bytes    int64 // memory used by the rows in parts
	message  string
	rejected writelog.RejectedRecords
	pause    *pb.Command // if not nil, pauses the table together with the commit
	// periodic is true if the micro-batch was closed because the commit interval elapsed. Only then
	// may the leader delay the commit to combine it with other feeders' commits, because this
	// feeder has nothing else to commit meanwhile.
	periodic bool
	// stopped lists the partition readers that have exited. Once this micro-batch commits, none of
	// their rows remain uncommitted.
	stopped []*blockSink
}

func (mb *microBatch) add(p *feedPart) {
	if mb.begun.IsZero() {
		mb.begun = time.Now()
	}
	mb.all, mb.parts = append(mb.all, p), append(mb.parts, p)
	mb.rows += p.n
	mb.bytes += p.size()
	mb.rejected.Add(p.rejected)
	for _, a := range p.advances {
		if i := slices.IndexFunc(mb.ranges, func(r *pb.OffsetRange) bool { return r.To.Partition == a.to.Partition }); i >= 0 {
			mb.ranges[i].To, mb.ranges[i].Gaps = a.to, append(mb.ranges[i].Gaps, a.gaps...)
		} else {
			mb.ranges = append(mb.ranges, &pb.OffsetRange{From: a.from, To: a.to, Gaps: a.gaps})
		}
	}
}

// truncates reports whether the commit empties the table before it adds its rows.
func (mb *microBatch) truncates() bool { return mb.all[0].truncates }

// spill stages the buffered rows of an open micro-batch to free their memory.
func (f *feeder) spill(mb *microBatch) error {
	list, err := f.stage(mb.parts, writelog.RejectedRecords{}, false)
	for _, p := range mb.parts {
		p.rows, p.buckets = nil, nil
	}
	mb.staged, mb.parts, mb.bytes = append(mb.staged, list...), nil, 0
	return err
}

// runCommits commits micro-batches in order.
func (f *feeder) runCommits() error {
	defer f.feed.committingSince.Store(nil)
	for {
		f.feed.committingSince.Store(nil)
		select {
		case mb := <-f.batches:
			f.feed.committingSince.Store(new(time.Now()))
			if err := f.commit(mb); err != nil {
				return err
			}
			for _, r := range mb.stopped {
				r.flushed.Store(true)
				f.feed.leases.notify()
			}
			if err := f.awaitConsumers(); err != nil {
				return err
			}
		case <-f.ctx.Done():
			return nil
		}
	}
}

func (f *feeder) commit(mb *microBatch) error {
	if len(mb.all) == 0 {
		return nil
	}
	begun := time.Now()
	info := &pb.CommitInfo{Author: commitAuthor(f.table), Message: mb.message, Token: formatRanges(mb.ranges)}
	if err := f.restoreOmitted(mb, info); err != nil {
		return err
	}
	list, err := f.stage(mb.parts, mb.rejected, len(mb.staged) == 0)
	if err != nil {
		return err
	}
	w := &pb.TableWrites{TableId: f.table.ID, Blocks: append(mb.staged, list...), OffsetRanges: mb.ranges}
	defer f.svc.uploader.Release(w.Blocks)
	if err := f.retryUpload(func() error { return f.svc.uploader.Await(f.ctx, w.Blocks) }); err != nil {
		return err
	}
	if mb.truncates() && f.table.Model().KeepsHistory() {
		w.Truncate, w.Rollback = true, clusterstate.RollbackToEmpty
	}
	proposal := &pb.CommitWrites{Tables: []*pb.TableWrites{w}, Info: info}
	if limits := f.commitLimits(); mb.periodic && limits.Marker == "" && f.feed.leases.hasPeers() {
		proposal.Combine = &pb.CombineHint{Feeder: f.env.Instance.Id, IntervalMicros: limits.Time.Microseconds()}
	}
	if w.ChangeMarks = mb.all[len(mb.all)-1].marks; w.ChangeMarks != nil {
		f.markCommits++
		w.ChangeMarks.Version += f.markCommits
	}
	var also []*pb.Command
	if len(list) == 0 && mb.rejected.Count > 0 {
		also = append(also, blockstore.LogRejected(f.table.ID, mb.rejected.List))
	}
	if mb.pause != nil {
		also = append(also, mb.pause)
	}
	index, err := f.propose(proposal, also...)
	if err != nil {
		if errors.Is(err, api.ErrConflict) { // another feeder has committed, or the schema has changed
			retry.Sleep(f.ctx, f.svc.ElectionInterval/4)
		}
		return err
	}
	f.committedIndex.Store(index)
	f.feed.status.recordCommit()
	f.env.Metrics.Steps.WithLabelValues(metrics.StepCommit).Observe(time.Since(begun).Seconds())
	for _, p := range mb.all {
		for _, a := range p.advances {
			a.report()
		}
	}
	if mb.pause != nil {
		f.feed.awaitState(f.ctx, f.obsolete)
		return errSessionObsolete
	}
	return nil
}

// formatRanges formats the offset ranges of a commit, for example "0:100-250" for offsets [100,
// 250) of partition 0.
func formatRanges(list []*pb.OffsetRange) string {
	out := make([]string, len(list))
	for i, r := range list {
		out[i] = fmt.Sprintf("%d:%s-%s", r.To.Partition, r.From.OffsetText, r.To.OffsetText)
	}
	return strings.Join(out, " ")
}
