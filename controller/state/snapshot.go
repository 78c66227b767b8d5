package state

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/crc32c"
)

// maxRecordBytes guards against a corrupt record length.
const maxRecordBytes = 64 << 20

// ErrSnapshot is returned for a corrupt or invalid snapshot.
var ErrSnapshot = errors.New("damaged cluster state snapshot")

// Entities yields everything that watchers see. Deleted segments whose files await deletion come
// first, followed by their dropped tables. Existing entities follow, tables before their contents.
func (s *State) Entities(yield func(*pb.Change) bool) {
	_ = s.headEntities(yield) && s.storedEntities(yield)
}

// headEntities yields pending deletions, settings, users and instances.
func (s *State) headEntities(yield func(*pb.Change) bool) bool {
	return s.deletedEntities(yield) && s.eachSetting(yield) &&
		each(s.Users(), yield, userEntity) &&
		each(s.Instances(), yield, instanceEntity)
}

func (s *State) eachSetting(yield func(*pb.Change) bool) bool {
	for k, v := range s.Settings() {
		if !yield(settingChange(k, v, false)) {
			return false
		}
	}
	return true
}

// storedEntities yields tableEntities, blocks and segments.
func (s *State) storedEntities(yield func(*pb.Change) bool) bool {
	return s.tableEntities(yield) && each(s.blocks.values(""), yield, blockEntity) && each(s.Segments(), yield, segmentEntity)
}

// tableEntities yields schemas, table metadata, jobs, SQL objects and commits.
func (s *State) tableEntities(yield func(*pb.Change) bool) bool {
	return each(s.Schemas(), yield, func(v *pb.Schema) *pb.Change { return &pb.Change{Entity: &pb.Change_Schema{Schema: v}} }) &&
		each(s.Tables(), yield, tableEntity) &&
		each(s.versions.values(""), yield, versionChange) &&
		each(s.partitions.values(""), yield, partitionEntity) &&
		each(s.histories.values(""), yield, historyEntity) &&
		each(s.Gaps(), yield, gapEntity) &&
		each(s.Jobs(), yield, jobChange) &&
		each(s.Objects(), yield, objectEntity) &&
		s.commitEntities(yield)
}

func (s *State) deletedEntities(yield func(*pb.Change) bool) bool {
	gone := map[uint32]bool{}
	for seg := range s.Deleted() {
		if seg.TableId != 0 && s.Table(seg.TableId) == nil { // backup files have no table
			gone[seg.TableId] = true
		}
		if !yield(&pb.Change{Deleted: true, Entity: &pb.Change_Segment{Segment: seg}}) {
			return false
		}
	}
	for id := range gone {
		if !yield(&pb.Change{Deleted: true, Entity: &pb.Change_Table{Table: &pb.Table{Id: id}}}) {
			return false
		}
	}
	return true
}

// each yields f(v) for each v in seq. It returns false if yield does.
func each[V any](seq func(func(V) bool), yield func(*pb.Change) bool, f func(V) *pb.Change) bool {
	for v := range seq {
		if !yield(f(v)) {
			return false
		}
	}
	return true
}

// WriteTo writes a deterministic snapshot: length-prefixed records, ending with a trailer that
// holds their count and CRC. The snapshot's version is the highest applied command version. New
// record kinds arise only from new commands, so a binary that could apply the log can read the
// snapshot.
func (s *State) WriteTo(w io.Writer) (int64, error) {
	sw := &snapshotWriter{w: bufio.NewWriterSize(w, 1<<16)}
	s.records(func(r *pb.SnapshotRecord) bool {
		sw.put(r)
		return sw.err == nil
	})
	sw.trailer()
	return sw.finish()
}

// records passes each snapshot record except the trailer to put.
func (s *State) records(put func(*pb.SnapshotRecord) bool) {
	entity := func(c *pb.Change) bool { return put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Entity{Entity: c}}) }
	put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Header{Header: &pb.SnapshotHeader{
		Version: max(s.version, 1), Release: s.release, Index: s.Index, ClusterId: s.ClusterID, NextTableId: s.nextTableID,
	}}})
	each(s.Users(), entity, userEntity)
	each(s.Instances(), entity, instanceEntity)
	s.storedEntities(entity)
	for k, v := range s.Settings() {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Setting{Setting: &pb.PutSetting{Key: k, Value: v}}})
	}
	for seg := range s.Deleted() {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_DeletedSegment{DeletedSegment: seg}})
	}
	for l := range s.Loads() {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Load{Load: l}})
	}
	for w := range s.writers.values("") {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Writer{Writer: w}})
	}
	for l := range s.lockLeases.values("") {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_LockLease{LockLease: l}})
	}
	for k := range s.keys.values("") {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_WrittenKeys{WrittenKeys: k}})
	}
	for r := range s.packed.values("") {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_CommitRecords{CommitRecords: r}})
	}
	for r := range s.Usage() {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Usage{Usage: r}})
	}
	for m := range s.usageMarks.values("") {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_UsageMark{UsageMark: m}})
	}
	s.auditRecords(put)
	for b := range s.Backups() {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Backup{Backup: b}})
	}
	for p := range s.parts.values("") {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Part{Part: p}})
	}
	for _, key := range s.resultOrder.all("") {
		if a, ok := s.results.get(key); ok {
			put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Answer{Answer: a}})
		}
	}
}

