package state

import (
	"fmt"
	"io"
	"iter"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
	"github.com/alluviumdb/alluvium/controller/state/recordio"
)

// serverEntities yields the parts of the state that every server watches: everything except write
// blocks, segments and rejected records. Tables come before their contents. It stops and returns false if
// yield returns false.
func (s *State) serverEntities(yield func(*pb.Change) bool) bool {
	return s.clusterEntities(yield) && s.tableEntities(func(c *pb.Change) bool { return s.ofDroppedTable(c) || yield(c) })
}

// brokerEntities is like serverEntities, but yields the entities that every broker watches.
func (s *State) brokerEntities(yield func(*pb.Change) bool) bool {
	return s.clusterEntities(yield) && yieldChanges(s.Jobs(), yield, jobChange) &&
		yieldChanges(s.Objects(), yield, objectChange) && s.commits.Entities(yield)
}

// tableMetadata is like serverEntities, but yields one table's versions, partitions, gaps,
// history and rejected records.
func (s *State) tableMetadata(tableID uint32, yield func(*pb.Change) bool) bool {
	key := key32(tableID)
	return yieldChanges(s.TableVersions(tableID), yield, versionChange) && yieldChanges(s.TablePartitions(tableID), yield, partitionChange) &&
		yieldChanges(valuesWithPrefix(s.gaps, key), yield, gapChange) && yieldChanges(valuesWithPrefix(s.histories, key), yield, historyChange) &&
		yieldChanges(s.tableRejected(tableID), yield, rejectedChange)
}

// clusterEntities yields settings, users and instances.
func (s *State) clusterEntities(yield func(*pb.Change) bool) bool {
	for k, v := range s.Settings() {
		if !yield(settingChange(k, v, false)) {
			return false
		}
	}
	return yieldChanges(s.Users(), yield, userChange) && yieldChanges(s.Instances(), yield, instanceChange)
}

// storedEntities yields tableEntities, blocks, segments and rejected records.
func (s *State) storedEntities(yield func(*pb.Change) bool) bool {
	return s.tableEntities(yield) && yieldChanges(s.Blocks(), yield, blockChange) && yieldChanges(s.Segments(), yield, segmentChange) &&
		yieldChanges(valuesWithPrefix(s.rejected, ""), yield, rejectedChange)
}

// tableEntities yields schemas, table metadata, jobs, SQL objects and commits.
func (s *State) tableEntities(yield func(*pb.Change) bool) bool {
	return yieldChanges(s.Schemas(), yield, func(v *pb.Schema) *pb.Change { return &pb.Change{Entity: &pb.Change_Schema{Schema: v}} }) &&
		yieldChanges(s.Tables(), yield, tableChange) &&
		yieldChanges(valuesWithPrefix(s.versions, ""), yield, versionChange) &&
		yieldChanges(valuesWithPrefix(s.partitions, ""), yield, partitionChange) &&
		yieldChanges(valuesWithPrefix(s.histories, ""), yield, historyChange) &&
		yieldChanges(s.Gaps(), yield, gapChange) &&
		yieldChanges(s.Jobs(), yield, jobChange) &&
		yieldChanges(s.Objects(), yield, objectChange) &&
		s.commits.Entities(yield)
}

// WriteTo writes a deterministic snapshot: length-prefixed records, ending with a trailer that
// holds their count and CRC. The snapshot's version is the highest applied command version. New
// record kinds arise only from new commands, so a binary that could apply the log can read the
// snapshot.
func (s *State) WriteTo(w io.Writer) (int64, error) {
	sw := recordio.NewWriter(w)
	s.records(func(r *pb.SnapshotRecord) bool {
		sw.Put(r)
		return sw.Err() == nil
	})
	return sw.Finish()
}

