package state

import (
	"cmp"
	"iter"
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/security/access"
)

// A dropped table is kept for the restore window, so that UNDROP TABLE can bring it back under its old
// ID. To watchers it is gone. Its segments lose their replicas and refer to their files as a backup
// does. Its partitions and blocks stay where they are, so the leader uploads, scrubs and collects the
// blocks like those of any table. Its versions stay too, so that a purge can recognize a predecessor that
// was renamed and then dropped, as dbt does.
//
// An undropped table is in the same position as one of a restored cluster: servers download its durable
// segments, and rebuild the others from the blocks or the stream.

// DroppedTables iterates over the dropped tables by ID.
func (s *State) DroppedTables() iter.Seq[*pb.DroppedTable] { return valuesWithPrefix(s.dropped, "") }

// DroppedSegments iterates over the segments of all dropped tables.
func (s *State) DroppedSegments() iter.Seq[*pb.Segment] {
	return valuesWithPrefix(s.droppedSegments, "")
}

// DroppedParts returns the dropped table with that ID and the counterpart that was dropped with it, if
// any. It returns nil if there is no such table.
func (s *State) DroppedParts(id uint32) []*pb.DroppedTable {
	d, ok := s.dropped.Get(key32(id))
	if !ok {
		return nil
	}
	if other, ok := s.dropped.Get(key32(d.Counterpart)); ok {
		return []*pb.DroppedTable{d, other}
	}
	return []*pb.DroppedTable{d}
}

// KeptTables iterates over the tables, and then over the dropped tables.
func (s *State) KeptTables() iter.Seq[*pb.Table] {
	return func(yield func(*pb.Table) bool) {
		for tab := range s.Tables() {
			if !yield(tab) {
				return
			}
		}
		for d := range s.DroppedTables() {
			if !yield(d.Table) {
				return
			}
		}
	}
}

// keptTable is like Table, but also finds a dropped table.
func (s *State) keptTable(id uint32) *pb.Table {
	if d, ok := s.dropped.Get(key32(id)); ok {
		return d.Table
	}
	return s.Table(id)
}

// ofDroppedTable reports whether c is a partition, block or version of a dropped table, which watchers must not see.
func (s *State) ofDroppedTable(c *pb.Change) bool {
	id := cmp.Or(c.GetPartition().GetTableId(), c.GetWriteBlock().GetTableId(), c.GetTableVersion().GetTableId())
	if id == 0 {
		return false
	}
	_, dropped := s.dropped.Get(key32(id))
	return dropped
}

// writeEntities iterates over the partitions and blocks of a table.
func (s *State) writeEntities(id uint32) iter.Seq[*pb.Change] {
	return func(yield func(*pb.Change) bool) {
		_ = yieldChanges(s.TablePartitions(id), yield, partitionChange) && yieldChanges(s.TableBlocks(id), yield, blockChange)
	}
}

// deleteWrites deletes the partitions and blocks of a table without notifying watchers.
func (t *tx) deleteWrites(id uint32) {
	for key := range entriesWithPrefix(t.partitions, key32(id)) {
		t.partitions.Delete(key)
	}
	for key := range entriesWithPrefix(t.blocks, key32(id)) {
		t.blocks.Delete(key)
	}
	t.blockCounts.Delete(key32(id))
}

// keepsDropped reports whether the tables that c drops are kept for UNDROP TABLE. A table that no
// transaction has committed is not, nor is one with rows that a purge has yet to remove.
func (t *tx) keepsDropped(c *pb.DeleteTable, list []*pb.Table) bool {
	return !c.Permanent && t.RestoreWindow() > 0 && !slices.ContainsFunc(list, func(tab *pb.Table) bool {
		committed := t.base.Table(tab.Id)
		return committed == nil || committed.Pending != nil || t.base.awaitsPurge(committed)
	})
}

// droppedRecords returns the records of the tables that c is about to drop.
func (t *tx) droppedRecords(c *pb.DeleteTable, list []*pb.Table) (records []*pb.DroppedTable) {
	for _, tab := range list {
		d := &pb.DroppedTable{
			Table: tab, Index: t.Index, TimeMicros: t.cmd.TimeMicros, User: t.cmd.User, Dependents: c.Dependents,
			Objects: t.ownedObjects(tab.Id), Gaps: slices.Collect(valuesWithPrefix(t.gaps, key32(tab.Id))),
		}
		for l := range t.TableLoads(tab.Id) {
			if l.Status == pb.LoadStatus_LOAD_COMMITTED && l.Mode != pb.LoadMode_LOAD_SWAP {
				d.Loads = append(d.Loads, l)
			}
		}
		if other := t.Counterpart(tab); len(list) == 2 {
			d.Counterpart = other.Id
		} else if other != nil {
			t.separateFrom(other, d)
		}
		records = append(records, d)
	}
	return records
}

