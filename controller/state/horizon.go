package state

import (
	"encoding/json"
	"slices"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// A temporal table expires history in two commits. The first advances the retention horizon;
// queries on history before the horizon are rejected from then on. A background task later rewrites
// the segments without the expired rows. Swapping in the new segments is the second commit, which
// records a digest of the removed rows. Each bucket (write partition) is swapped separately.

// moveHorizon advances a temporal table's retention horizon, which has two parts: a commit number
// and a valid time.
func (t *tx) moveHorizon(tab *pb.Table, to *pb.Horizon) error {
	switch {
	case !tab.Temporal:
		return apierr.Invalid("table %q is not temporal and has no history to expire", tab.Name)
	case to.Commit > t.commits.Head():
		return apierr.NotFound("commit %d does not exist", to.Commit)
	}
	next := clusterstate.NextHorizon(tab.Horizon, to, tab.Id, t.Objects())
	if next == nil {
		return nil
	}
	ends := t.BucketEnds(tab)
	next.Number, next.Written, next.OtherWritten = t.commits.Head()+1, ends[0], ends[1:]
	removal := &pb.Removal{Commit: next.Commit, HasValid: next.HasValid, Valid: next.Valid}
	removal.Pins, removal.PartialPins = clusterstate.PinDigests(next.Pins)
	t.recordTableChange(tab, removal)
	tab = clone(tab)
	tab.Horizon = next
	t.setTable(tab)
	return nil
}

// removesHistory reports whether l belongs to a task that may remove rows from a temporal table,
// which is true of history expiry and ERASE. erases is true only for ERASE.
func (s *State) removesHistory(l *pb.Load) (may, erases bool) {
	kind := s.JobByNumber(l.GetJob()).GetKind()
	return kind == schema.TaskExpireHistory || kind == schema.TaskErase, kind == schema.TaskErase
}

// recordRemoval adds a commit to the commit log when a task replaces the segments of a temporal
// table's bucket with segments that omit expired or erased rows.
func (t *tx) recordRemoval(l *pb.Load, made, replaced []*pb.Segment) error {
	tab := t.Table(l.TableId)
	if !tab.GetTemporal() || t.JobByNumber(l.Job).GetKind() == schema.TaskRewrite { // its gaps are the rows of other buckets
		return nil
	}
	gone := uint64(0)
	for _, seg := range made {
		gone += seg.Purged
	}
	for _, seg := range replaced {
		gone -= seg.Purged
	}
	if gone == 0 {
		return nil
	}
	var told clusterstate.Removed
	if err := json.Unmarshal([]byte(l.Result), &told); err != nil || told.Rows != gone || len(told.Digest) == 0 {
		return apierr.Invalid("cannot commit load %d: the task result must include a digest of all %d rows removed from table %q (it reports %d rows)",
			l.Id, gone, tab.Name, told.Rows)
	}
	_, erases := t.removesHistory(l)
	job := t.JobByNumber(l.Job)
	if erases {
		for o := range t.Objects() {
			if _, hold := clusterstate.ParseTagOrHold(o); hold.Covers(tab.Id) && !slices.Contains(told.Holds, o.Id) {
				return apierr.Conflict("cannot erase rows: legal hold %q was created concurrently", o.Name)
			}
		}
	}
	c := t.emptyChange(tab, schema.BucketOfSeq(told.End))
	c.Removal = &pb.Removal{Rows: gone, Digest: told.Digest, Rest: told.Rest, Remainders: told.Remainders, End: told.End, Erased: erases}
	t.record(c)
	t.newCommit.Author, t.newCommit.Message = job.GetOwner(), "EXPIRE"
	if erases {
		t.newCommit.Message = "ERASE"
	}
	return nil
}

// checkRetained rejects a tag or legal hold on an expired commit.
func (s *State) checkRetained(o *pb.SQLObject) error {
	tag, hold := clusterstate.ParseTagOrHold(o)
	var tables []uint32
	var commit uint64
	switch {
	case tag != nil:
		tables, commit = append([]uint32{tag.Table}, tag.Related...), tag.Commit
	case hold != nil:
		tables, commit = hold.Tables(), hold.From
	}
	for _, id := range tables {
		tab := s.Table(id)
		if _, known := clusterstate.Retains(tab.GetHorizon(), commit); !known {
			return api.Errorf(clusterstate.CodeHistoryExpired,
				"%s %s: commit %d has expired; table %q retains history from commit %d",
				o.Kind, o.Name, commit, tab.Name, tab.Horizon.Commit)
		}
	}
	return nil
}