// records passes each snapshot record except the trailer to put.
func (s *State) records(put func(*pb.SnapshotRecord) bool) {
	putEntity := func(c *pb.Change) bool { return put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Entity{Entity: c}}) }
	put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Header{Header: &pb.SnapshotHeader{
		Version: s.CommandVersion(), Release: s.release, Index: s.Index, ClusterId: s.ClusterID, NextTableId: s.nextTableID,
	}}})
	yieldChanges(s.Users(), putEntity, userChange)
	yieldChanges(s.Instances(), putEntity, instanceChange)
	s.storedEntities(putEntity)
	for k, v := range s.Settings() {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Setting{Setting: &pb.PutSetting{Key: k, Value: v}}})
	}
	for seg := range s.Deleted() {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_DeletedSegment{DeletedSegment: seg}})
	}
	for l := range s.Loads() {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Load{Load: l}})
	}
	s.writers.Snapshot(put)
	s.requests.Snapshot(put)
	s.locks.Snapshot(put)
	s.keys.Snapshot(put)
	s.uploads.Snapshot(put)
	s.window.Snapshot(put)
	s.commits.Snapshot(put)
	s.usage.Snapshot(put)
	s.audit.Snapshot(put)
	for b := range s.Backups() {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Backup{Backup: b}})
	}
	for d := range s.DroppedTables() {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_DroppedTable{DroppedTable: d}})
	}
	for seg := range s.DroppedSegments() {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_DroppedSegment{DroppedSegment: seg}})
	}
	s.parts.Snapshot(put)
	s.results.Snapshot(put)
}

// Read reads a snapshot that WriteTo wrote. It returns a *cmdversion.NewerError if the snapshot requires a
// newer release.
func Read(r io.Reader) (*State, error) { return ReadReplacing(r, New()) }

// ReadReplacing is like Read, for a state that will replace old. The two share their equal delete bitmaps.
func ReadReplacing(r io.Reader, old *State) (*State, error) {
	s := New()
	in := recordio.NewReader(r)
	for first := true; ; first = false {
		rec, err := in.Next()
		if err != nil {
			return nil, err
		}
		if first != (rec.GetHeader() != nil) {
			return nil, fmt.Errorf("%w: missing or duplicate header", recordio.ErrSnapshot)
		}
		if end := rec.GetTrailer(); end != nil {
			if !in.Matches(end) {
				return nil, fmt.Errorf("%w: checksum or record count mismatch", recordio.ErrSnapshot)
			}
			s.buildIndexes()
			return s, nil
		}
		if seg := rec.GetEntity().GetSegment(); len(seg.GetDeleteBitmaps()) > 0 {
			rec.GetEntity().Entity = &pb.Change_Segment{Segment: clusterstate.ShareDeleteBitmaps(seg, old.Segment(seg.Name))}
		}
		if err := s.restore(rec); err != nil {
			return nil, err
		}
	}
}

// Verify checks a snapshot without building a state. Like Read, it fails if the snapshot is corrupt
// or requires a newer release.
func Verify(r io.Reader) error {
	in := recordio.NewReader(r)
	head, err := in.Next()
	if err != nil {
		return err
	}
	if head.GetHeader() == nil {
		return fmt.Errorf("%w: no header", recordio.ErrSnapshot)
	}
	if err := New().restore(head); err != nil {
		return err
	}
	return in.VerifyRest()
}