// ownedObjects returns the objects that are dropped with a table. They include the policies that CASCADE
// has dropped earlier in the log entry, because they used another table or a function.
func (t *tx) ownedObjects(id uint32) []*pb.SQLObject {
	owned := t.objects.OwnedBy(id)
	for _, o := range t.base.objects.OwnedBy(id) {
		if o.Kind == access.KindPolicy && t.Object(o.Id) == nil && t.lacksDependency(o) && t.objects.Named(o.Kind, o.Name) == nil {
			owned = append(owned, o)
		}
	}
	return owned
}

// separateFrom turns d, one table of a hybrid table, into a table of its own. The grants and policies
// stay with the other table, so d gets copies.
func (t *tx) separateFrom(other *pb.Table, d *pb.DroppedTable) {
	d.Table = clone(d.Table)
	d.Table.Boundary, d.Table.TaskWatermarks = nil, nil
	holder := min(other.Id, d.Table.Id)
	shared := func(o *pb.SQLObject) bool { return access.IsACLOrPolicy(o) && o.Uses[0] == holder }
	d.Objects = slices.DeleteFunc(d.Objects, shared)
	for _, o := range t.ownedObjects(holder) {
		if !shared(o) {
			continue
		}
		if o = access.Moved(o, d.Table.Id); o.Kind == access.KindPolicy {
			o.Id = t.nextTableID
			t.nextTableID++
		}
		d.Objects = append(d.Objects, o)
	}
}

// setAsideContents copies the segments of a table that is about to be dropped, and sets d.Bytes.
func (t *tx) setAsideContents(d *pb.DroppedTable) {
	for seg := range t.TableSegments(d.Table.Id) {
		if seg.Staged {
			continue
		}
		seg = clone(seg)
		seg.Replicas, seg.Serving, seg.Leaving, seg.FormerReplicas, seg.ReadWatermark = nil, nil, nil, nil, 0
		t.addDroppedSegment(seg)
		if seg.Status == pb.SegmentStatus_SEGMENT_DURABLE {
			d.Bytes += seg.Bytes
		}
	}
	for b := range t.TableBlocks(d.Table.Id) {
		d.Bytes += b.Bytes
	}
}

func (s *State) addDroppedSegment(seg *pb.Segment) {
	key := key32(seg.GetTableId()) + seg.GetName()
	old, _ := s.droppedSegments.Get(key)
	s.totals.countRecord(old, seg)
	s.droppedSegments.Set(key, seg)
	if seg.GetUri() != "" {
		s.addFileRefs(fileID(seg.Uri), 1)
	}
}

// takeDropped removes a dropped table's record and its references to files, and returns its segments.
func (t *tx) takeDropped(id uint32) (segments []*pb.Segment) {
	t.dropped.Delete(key32(id))
	for key, seg := range entriesWithPrefix(t.droppedSegments, key32(id)) {
		t.droppedSegments.Delete(key)
		t.totals.countRecord(seg, nil)
		if seg.Uri != "" {
			t.addFileRefs(fileID(seg.Uri), -1)
		}
		segments = append(segments, seg)
	}
	return segments
}

// keepLateUpload records an upload that was in progress when its table was dropped, and reports
// whether r is one. If the uploader deleted the file instead, it could delete the one that another
// server uploads after UNDROP TABLE.
func (t *tx) keepLateUpload(r *pb.DurableSegmentRequest) bool {
	for d := range t.DroppedTables() {
		seg, _ := t.droppedSegments.Get(key32(d.Table.Id) + r.GetSegment())
		if seg.GetStatus() == pb.SegmentStatus_SEGMENT_COMMITTED && seg.Crc == r.GetCrc() && r.Uri != "" {
			t.addDroppedSegment(uploaded(seg, r))
			t.releaseBlocks(seg)
			return true
		}
	}
	return false
}

// purgeDropped deletes a dropped table for good, and releases its unreferenced files.
func (t *tx) purgeDropped(id uint32) {
	for _, d := range t.DroppedParts(id) {
		t.deleteWrites(d.Table.Id)
		for key := range entriesWithPrefix(t.versions, key32(d.Table.Id)) {
			t.versions.Delete(key)
		}
		for _, seg := range t.takeDropped(d.Table.Id) {
			if seg.Uri != "" && !t.hasFile(seg) {
				t.window.Release(t.entry(), seg.TableId, seg.Uri)
			}
		}
		t.noteDrop(d.Table.Id, d.TimeMicros)
	}
}

