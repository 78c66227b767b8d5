package state

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// notePurged records the current log index in each partition whose segments were rewritten to purge
// rows, or abandoned. Primary-key indexes built before that log index must be rebuilt.
func (t *tx) notePurged(replaced []*pb.Segment) {
	for _, seg := range replaced {
		if p := t.Partition(seg.TableId, seg.Partition); p != nil && p.PurgedIndex < t.Index {
			p = clone(p)
			p.PurgedIndex = t.Index
			t.setPartition(p)
		}
	}
}

// abortUnfilteredLoads aborts the open file loads of a table if purge is part of an erasure. They may use
// a definition that lacks the new digests or has the dropped columns, and may commit after the purge.
func (t *tx) abortUnfilteredLoads(purge *pb.Job) error {
	var how struct { // see gc.PurgeParameters
		Erasure        bool     `json:"erasure"`
		DroppedColumns []uint32 `json:"droppedColumns"`
	}
	if json.Unmarshal(purge.Parameters, &how) == nil && (how.Erasure || len(how.DroppedColumns) > 0) {
		return t.abortRowChangingLoads(purge.TableId, "an erasure began while the load was in progress; repeat the load")
	}
	return nil
}

// unwipedTables returns the tables, including dropped ones, with a purge that no successful wipe has followed.
// The job history cannot tell, because it is trimmed.
func (s *State) unwipedTables() []*pb.Table {
	return slices.DeleteFunc(slices.Collect(s.KeptTables()), func(tab *pb.Table) bool { return s.window.Table(tab.Id).GetUnwipedIndex() == 0 })
}

// fenceBlocks advances Partition.WipedIndex of a table if a purge has been in progress since its last wipe. The
// wipe job can then erase the table's uncommitted blocks. It cannot tell a block with purged rows from
// one of an open transaction, so such transactions fail from now on.
func (t *tx) fenceBlocks(tableID uint32) {
	p := t.Partition(tableID, clusterstate.WritePartition)
	if p != nil && (t.window.Table(tableID).GetUnwipedIndex() > p.WipedIndex || t.Purging(tableID)) {
		p = clone(p)
		p.WipedIndex = t.Index
		t.setPartition(p)
	}
}

// mayShareRows reports whether tab, which may be dropped, may hold copies of the rows of the table
// purged: tab has had purged's name, or the two are related by a clone or a backup.
func (s *State) mayShareRows(tab, purged *pb.Table) bool {
	if purged == nil {
		return false
	}
	for v := range s.TableVersions(tab.Id) {
		if strings.EqualFold(v.Schema.GetName(), purged.Name) {
			return true
		}
	}
	return strings.EqualFold(tab.Name, purged.Name) || clusterstate.Lineage(tab) == clusterstate.Lineage(purged)
}

// isErasedWith reports whether a purge of the table purged deletes tab once tab is dropped. A common
// name is not enough for that, because the tables of different owners may have nothing else in common.
func (s *State) isErasedWith(tab, purged *pb.Table) bool {
	return s.mayShareRows(tab, purged) && (clusterstate.Lineage(tab) == clusterstate.Lineage(purged) || s.TableOwner(tab) == s.TableOwner(purged))
}

// SparedDroppedTables returns the names of the dropped tables that may hold rows of tab, but that a purge
// of tab does not delete because they have another owner. The purge must report them.
func (s *State) SparedDroppedTables(tab *pb.Table) (names []string) {
	for d := range s.DroppedTables() {
		if s.mayShareRows(d.Table, tab) && !s.isErasedWith(d.Table, tab) {
			names = append(names, d.Table.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// purgeDroppedCopies deletes the dropped tables that may hold the rows that a purge removes from the table
// purged. No server has a dropped table, so it cannot be rewritten instead.
func (t *tx) purgeDroppedCopies(purged *pb.Table) {
	for d := range t.DroppedTables() { // the map is copy-on-write, so the loop may modify it
		if d.Table.Id != purged.GetId() && d.Counterpart != purged.GetId() && t.isErasedWith(d.Table, purged) {
			t.purgeDropped(d.Table.Id)
			t.window.startMicros = max(t.window.startMicros, d.TimeMicros) // a restore must not bring the rows back
		}
	}
}

// awaitsPurge reports whether tab may hold rows that an unfinished purge job is to remove.
func (s *State) awaitsPurge(tab *pb.Table) bool {
	for job := range s.Jobs() {
		if job.Kind == clusterstate.JobPurge && JobOpen(job) && s.isErasedWith(tab, s.Table(job.TableId)) {
			return true
		}
	}
	return false
}
