package state

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
)

// Operators control consumption through desired state: a pause on the table, a forced commit on the
// segment, an offset skip on the partition. Consumers watch the state and act on it, so a request
// also reaches a server that is down at the time.

// realtimeTable returns the table with the given ID, or an error if it is not a REALTIME table.
func (t *tx) realtimeTable(id uint32) (*pb.Table, error) {
	tab := t.Table(id)
	switch {
	case tab == nil:
		return nil, apierr.NotFound("table with id %d does not exist", id)
	case tab.Type != "REALTIME":
		return nil, apierr.Invalid("table %q does not ingest from a stream because its type is %s", tab.Name, tab.Type)
	}
	return tab, nil
}

// Reason codes for a pause, as in Pinot.
const (
	PauseByHand  = "ADMINISTRATIVE"
	PauseByQuota = "STORAGE_QUOTA_EXCEEDED"
)

// NeedsDecision reports whether p warns of duplicate keys or missing rows, so that an operator must lift it
// deliberately. p may be nil.
func NeedsDecision(p *pb.TablePause) bool {
	code := p.GetCode()
	return code == clusterstate.TableRepartitioned || code == clusterstate.TableDuplicateKeys || code == clusterstate.TableValuesMissing
}

// pauseTable pauses or resumes consumption. It is idempotent. Quota enforcement never replaces or
// lifts a manual pause. A pause for duplicate keys replaces no other pause, and is ignored once an
// operator has resumed the table from such a pause. A manual pause does not replace a pause that needs
// a decision, because the operator would then lift both without knowing.
func (t *tx) pauseTable(c *pb.PauseTable) (proto.Message, error) {
	tab, err := t.realtimeTable(c.TableId)
	if err != nil {
		return nil, err
	}
	old := tab.Pause
	if c.Paused && old != nil && (c.Code == PauseByQuota || old.Code == c.Code) || !c.Paused && (old == nil || c.Code != "" && old.Code != c.Code) {
		return nil, nil
	}
	if c.Paused && c.Code == PauseByHand && NeedsDecision(old) {
		return nil, nil
	}
	if c.Paused && c.Code == clusterstate.TableDuplicateKeys && (old != nil || tab.DuplicateKeysAccepted) {
		return nil, nil
	}
	tab = clone(tab)
	tab.Pause = nil
	if c.Paused {
		tab.Pause = &pb.TablePause{Reason: c.Reason, User: t.cmd.User, TimeMicros: t.cmd.TimeMicros, Code: c.Code, CaughtUp: c.CaughtUp}
	} else if old.Code == clusterstate.TableDuplicateKeys {
		tab.DuplicateKeysAccepted = true
	}
	t.setTable(tab)
	return nil, nil
}

// consumingSegments returns a table's consuming segments, optionally restricted to the given
// partitions.
func (s *State) consumingSegments(tableID uint32, partitions []uint32) []*pb.Segment {
	var out []*pb.Segment
	for seg := range s.PendingSegments(tableID) {
		if seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING && (len(partitions) == 0 || slices.Contains(partitions, seg.Partition)) {
			out = append(out, seg)
		}
	}
	return out
}

// commitSegments requests that consuming segments be sealed (Pinot's force commit).
func (t *tx) commitSegments(c *pb.CommitSegments) (proto.Message, error) {
	tab := t.Table(c.TableId)
	// A table that SQL writes to has consuming segments even if it has no stream.
	if tab == nil || t.Partition(tab.Id, clusterstate.WritePartition) == nil {
		var err error
		if tab, err = t.realtimeTable(c.TableId); err != nil {
			return nil, err
		}
	}
	segs := t.consumingSegments(tab.Id, c.Partitions)
	if len(segs) == 0 {
		return nil, apierr.Conflict("table %q has no consuming segment in the requested partitions", tab.Name)
	}
	for _, seg := range segs {
		t.requestSeal(seg, 0)
	}
	return nil, nil
}

// maxCommitJobs limits the seal requests kept per segment, which pile up while its consumer is
// down.
const maxCommitJobs = 16

// requestSeal records a request that servers seal the consuming segment seg. If seg is to be
// re-ingested from the stream afterwards, reread is the ID of the load that does so. Otherwise it
// is 0.
func (t *tx) requestSeal(seg *pb.Segment, reread uint64) {
	seg = clone(seg)
	if n := len(seg.CommitJobs); n >= maxCommitJobs {
		seg.CommitJobs = slices.Delete(seg.CommitJobs, 0, n-maxCommitJobs+1)
	}
	seg.CommitJobs = append(seg.CommitJobs, t.Index)
	if reread != 0 {
		seg.Reread = reread
	}
	t.setSegment(seg)
}

// CommitJob returns the existing segments whose seal was requested by the log entry at index.
func (s *State) CommitJob(tableID uint32, index uint64) []*pb.Segment {
	var out []*pb.Segment
	for seg := range s.TableSegments(tableID) {
		if slices.Contains(seg.CommitJobs, index) {
			out = append(out, seg)
		}
	}
	return out
}

// moveOffsets atomically requests offset skips and rewinds.
func (t *tx) moveOffsets(c *pb.MoveOffsets) (proto.Message, error) {
	tab, err := t.realtimeTable(c.TableId)
	if err != nil {
		return nil, err
	}
	var again []*pb.OffsetMove
	for _, m := range c.Moves {
		p, seg := t.Partition(tab.Id, m.Partition), t.Segment(m.Segment)
		if p == nil || seg == nil || seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING {
			return nil, apierr.Conflict("partition %d of table %q moved to a new segment concurrently: retry the request", m.Partition, tab.Name)
		}
		if m.Reread {
			again = append(again, m)
			continue
		}
		p = clone(p)
		p.Resume = &pb.PartitionResume{Segment: seg.Name, From: "offset:" + m.OffsetText, TimeMicros: t.cmd.TimeMicros, SkipTo: m.Offset, Stream: m.Stream}
		t.setPartition(p)
	}
	if len(again) == 0 {
		return nil, nil
	}
	return t.beginReread(tab, again)
}

// carrySkip passes a pending offset skip to the next segment if the old one ended before the skip
// took effect.
func (t *tx) carrySkip(resume *pb.PartitionResume, ended, next *pb.Segment) {
	if len(resume.GetSkipTo()) == 0 || next.Generation != ended.Generation || resume.Stream == "" && bytes.Compare(next.StartOffset, resume.SkipTo) >= 0 {
		return
	}
	p := clone(t.Partition(next.TableId, next.Partition))
	p.Resume = clone(resume)
	p.Resume.Segment = next.Name
	t.setPartition(p)
}
