package state

import (
	"strings"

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

// mayShareRows reports whether two tables may hold copies of the same rows: one has replaced the
// other under the same name, or they are related by a clone or a backup.
func mayShareRows(a, b *pb.Table) bool {
	return a != nil && b != nil && (strings.EqualFold(a.Name, b.Name) || clusterstate.Lineage(a) == clusterstate.Lineage(b))
}

// purgeDroppedCopies deletes the dropped tables that may hold the rows that a purge job removes from
// another table. No server has a dropped table, so it cannot be rewritten instead.
func (t *tx) purgeDroppedCopies(purge *pb.Job) {
	tab := t.keptTable(purge.TableId)
	for d := range t.DroppedTables() { // the map is copy-on-write, so the loop may modify it
		if d.Table.Id != purge.TableId && d.Counterpart != purge.TableId && mayShareRows(d.Table, tab) {
			t.purgeDropped(d.Table.Id)
		}
	}
}

// awaitsPurge reports whether tab may hold rows that an unfinished purge job is to remove.
func (s *State) awaitsPurge(tab *pb.Table) bool {
	for job := range s.Jobs() {
		if job.Kind == clusterstate.JobPurge && JobOpen(job) && mayShareRows(s.Table(job.TableId), tab) {
			return true
		}
	}
	return false
}