func (s *State) restore(rec *pb.SnapshotRecord) error {
	switch b := rec.Body.(type) {
	case *pb.SnapshotRecord_Header:
		if b.Header.Version > cmdversion.Newest {
			return &cmdversion.NewerError{Index: b.Header.Index, Needs: b.Header.Version, Release: b.Header.Release}
		}
		s.version, s.release = b.Header.Version, b.Header.Release
		s.Index, s.ClusterID, s.nextTableID = b.Header.Index, b.Header.ClusterId, b.Header.NextTableId
	case *pb.SnapshotRecord_Entity:
		return s.restoreEntity(b.Entity)
	case *pb.SnapshotRecord_Setting:
		s.settings.Set(b.Setting.GetKey(), b.Setting.GetValue())
	case *pb.SnapshotRecord_DeletedSegment:
		s.deleted.Set(b.DeletedSegment.GetName(), b.DeletedSegment)
	case *pb.SnapshotRecord_Writer:
		s.writers.Restore(b.Writer)
	case *pb.SnapshotRecord_RequestKey:
		s.requests.Restore(b.RequestKey)
	case *pb.SnapshotRecord_LockLease:
		s.locks.Restore(b.LockLease)
	case *pb.SnapshotRecord_WrittenKeys:
		s.keys.Restore(b.WrittenKeys)
	case *pb.SnapshotRecord_UploadLease, *pb.SnapshotRecord_ExpiredUploads:
		s.uploads.Restore(rec)
	case *pb.SnapshotRecord_ReleasedFile, *pb.SnapshotRecord_RestoreWindow, *pb.SnapshotRecord_TableWindow:
		s.window.Restore(rec)
	case *pb.SnapshotRecord_CommitKeys:
		s.commits.AddKeys(b.CommitKeys)
	case *pb.SnapshotRecord_Usage, *pb.SnapshotRecord_UsageMark:
		return s.usage.Restore(rec)
	case *pb.SnapshotRecord_AuditHead, *pb.SnapshotRecord_AuditBlock, *pb.SnapshotRecord_AuditMark:
		s.audit.Restore(rec)
	case *pb.SnapshotRecord_Backup:
		s.restoreBackup(b.Backup)
	case *pb.SnapshotRecord_DroppedTable:
		s.dropped.Set(key32(b.DroppedTable.GetTable().GetId()), b.DroppedTable)
	case *pb.SnapshotRecord_DroppedSegment:
		s.addDroppedSegment(b.DroppedSegment)
	case *pb.SnapshotRecord_Part:
		s.parts.Restore(b.Part)
	case *pb.SnapshotRecord_Load:
		s.work.SetLoad(b.Load)
	case *pb.SnapshotRecord_CachedResult:
		s.results.Restore(b.CachedResult)
	default:
		return fmt.Errorf("%w: unknown record type", recordio.ErrSnapshot)
	}
	return nil
}

func (s *State) restoreEntity(c *pb.Change) error {
	switch e := c.GetEntity().(type) {
	case *pb.Change_User:
		s.roles.Restore(e.User)
	case *pb.Change_Instance:
		s.instances.Set(e.Instance.GetId(), e.Instance)
	case *pb.Change_Schema:
		s.schemas.Set(e.Schema.GetName(), e.Schema)
	case *pb.Change_Table:
		s.putTable(e.Table)
		s.tableNames.Set(nameKey(e.Table.GetName(), e.Table.GetType()), e.Table.GetId())
	case *pb.Change_TableVersion:
		s.versions.Set(versionKey(e.TableVersion), e.TableVersion)
	case *pb.Change_Partition:
		s.partitions.Set(partitionKey(e.Partition.GetTableId(), e.Partition.GetId()), e.Partition)
	case *pb.Change_Gap:
		s.gaps.Set(gapKey(e.Gap), e.Gap)
	case *pb.Change_History:
		s.histories.Set(key32(e.History.GetTableId()), e.History)
	case *pb.Change_Rejected:
		s.putRejected(e.Rejected)
	case *pb.Change_Segment:
		s.segments.Load(e.Segment)
	case *pb.Change_WriteBlock:
		s.putBlock(e.WriteBlock)
	case *pb.Change_Job:
		s.work.RestoreJob(e.Job)
	case *pb.Change_Object:
		s.objects.Restore(e.Object)
	case *pb.Change_Commit:
		s.commits.Add(e.Commit)
	case *pb.Change_CommitRun:
		s.commits.AddRun(e.CommitRun)
	default:
		return fmt.Errorf("%w: unknown entity type", recordio.ErrSnapshot)
	}
	return nil
}

// Assemble builds a state from a list of entities, in which each table must come before its
// contents. Tests use it to create large clusters.
func Assemble(entities iter.Seq[*pb.Change]) (*State, error) {
	return FromRecords(func(yield func(*pb.SnapshotRecord) bool) {
		for c := range entities {
			if !yield(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Entity{Entity: c}}) {
				return
			}
		}
	})
}

// buildIndexes builds the derived state after a snapshot is read. It makes a single pass over the
// segments, because a large state stores them in serialized form and every pass must decode them.
func (s *State) buildIndexes() {
	s.segments.FinishLoad()
	s.totals.Rebuild(func(yield func(*pb.Segment) bool) {
		for seg := range s.Segments() {
			if seg.FileOf != "" {
				s.addFileRefs(fileID(seg.Uri), 1)
			}
			if !yield(seg) {
				return
			}
		}
	})
}
