package feed

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/metrics"
	"github.com/alluviumdb/alluvium/server/writelog"
)

const (
	// emptyBatchDelay is how long records without rows wait for rows to be committed with. Rejected
	// records are persisted only with a block.
	emptyBatchDelay = 10 * time.Second
	// maxUnappendedRows is how far commits may run ahead of the consuming segment, since queries
	// wait for those rows.
	maxUnappendedRows = 1 << 20
	// maxBufferedBytes limits the memory of all open micro-batches of a table.
	maxBufferedBytes = 128 << 20
)

// microBatch accumulates the records of one commit.
type microBatch struct {
	all      []*feedPart
	parts    []*feedPart      // parts that are not staged yet
	staged   []*pb.WriteBlock // blocks of the spilled parts
	ranges   []*pb.FedRange
	begun    time.Time
	rows     int   // staged and unstaged
	bytes    int64 // bytes of parts
	message  string
	rejected writelog.RejectedRecords
	urgent   bool // a partition has ended, and its children wait for this commit
}

func (c *microBatch) add(p *feedPart) {
	if c.begun.IsZero() {
		c.begun = time.Now()
	}
	c.all, c.parts = append(c.all, p), append(c.parts, p)
	c.rows += p.n
	c.bytes += p.size()
	c.rejected.Add(p.rejected)
	c.urgent = c.urgent || p.to.Done
	for _, r := range c.ranges {
		if r.To.Partition == p.to.Partition {
			r.To, r.Gaps = p.to, append(r.Gaps, p.gaps...)
			return
		}
	}
	c.ranges = append(c.ranges, &pb.FedRange{From: p.from, To: p.to, Gaps: p.gaps})
}

// truncates reports whether the commit empties the table before it adds its rows.
func (c *microBatch) truncates() bool { return c.all[0].truncates }

// gather groups the readers' parts into micro-batches, which close after a time or a row count. If
// the stream has commit markers, each partition has its own micro-batches, which close at a marker.
func (f *feeder) gather() error {
	open := map[uint32]*microBatch{}
	var ready []*microBatch
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		wait := time.Hour
		for k, c := range open {
			if left := f.timeLeft(c); left <= 0 {
				ready = append(ready, c)
				delete(open, k)
			} else {
				wait = min(wait, left)
			}
		}
		timer.Reset(wait)
		in, out, next := f.parts, f.batches, (*microBatch)(nil)
		if len(ready) == 0 {
			out = nil
		} else {
			next = ready[0]
		}
		if len(ready) > 1 {
			in = nil // backpressure: commits are slower than the stream
		}
		select {
		case p := <-in:
			key := uint32(0)
			if f.table.Config.Stream.Commits.Marker != "" {
				key = p.to.Partition
			}
			c := open[key]
			if c != nil && p.startsCommit {
				ready, c = append(ready, c), nil
			}
			if c == nil {
				c = &microBatch{}
				open[key] = c
			}
			c.add(p)
			full := c.bytes >= f.svc.MaxBufferedBytes/int64(len(open))
			if p.ends || full && f.capturesChanges() { // rows with omitted values cannot be spilled
				c.message = p.message
				ready = append(ready, c)
				delete(open, key)
			} else if !full {
				continue
			} else if err := f.spill(c); err != nil {
				return err
			}
		case out <- next:
			ready = ready[1:]
		case <-timer.C:
		case <-f.ctx.Done():
			return nil
		}
	}
}

// timeLeft returns the time until a micro-batch closes.
func (f *feeder) timeLeft(c *microBatch) time.Duration {
	limits := f.table.Config.Stream.Commits
	if limits.Marker == "" {
		if limits.Rows == 0 {
			limits.Rows = schema.DefaultCommitRows
		}
		if limits.Time == 0 {
			limits.Time = schema.DefaultCommitTime
		}
	}
	switch {
	case limits.Rows > 0 && c.rows >= limits.Rows, c.urgent:
		return 0
	case limits.Time == 0:
		return time.Hour
	case c.rows == 0 && !c.truncates():
		limits.Time = max(limits.Time, emptyBatchDelay)
	}
	return time.Until(c.begun.Add(limits.Time))
}

// spill stages the buffered rows of an open micro-batch to free their memory.
func (f *feeder) spill(c *microBatch) error {
	f.staging.Lock()
	defer f.staging.Unlock()
	list, err := f.stage(c.parts, writelog.RejectedRecords{}, false)
	for _, p := range c.parts {
		p.rows, p.blocks = nil, nil
	}
	c.staged, c.parts, c.bytes = append(c.staged, list...), nil, 0
	return err
}

// runCommits commits micro-batches in order.
func (f *feeder) runCommits() error {
	for {
		select {
		case c := <-f.batches:
			if err := f.commit(c); err != nil {
				return err
			}
		case <-f.ctx.Done():
			return nil
		}
	}
}

func (f *feeder) commit(c *microBatch) error {
	begun := time.Now()
	info := &pb.CommitInfo{Author: commitAuthor(f.table), Message: c.message, Token: formatRanges(c.ranges)}
	if err := f.restoreOmitted(c, info); err != nil {
		return err
	}
	rejected := f.feed.status.pendingRejected(c.rejected)
	f.staging.Lock()
	list, err := f.stage(c.parts, rejected, len(c.staged) == 0)
	f.staging.Unlock()
	if err != nil {
		return err
	}
	w := &pb.TableWrites{TableId: f.table.ID, Blocks: append(c.staged, list...), Fed: c.ranges}
	if c.truncates() {
		w.Truncate, w.Rollback = true, clusterstate.RollbackToEmpty
	}
	if f.committedIndex, err = f.propose(&pb.CommitWrites{Tables: []*pb.TableWrites{w}, Info: info}); err != nil {
		if errors.Is(err, api.ErrConflict) { // another feeder has committed, or the schema has changed
			retry.Sleep(f.ctx, f.svc.ElectionInterval/4)
		}
		return err
	}
	if len(list) > 0 {
		rejected = writelog.RejectedRecords{}
	}
	f.feed.status.setRejected(rejected)
	f.env.Metrics.Steps.WithLabelValues(metrics.StepCommit).Observe(time.Since(begun).Seconds())
	f.feed.status.committed(f, c)
	return f.awaitConsumer()
}

// formatRanges formats the offset ranges of a commit, for example "0:100-250" for offsets [100,
// 250) of partition 0.
func formatRanges(list []*pb.FedRange) string {
	out := make([]string, len(list))
	for i, r := range list {
		out[i] = fmt.Sprintf("%d:%s-%s", r.To.Partition, r.From.OffsetText, r.To.OffsetText)
	}
	return strings.Join(out, " ")
}

// awaitConsumer blocks while the consuming segment is more than maxUnappendedRows behind the
// commits.
func (f *feeder) awaitConsumer() error {
	for f.ctx.Err() == nil {
		t := f.env.View.State().Tables[f.table.ID]
		taken := f.feed.appended(f.table.ID)
		if taken == 0 || t.Written() <= taken+maxUnappendedRows {
			return nil
		}
		retry.Sleep(f.ctx, 5*time.Millisecond)
	}
	return context.Cause(f.ctx)
}