// snapshotWriter writes records and keeps the first error.
type snapshotWriter struct {
	w       *bufio.Writer
	buf     []byte
	written int64
	records uint64
	crc     uint32
	err     error
}

func (w *snapshotWriter) put(r *pb.SnapshotRecord) {
	if w.err != nil {
		return
	}
	body, err := proto.MarshalOptions{Deterministic: true}.Marshal(r)
	if err != nil {
		w.err = err
		return
	}
	w.buf = binary.AppendUvarint(w.buf[:0], uint64(len(body)))
	w.buf = append(w.buf, body...)
	w.crc = crc32c.Update(w.crc, w.buf)
	w.records++
	n, err := w.w.Write(w.buf)
	w.written += int64(n)
	w.err = err
}

func (w *snapshotWriter) trailer() {
	w.put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Trailer{Trailer: &pb.SnapshotTrailer{Records: w.records, Crc: w.crc}}})
}

func (w *snapshotWriter) finish() (int64, error) {
	if w.err == nil {
		w.err = w.w.Flush()
	}
	return w.written, w.err
}

// Read reads a snapshot that WriteTo wrote. It returns a *NewerError if the snapshot requires a
// newer release.
func Read(r io.Reader) (*State, error) {
	s := New()
	in := newSnapshotReader(r)
	for first := true; ; first = false {
		before := in.crc
		rec, err := in.next()
		if err != nil {
			return nil, err
		}
		if first != (rec.GetHeader() != nil) {
			return nil, fmt.Errorf("%w: missing or duplicate header", ErrSnapshot)
		}
		if end := rec.GetTrailer(); end != nil {
			if end.Crc != before || end.Records != in.records-1 {
				return nil, fmt.Errorf("%w: checksum or record count mismatch", ErrSnapshot)
			}
			s.buildIndexes()
			return s, nil
		}
		if err := s.restore(rec); err != nil {
			return nil, err
		}
	}
}

type snapshotReader struct {
	r       *bufio.Reader
	buf     bytes.Buffer
	records uint64
	crc     uint32
}

func newSnapshotReader(r io.Reader) *snapshotReader {
	return &snapshotReader{r: bufio.NewReaderSize(r, 1<<16)}
}

func (r *snapshotReader) next() (*pb.SnapshotRecord, error) {
	if err := r.frame(); err != nil {
		return nil, err
	}
	return r.record()
}

// frame reads the next record into buf. At EOF, buf still holds the last record.
func (r *snapshotReader) frame() error {
	size, err := binary.ReadUvarint(r.r)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrSnapshot, err)
	}
	if size > maxRecordBytes {
		return fmt.Errorf("%w: invalid record size of %d bytes", ErrSnapshot, size)
	}
	// Grow the buffer incrementally, so that a corrupt length cannot cause a huge allocation.
	r.buf.Reset()
	if _, err := io.CopyN(&r.buf, r.r, int64(size)); err != nil {
		return fmt.Errorf("%w: %w", ErrSnapshot, err)
	}
	r.crc = crc32c.Update(r.crc, binary.AppendUvarint(nil, size))
	r.crc = crc32c.Update(r.crc, r.buf.Bytes())
	r.records++
	return nil
}

func (r *snapshotReader) record() (*pb.SnapshotRecord, error) {
	rec := &pb.SnapshotRecord{}
	if err := proto.Unmarshal(r.buf.Bytes(), rec); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSnapshot, err)
	}
	return rec, nil
}

// Verify checks a snapshot without building a state. Like Read, it fails if the snapshot is corrupt
// or requires a newer release.
func Verify(r io.Reader) error {
	in := newSnapshotReader(r)
	head, err := in.next()
	if err != nil {
		return err
	}
	if head.GetHeader() == nil {
		return fmt.Errorf("%w: no header", ErrSnapshot)
	}
	if err := New().restore(head); err != nil {
		return err
	}
	before := in.crc
	for {
		crc := in.crc
		if err := in.frame(); errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
			break
		} else if err != nil {
			return err
		}
		before = crc
	}
	last, err := in.record()
	if end := last.GetTrailer(); err != nil || end == nil || end.Crc != before || end.Records != in.records-1 {
		return fmt.Errorf("%w: checksum or record count mismatch", ErrSnapshot)
	}
	return nil
}

