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

// fenceBlocks advances Partition.WipedIndex of the tables that were purged since their last wipe. The
// wipe job can then erase their uncommitted blocks. It cannot tell a block with purged rows from
// one of an open transaction, so such transactions fail from now on.
func (t *tx) fenceBlocks() {
	for job := range t.Jobs() {
		p := t.Partition(job.TableId, clusterstate.WritePartition)
		if job.Kind != clusterstate.JobPurge || p == nil {
			continue
		}
		// A purge stays open long after it has removed the rows, until the replaced files are deleted.
		purged := job.Status == pb.JobStatus_JOB_DONE && job.Number > p.WipedIndex
		for other := range t.TablePartitions(job.TableId) {
			purged = purged || other.PurgedIndex > p.WipedIndex
		}
		if purged {
			p = clone(p)
			p.WipedIndex = t.Index
			t.setPartition(p)
		}
	}
}
