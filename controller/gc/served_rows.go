package gc

import (
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// The first replica that proposes an end for a consuming segment wins, even if another replica has served more
// rows. Those rows move to the next segment, which a purge must then cover although it is newer than the purge.

// streamEnds maps stream partitions to the sequence number after a row.
type streamEnds map[uint32]uint64

// servedBefore returns how far the replicated stream partitions of a job's table had been consumed when the job
// began, or further. Until all live replicas have sent a heartbeat since then, it returns nil and what it waits for.
func (c *Collector) servedBefore(st *state.State, job *pb.Job) (served streamEnds, waits string) {
	observed := c.Liveness.Leases.All() // must not be newer than the reports
	reported, served := c.reportedEnds(job.TableId, false), streamEnds{}
	for seg := range st.PendingSegments(job.TableId) {
		if seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING || schema.IsWritePartition(seg.Partition) || len(seg.Replicas) < 2 {
			continue
		}
		for _, id := range seg.Replicas {
			if observed[id].Heartbeat.GetAppliedIndex() < job.Number && c.Liveness.Leases.SinceHeartbeat(id) <= c.Lease {
				return nil, "server " + id + " has yet to report its rows of segment " + seg.Name
			}
		}
		served[seg.Partition] = reported[seg.Partition]
	}
	return served, ""
}

// reportedEnds returns how far the fastest replica of each partition of a table is, according to the latest
// heartbeats. If onlyAlive is false, the last heartbeat of a lost server counts too.
func (c *Collector) reportedEnds(table uint32, onlyAlive bool) streamEnds {
	observed := c.Liveness.Leases.All()
	st, ends := c.Cluster.State(), streamEnds{} // read last, so that it has every reported segment
	for _, o := range observed {
		if onlyAlive && !o.Alive {
			continue
		}
		for _, r := range o.Heartbeat.GetConsumers() {
			if r.TableId != table {
				continue
			}
			if seg := st.Segment(r.Segment); seg != nil {
				ends[seg.Partition] = max(ends[seg.Partition], seg.FirstSeq+r.Rows)
			}
		}
	}
	return ends
}

// rowsAtEnd returns the rows of a consuming segment on a live replica that has measured that it is at the end of
// its stream. A replica that has stopped at a gap does not count, because it may still copy rows from another.
func (c *Collector) rowsAtEnd(seg *pb.Segment) (rows uint64, ok bool) {
	observed := c.Liveness.Leases.All()
	for _, id := range seg.Replicas {
		for _, r := range observed[id].Heartbeat.GetConsumers() {
			atEnd := r.State == "CONSUMING" && (r.LagRecords == 0 || r.LagRecords < 0 && r.LagMillis == 0)
			if r.Segment == seg.Name && atEnd && observed[id].Alive {
				rows, ok = max(rows, r.Rows), true
			}
		}
	}
	return rows, ok
}
