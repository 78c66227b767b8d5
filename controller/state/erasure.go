package state

import (
	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

// notePurged tells the partitions of segments that a purge has replaced these.
func (t *tx) notePurged(replaced []*pb.Segment) {
	if t.cmd.Version < WithErasure {
		return
	}
	for _, seg := range replaced {
		if p := t.Partition(seg.TableId, seg.Partition); p != nil && p.PurgedIndex < t.Index {
			p = clone(p)
			p.PurgedIndex = t.Index
			t.setPartition(p)
		}
	}
}

// fenceBlocks lets servers give up the blocks that were staged for a table before it was purged. By themselves
// they cannot tell those whose rows are long in segments from those of open transactions, which fail from now
// on. Blocks that are committed and still needed stay in front of the fence.
func (t *tx) fenceBlocks() {
	for job := range t.Jobs() {
		p := t.Partition(job.TableId, api.WritePartition)
		if job.Kind != api.JobPurge || job.Status != pb.JobStatus_JOB_DONE || p == nil || job.CreatedMicros <= p.StagedFromMicros {
			continue
		}
		from := job.CreatedMicros
		for b := range t.TableBlocks(job.TableId) {
			from = min(from, b.StagedMicros)
		}
		if from > p.StagedFromMicros {
			p = clone(p)
			p.StagedFromMicros = from
			t.setPartition(p)
		}
	}
}
