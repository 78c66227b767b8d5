package state

import (
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// notePurged records the current log index in each partition whose segments were rewritten to purge
// rows. Primary-key indexes built before that log index must be rebuilt.
func (t *tx) notePurged(replaced []*pb.Segment) {
	for _, seg := range replaced {
		if p := t.Partition(seg.TableId, seg.Partition); p != nil && p.PurgedIndex < t.Index {
			p = clone(p)
			p.PurgedIndex = t.Index
			t.setPartition(p)
		}
	}
}

// fenceBlocks advances Partition.StagedFromMicros, the earliest staging time at which a block can
// still be committed. That lets servers delete the blocks staged before a purge. Servers cannot
// distinguish obsolete blocks from those of open transactions, so such transactions fail from now
// on. The cutoff never passes a committed block that is still needed.
func (t *tx) fenceBlocks() {
	for job := range t.Jobs() {
		p := t.Partition(job.TableId, clusterstate.WritePartition)
		if job.Kind != clusterstate.JobPurge || job.Status != pb.JobStatus_JOB_DONE || p == nil || job.CreatedMicros <= p.StagedFromMicros {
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
