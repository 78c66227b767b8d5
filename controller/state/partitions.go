package state

import (
	"bytes"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// proposePartitions registers new stream partitions. It opens a consuming segment for each one,
// unless the partition came from a shard split or merge and its parent shards are not fully
// consumed yet. If the stream does not exist, it records that instead.
func (t *tx) proposePartitions(c *pb.ProposePartitions) (proto.Message, error) {
	r := c.Request
	tab := t.Table(r.GetTableId())
	if tab == nil {
		return nil, apierr.NotFound("table with id %d does not exist", r.GetTableId())
	}
	if r.MissingStream != 0 {
		tab = clone(tab)
		tab.StreamEnds, _ = clusterstate.WithMissingStream(tab.StreamEnds, r.MissingStream)
		t.setTable(tab)
		return nil, nil
	}
	if t.isOutdated(r) {
		return nil, apierr.Conflict("another server has registered partitions of table %q concurrently", tab.Name)
	}
	for _, p := range r.Partitions {
		if schema.IsWritePartition(p.Id) && schema.LayoutOfPartition(p.Id) != clusterstate.LayoutID(tab) {
			continue // the proposer has missed a rewrite
		}
		if old := t.Partition(tab.Id, p.Id); old != nil {
			t.changePartition(old, p)
			continue
		}
		t.setPartition(&pb.Partition{
			TableId: tab.Id, Id: p.Id, Name: p.Name, Parents: p.Parents,
			StartOffset: p.StartOffset, StartOffsetText: p.StartOffsetText, Stream: p.Stream,
		})
	}
	t.openReady(tab, c.Placements, nil)
	return nil, nil
}

// isOutdated reports whether r adds stream partitions, and gives a registered one another start. Its proposer has then
// missed the registration, and may have resolved all of them as the table's initial partitions. The new ones would start at a
// later "latest" than the others, and skip records. The proposer tries again once it knows the registered partitions.
func (s *State) isOutdated(r *pb.ProposePartitionsRequest) bool {
	var adds, differs bool
	for _, p := range r.Partitions {
		if old := s.Partition(r.TableId, p.Id); !schema.IsWritePartition(p.Id) {
			adds = adds || old == nil
			differs = differs || old != nil && old.Stream == p.Stream && !bytes.Equal(old.StartOffset, p.StartOffset)
		}
	}
	return adds && differs
}

// openReady opens the first segment of each new partition of a table, unless the partition must
// wait for its parent shards to be fully consumed. A partition without assigned servers is placed
// on the servers in fallback.
func (t *tx) openReady(tab *pb.Table, placements []*pb.Placement, fallback []string) {
	for _, p := range slices.Collect(t.TablePartitions(tab.Id)) {
		if p.Opened || p.Done || !t.parentsDone(p) {
			continue
		}
		p = clone(p)
		p.Opened = true
		t.setPartition(p)
		seg := first(p)
		seg.Replicas = placementOf(placements, p.Id, fallback)
		seg.Serving = seg.Replicas // the segment is empty, so no replica lags
		t.openSegment(tab, seg)
	}
}

// parentsDone reports whether all known parent shards of p are fully consumed. An unknown parent
// has expired from the stream, so there are no records to wait for.
func (s *State) parentsDone(p *pb.Partition) bool {
	for _, id := range p.Parents {
		if parent := s.Partition(p.TableId, id); parent != nil && !parent.Done {
			return false
		}
	}
	return true
}

// Waiting returns the partitions of a table that have no segment yet, including those whose parent
// shards are still being consumed.
func (s *State) Waiting(tableID uint32) []*pb.Partition {
	var out []*pb.Partition
	for p := range s.TablePartitions(tableID) {
		if !p.Opened && !p.Done {
			out = append(out, p)
		}
	}
	return out
}

func placementOf(placements []*pb.Placement, partition uint32, fallback []string) []string {
	for _, p := range placements {
		if p.Partition == partition {
			return p.Replicas
		}
	}
	return fallback
}

// finishPartition marks a partition as fully consumed, and opens the child partitions that were
// waiting for it.
func (t *tx) finishPartition(tab *pb.Table, ended *pb.Segment, taken uint64, placements []*pb.Placement) {
	if p := t.Partition(ended.TableId, ended.Partition); p != nil {
		p = clone(p)
		p.Done = true
		p.End = endOf(ended)
		p.End.NextSeq += taken
		t.setPartition(p)
	}
	t.openReady(tab, placements, ended.Replicas)
}

// stopPartition records that a partition's consumer has stopped and needs operator intervention. An
// empty reason means that the consumer has resumed.
func (t *tx) stopPartition(r *pb.StopPartitionRequest) (proto.Message, error) {
	seg, err := t.ownSegment(r.GetSegment(), r.GetInstanceId())
	if err != nil {
		return nil, err
	}
	p := t.Partition(seg.TableId, seg.Partition)
	if p == nil || seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING || p.Stop.GetReason() == r.Reason {
		return nil, nil
	}
	if by := p.Stop.GetInstance(); r.Reason == "" && by != r.InstanceId && slices.Contains(seg.Replicas, by) {
		return nil, nil // a different replica is still stopped
	}
	p = clone(p)
	if r.Reason == "" {
		p.Stop = nil
		if p.Resume.GetStream() == "" { // an offset in a new stream takes effect only when the segment ends
			p.Resume = nil
		}
	} else {
		since := t.cmd.TimeMicros
		if p.Stop.GetSegment() == seg.Name {
			since = p.Stop.TimeMicros
		}
		p.Stop = &pb.PartitionStop{Segment: seg.Name, Reason: r.Reason, TimeMicros: since, Instance: r.InstanceId}
	}
	t.setPartition(p)
	return nil, nil
}

// resumePartitions requests that stopped partitions resume.
func (t *tx) resumePartitions(c *pb.ResumePartitions) (proto.Message, error) {
	tab := t.Table(c.TableId)
	if tab == nil {
		return nil, apierr.NotFound("table with id %d does not exist", c.TableId)
	}
	for _, p := range slices.Collect(t.TablePartitions(tab.Id)) {
		if p.Stop == nil || len(c.Partitions) > 0 && !slices.Contains(c.Partitions, p.Id) {
			continue
		}
		resume := &pb.PartitionResume{Segment: p.Stop.Segment, From: c.From, TimeMicros: t.cmd.TimeMicros}
		if p.Resume.GetStream() != "" && c.From == pinotconf.ResumeLast { // the offset in a new stream has yet to take effect
			resume.Stream, resume.SkipTo = p.Resume.Stream, p.Resume.SkipTo
		}
		p = clone(p)
		p.Resume = resume
		t.setPartition(p)
	}
	return nil, nil
}

// clearStop clears a partition's stopped status and any pending resume request when its consuming
// segment ends.
func (t *tx) clearStop(ended *pb.Segment) {
	p := t.Partition(ended.TableId, ended.Partition)
	if p == nil || p.Stop == nil && p.Resume == nil {
		return
	}
	p = clone(p)
	p.Stop, p.Resume = nil, nil
	t.setPartition(p)
}