// undropTable brings back a dropped table. Its foreign keys are not validated, so the batch must remove
// those that reference other tables.
func (t *tx) undropTable(c *pb.UndropTable) error {
	parts := t.DroppedParts(c.TableId)
	if parts == nil {
		return apierr.NotFound("the dropped table was purged or undropped concurrently")
	}
	name := parts[0].Table.Name
	if other := t.TableByName(name); other != nil {
		return apierr.Conflict("table %q already exists", other.Name)
	}
	if err := cmp.Or(t.objects.CheckRelationName(name, 0), t.CheckSchemaName(t.cmd, name)); err != nil {
		return err
	}
	t.replaceSchema(name, parts[0].Table.Schema)
	var objects []*pb.SQLObject
	for _, d := range parts {
		t.restoreDropped(d)
		for _, o := range d.Objects {
			if o.Kind == "sequence" { // another sequence may have had the name in the meantime
				o = clone(o)
				o.NameGapsMicros = appendNameGap(o.NameGapsMicros, d.TimeMicros, t.cmd.TimeMicros)
			}
			objects = append(objects, o)
		}
	}
	return t.restoreObjects(name, objects)
}

// appendNameGap adds a period to SQLObject.NameGapsMicros. To bound the list, it merges the two oldest periods. That is
// safe: an expression that was stored between them is then omitted with a notice.
func appendNameGap(gaps []int64, start, end int64) []int64 {
	const maxGaps = 8
	if len(gaps) >= 2*maxGaps {
		gaps = slices.Delete(gaps, 1, 3)
	}
	return append(gaps, start, end)
}

// restoreDropped puts one table and its contents back. The segments have no replicas until the leader's
// repair pass assigns them.
func (t *tx) restoreDropped(d *pb.DroppedTable) {
	segments, tab := t.takeDropped(d.Table.Id), clone(d.Table)
	t.tables.Set(key32(tab.Id), d.Table) // define continues from its version
	t.tableNames.Set(nameKey(tab.Name, tab.Type), tab.Id)
	t.define(tab, "undropped")
	for v := range t.TableVersions(tab.Id) {
		if v.Version < tab.Version {
			t.changed(versionChange(v))
		}
	}
	t.window.Edit(tab.Id).ChangedMicros = t.cmd.TimeMicros
	for c := range t.writeEntities(tab.Id) {
		t.changed(c)
	}
	for _, seg := range segments {
		if t.Segment(seg.Name) != nil { // clients choose the names of the segments that they push
			seg = clone(seg)
			seg.FileOf, seg.Name = cmp.Or(seg.FileOf, seg.Name), t.freeName(tab, seg)
		}
		if seg.FileOf != "" {
			t.addFileRefs(fileID(seg.Uri), 1)
		}
		t.setSegment(seg)
	}
	for _, g := range d.Gaps {
		t.gaps.Set(gapKey(g), g)
		t.changed(gapChange(g))
	}
	for _, l := range d.Loads {
		t.work.SetLoad(l)
	}
	// A transaction from before the drop may still be open, but what its conflict checks need is gone.
	t.expireSnapshots(tab.Id)
	t.keys.MarkEvicted(tab.Id, t.written(tab.Id), d.Index)
	if tab.Temporal {
		t.recordTableChange(tab, nil)
		t.newCommit.Message = "UNDROP TABLE " + tab.Name
	}
}

// restoreObjects puts back the objects of an undropped table. A policy that uses something that no
// longer exists comes back denying everything, because omitting it could expose rows.
func (t *tx) restoreObjects(table string, objects []*pb.SQLObject) error {
	for _, o := range objects {
		if err := t.checkObjectName(o); err != nil {
			return apierr.Conflict("cannot undrop table %q with its %s: %v; rename or drop that one first", table, o.Kind, err)
		}
		t.objects.Restore(o)
	}
	for _, o := range objects {
		if o.Kind == access.KindPolicy && t.lacksDependency(o) {
			var err error
			if o, err = access.Denying(o); err != nil {
				return apierr.Invalid("cannot undrop table %q: one of its policies is unreadable: %v", table, err)
			}
		}
		t.objects.Set(t.entry(), o)
	}
	return nil
}
