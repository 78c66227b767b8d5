package gc

import (
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Queries may have seen rows that will end up in a segment that is newer than a purge. A lagging replica can end the
// consuming segment before them, and a replica that crashes must read them again. Heartbeats cannot say how many
// such rows there are, because a replica can be lost before it reports them. However, their records were all in
// the stream when the purge began, so the purge covers each partition up to a later end of the stream. A server
// asks the stream for that end after it has learned of the purge, so no clocks are compared.

// streamEnds maps stream partitions to the sequence number after a row.
type streamEnds map[uint32]uint64

// measureEnds adds to ends the partitions of a job's table that have been read to their end since the job began, or
// that have stopped for a pause. If another partition remains, it returns what it waits for.
//
// The end of a closed shard does not count while its children wait for it. Servers register the children before they
// report that end or finish the shard, so the state must be read after the heartbeats.
func (c *Collector) measureEnds(job *pb.Job, ends streamEnds) (waits string) {
	observed := c.Liveness.Leases.All()
	st := c.Cluster.State()
	var parents []uint32
	for _, child := range st.Waiting(job.TableId) {
		parents = append(parents, child.Parents...)
	}
	for seg := range st.PendingSegments(job.TableId) {
		if _, known := ends[seg.Partition]; known || seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING || schema.IsWritePartition(seg.Partition) {
			continue
		}
		if p := progressOfReplicas(observed, seg, job); p.atEnd && !slices.Contains(parents, seg.Partition) || p.halted {
			ends[seg.Partition] = seg.FirstSeq + p.rows
		} else {
			waits = "segment " + seg.Name + " has yet to reach the end of its stream; to leave the unread records out of the purge, pause the table"
		}
	}
	return waits
}

// replicaProgress summarizes the heartbeats of the live replicas of a consuming segment.
type replicaProgress struct {
	rows uint64 // of the fastest replica
	// atEnd is true if a replica has read all records that were in the stream when the job began.
	atEnd bool
	// halted is true if all replicas are paused or have no partition to read. A replica pauses only once it has
	// the rows that it has served.
	halted bool
}

func progressOfReplicas(observed map[string]members.Observation, seg *pb.Segment, job *pb.Job) (p replicaProgress) {
	alive, halted := 0, 0
	for _, id := range seg.Replicas {
		if !observed[id].Alive {
			continue
		}
		alive++
		beat := observed[id].Heartbeat
		for _, r := range beat.GetConsumers() {
			if r.Segment != seg.Name || beat.AppliedIndex < job.Number {
				continue
			}
			p.rows, p.atEnd = max(p.rows, r.Rows), p.atEnd || r.ReadForPurge >= job.Number
			if r.State == "PAUSED" || r.State == "NO_PARTITION" {
				halted++
			}
		}
	}
	p.halted = halted > 0 && halted == alive
	return p
}