func (s *State) restore(rec *pb.SnapshotRecord) error {
	switch b := rec.Body.(type) {
	case *pb.SnapshotRecord_Header:
		if b.Header.Version > CommandVersion {
			return &NewerError{Index: b.Header.Index, Needs: b.Header.Version, Release: b.Header.Release}
		}
		s.version, s.release = b.Header.Version, b.Header.Release
		s.Index, s.ClusterID, s.nextTableID = b.Header.Index, b.Header.ClusterId, b.Header.NextTableId
	case *pb.SnapshotRecord_Entity:
		return s.restoreEntity(b.Entity)
	case *pb.SnapshotRecord_Setting:
		s.settings.set(b.Setting.GetKey(), b.Setting.GetValue())
	case *pb.SnapshotRecord_DeletedSegment:
		s.deleted.set(b.DeletedSegment.GetName(), b.DeletedSegment)
	case *pb.SnapshotRecord_Writer:
		s.writers.set(b.Writer.GetId(), b.Writer)
	case *pb.SnapshotRecord_LockLease:
		s.lockLeases.set(b.LockLease.GetId(), b.LockLease)
	case *pb.SnapshotRecord_WrittenKeys:
		s.keys.set(blockKey(b.WrittenKeys.GetTableId(), b.WrittenKeys.GetFirstSeq()), b.WrittenKeys)
	case *pb.SnapshotRecord_CommitRecords:
		s.packed.set(indexKey(b.CommitRecords.GetFirst()), b.CommitRecords)
	case *pb.SnapshotRecord_Usage:
		return s.restoreUsage(b.Usage)
	case *pb.SnapshotRecord_UsageMark:
		s.usageMarks.set(b.UsageMark.GetSource(), b.UsageMark)
	case *pb.SnapshotRecord_AuditHead:
		s.auditHead = b.AuditHead
	case *pb.SnapshotRecord_AuditBlock:
		s.audit.set(indexKey(b.AuditBlock.GetLast()), b.AuditBlock)
	case *pb.SnapshotRecord_AuditMark:
		s.auditMarks.set(b.AuditMark.GetSource(), b.AuditMark)
	case *pb.SnapshotRecord_Backup:
		s.restoreBackup(b.Backup)
	case *pb.SnapshotRecord_Part:
		s.parts.set(partKey(b.Part.GetKey(), b.Part.GetNumber()), b.Part)
	case *pb.SnapshotRecord_Load:
		s.setLoad(b.Load)
	case *pb.SnapshotRecord_Answer:
		s.results.set(b.Answer.GetKey(), b.Answer)
		s.resultOrder.set(indexKey(b.Answer.GetIndex()), b.Answer.GetKey())
	default:
		return fmt.Errorf("%w: a record of unknown kind", ErrSnapshot)
	}
	return nil
}

func (s *State) restoreEntity(c *pb.Change) error {
	switch e := c.GetEntity().(type) {
	case *pb.Change_User:
		s.users.set(e.User.GetName(), e.User)
	case *pb.Change_Instance:
		s.instances.set(e.Instance.GetId(), e.Instance)
	case *pb.Change_Schema:
		s.schemas.set(e.Schema.GetName(), e.Schema)
	case *pb.Change_Table:
		s.tables.set(tableKey(e.Table.GetId()), e.Table)
		s.tableNames.set(nameKey(e.Table.GetName(), e.Table.GetType()), e.Table.GetId())
	case *pb.Change_TableVersion:
		s.versions.set(versionKey(e.TableVersion), e.TableVersion)
	case *pb.Change_Partition:
		s.partitions.set(partitionKey(e.Partition.GetTableId(), e.Partition.GetId()), e.Partition)
	case *pb.Change_Gap:
		s.gaps.set(gapKey(e.Gap), e.Gap)
	case *pb.Change_History:
		s.histories.set(tableKey(e.History.GetTableId()), e.History)
	case *pb.Change_Segment:
		if s.load == nil {
			s.load = &segmentLoad{}
		}
		s.segments.load(s.load, e.Segment)
	case *pb.Change_WriteBlock:
		s.blocks.set(blockKey(e.WriteBlock.GetTableId(), e.WriteBlock.GetFirstSeq()), e.WriteBlock)
	case *pb.Change_Job:
		s.jobs.set(indexKey(e.Job.GetNumber()), e.Job)
	case *pb.Change_Object:
		s.objects.set(tableKey(e.Object.GetId()), e.Object)
	case *pb.Change_Commit:
		s.addCommit(e.Commit)
	case *pb.Change_CommitRun:
		s.addRun(e.CommitRun)
	default:
		return fmt.Errorf("%w: an entity of unknown kind", ErrSnapshot)
	}
	return nil
}

// Assemble builds a state from entities, tables before their contents. Tests use it to create large
// clusters.
func Assemble(entities iter.Seq[*pb.Change]) (*State, error) {
	return FromRecords(func(yield func(*pb.SnapshotRecord) bool) {
		for c := range entities {
			if !yield(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Entity{Entity: c}}) {
				return
			}
		}
	})
}
