package placement

import (
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// AssignServers chooses servers for the new partitions or segments in cmd. The leader does so before it
// appends cmd, because liveness is not part of the replicated state.
func (mgr *Manager) AssignServers(cmd *pb.Command) {
	st := mgr.Cluster.State()
	switch b := cmd.Body.(type) {
	case *pb.Command_ProposePartitions:
		p := b.ProposePartitions
		if tab := st.Table(p.GetRequest().GetTableId()); tab != nil && len(p.Placements) == 0 {
			p.Placements = mgr.place(st, tab, append(st.Waiting(tab.Id), p.Request.Partitions...))
		}
	case *pb.Command_StageSegment:
		mgr.placeStaged(st, b.StageSegment)
	case *pb.Command_StageSwap:
		mgr.placeSwapped(st, b.StageSwap)
	case *pb.Command_SwitchLayout:
		if tab := st.Table(st.JobByNumber(b.SwitchLayout.Job).GetTableId()); tab.GetRewrite() != nil {
			l := tab.Rewrite.Layout
			b.SwitchLayout.Placements = mgr.place(st, tab, clusterstate.WritePartitions(schema.BucketLayout(l.Id), schema.Bucket(l.Buckets)))
		}
	case *pb.Command_EndSegment:
		e := b.EndSegment
		seg := st.Segment(e.GetRequest().GetSegment())
		if seg == nil || !e.Request.PartitionDone || len(e.Placements) > 0 {
			return
		}
		if tab := st.Table(seg.TableId); tab != nil {
			e.Placements = mgr.place(st, tab, st.Waiting(tab.Id))
		}
	}
}

// place chooses servers for each of the given partitions that has no servers yet.
func (mgr *Manager) place(st *state.State, tab *pb.Table, partitions []*pb.Partition) []*pb.Placement {
	var out []*pb.Placement
	var fresh []*pb.Segment
	for _, p := range partitions {
		if known := st.Partition(tab.Id, p.Id); known == nil || !known.Opened {
			out = append(out, &pb.Placement{Partition: p.Id})
			fresh = append(fresh, &pb.Segment{Partition: p.Id, Status: pb.SegmentStatus_SEGMENT_CONSUMING})
		}
	}
	for i, replicas := range mgr.serversFor(st, tab, fresh) {
		out[i].Replicas = replicas
	}
	return out
}

// serversFor chooses servers for new segments of a table.
func (mgr *Manager) serversFor(st *state.State, tab *pb.Table, segments []*pb.Segment) [][]string {
	if len(segments) == 0 {
		return nil
	}
	rules, err := assign.RulesOf(tab)
	if err != nil {
		// The table's config is from a newer release. The balancer's repair pass places the
		// segments later.
		return nil
	}
	return mgr.Survey(mgr.Ctx, st).PlaceNew(rules, segments, mgr.Now().UnixMicro())
}

// placeStaged chooses servers for a segment that is being added to an uncommitted batch load.
func (mgr *Manager) placeStaged(st *state.State, s *pb.StageSegment) {
	seg, l := s.GetSegment(), st.Load(s.GetLoad())
	if seg == nil || l == nil || len(seg.Replicas) > 0 {
		return
	}
	if tab := st.Table(l.TableId); tab != nil {
		for _, replicas := range mgr.serversFor(st, tab, []*pb.Segment{asStaged(seg)}) {
			seg.Replicas = replicas
		}
	}
}

// asStaged returns the fields of seg that placement needs, with the status DURABLE that seg will
// have once it is added to its load. This lets servers be chosen before the segment is in the
// cluster state.
func asStaged(seg *pb.Segment) *pb.Segment {
	return &pb.Segment{Name: seg.Name, Partition: seg.Partition, Status: pb.SegmentStatus_SEGMENT_DURABLE, Bytes: seg.Bytes,
		HasTime: seg.HasTime, MinTime: seg.MinTime, MaxTime: seg.MaxTime}
}

// placeSwapped chooses servers for the segments that a background task has built to replace its
// input segments.
func (mgr *Manager) placeSwapped(st *state.State, s *pb.StageSwap) {
	l := st.Load(s.GetLoad())
	tab := st.Table(l.GetTableId())
	if tab == nil || len(s.Segments) == 0 || len(s.Segments[0].Replicas) > 0 {
		return
	}
	var staged []*pb.Segment
	for _, seg := range s.Segments {
		staged = append(staged, asStaged(seg))
	}
	for i, replicas := range mgr.serversFor(st, tab, staged) {
		s.Segments[i].Replicas = replicas
	}
}
