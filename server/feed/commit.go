package feed

import (
	"cmp"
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
)

// pendingCommit accumulates the units of one commit.
type pendingCommit struct {
	tables []*microBatch // at most one for each table
	begun  time.Time
	// periodic is true if the commit was closed because the commit interval elapsed. Only then
	// may the leader delay the commit to combine it with other feeders' commits, because this
	// feeder has nothing else to commit meanwhile.
	periodic bool
	// stopped lists the partition readers that have exited. After this commit, none of the units that
	// they have submitted remain uncommitted.
	stopped []*blockSink
}

// add adds a unit and returns the micro-batch of its table.
func (c *pendingCommit) add(unit *microBatch) *microBatch {
	for _, mb := range c.tables {
		if mb.f == unit.f {
			mb.merge(unit)
			return mb
		}
	}
	unit.f.uncommitted.Add(1)
	c.tables = append(c.tables, unit)
	return unit
}

// runCommits proposes commits in order.
func (s *session) runCommits() error {
	for {
		s.committingSince.Store(nil)
		c, err := receive(s.ctx, s.commits)
		if err != nil {
			return err
		}
		s.committingSince.Store(new(time.Now()))
		if err := s.commit(c); err != nil {
			return err
		}
		for _, r := range c.stopped {
			r.flushed.Store(true)
			r.f.feed.leases.notify()
		}
		for _, mb := range c.tables {
			if err := mb.f.awaitConsumers(); err != nil {
				return err
			}
		}
	}
}

func (s *session) commit(c *pendingCommit) error {
	if len(c.tables) == 0 {
		return nil
	}
	begun, first := time.Now(), s.feeders[0]
	slices.SortFunc(c.tables, func(a, b *microBatch) int { return cmp.Compare(a.f.table.ID, b.f.table.ID) })
	proposal := &pb.CommitWrites{Info: &pb.CommitInfo{Author: commitAuthor(first.table), Message: c.tables[0].marker.name, Token: c.token()}}
	var also []*pb.Command
	for _, mb := range c.tables {
		commands, err := mb.addTo(proposal)
		if err != nil {
			return err
		}
		also = append(also, commands...)
	}
	for _, mb := range c.tables {
		if err := mb.f.awaitUploads(mb.staged); err != nil {
			return err
		}
	}
	if s.outdated() {
		return errSessionObsolete
	}
	if c.periodic && first.feed.sharesStream() && first.feed.leases.hasPeers() {
		proposal.Combine = &pb.CombineHint{Feeder: s.env.Instance.Id, IntervalMicros: first.commitTime().Microseconds()}
	}
	index, err := s.proposeWithRebases(c, proposal, also)
	if err != nil {
		if errors.Is(err, api.ErrConflict) { // another feeder has committed, or the schema has changed
			retry.Sleep(s.ctx, s.svc.ElectionInterval/4)
		}
		return err
	}
	s.committedIndex.Store(index)
	s.env.Metrics.Steps.WithLabelValues(metrics.StepCommit).Observe(time.Since(begun).Seconds())
	for _, mb := range c.tables {
		if s.writers.admit(mb.f); mb.queried {
			mb.f.feed.contention.recordCommit()
		}
		s.svc.uploader.Release(mb.staged)
		mb.f.uncommitted.Add(-1)
		mb.f.feed.status.recordCommit()
		for _, a := range mb.advances {
			a.report()
		}
		if mb.pause != nil {
			mb.f.feed.awaitState(s.ctx, mb.f.obsolete)
			err = errSessionObsolete
		}
	}
	return err
}

// addTo completes and stages the rows of mb, and adds them to a proposal. It returns the commands that must be
// applied together with the proposal. The table's earlier micro-batches must be committed.
func (mb *microBatch) addTo(proposal *pb.CommitWrites) (also []*pb.Command, err error) {
	f := mb.f
	if err := f.restoreOmitted(mb); err != nil {
		return nil, err
	}
	if err := f.removeMissing(mb); err != nil {
		return nil, err
	}
	list, err := f.stage(mb.parts, mb.rejected, len(mb.staged) == 0)
	if err != nil {
		return nil, err
	}
	mb.staged = append(mb.staged, list...)
	w := &pb.TableWrites{TableId: f.table.ID, Blocks: mb.staged, OffsetRanges: mb.ranges, ChangeMarks: mb.marks}
	proposal.Tables = append(proposal.Tables, w)
	if mb.truncates && f.table.Model().KeepsHistory() {
		w.Truncate, w.Rollback = true, clusterstate.RollbackToEmpty
	}
	if w.ChangeMarks != nil {
		f.markCommits++
		w.ChangeMarks.Version += f.markCommits
	}
	if len(list) == 0 && mb.rejected.Count > 0 {
		also = append(also, blockstore.LogRejected(f.table.ID, mb.rejected.List))
	}
	if mb.pause != nil {
		also = append(also, mb.pause)
	}
	return also, nil
}

// token formats the offset ranges of the commit, for example "0:100-250" for offsets [100, 250) of partition 0.
// A semicolon separates the ranges of tables that have read different records.
func (c *pendingCommit) token() string {
	var tables []string
	for _, mb := range c.tables {
		var ranges []string
		for _, r := range mb.ranges {
			ranges = append(ranges, fmt.Sprintf("%d:%s-%s", r.To.Partition, r.From.OffsetText, r.To.OffsetText))
		}
		tables = append(tables, strings.Join(ranges, " "))
	}
	return strings.Join(slices.Compact(tables), "; ")
}
