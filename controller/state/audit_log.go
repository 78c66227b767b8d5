package state

import (
	"cmp"
	"iter"
	"net/http"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/security/audit"
)

// The audit log and the usage totals are built from reports. Each reporting process, called a
// source, numbers its reports so that retries can be deduplicated. Changes to the log and the
// totals are not sent to the nodes that watch the cluster state.

// Changing these constants changes the semantics of record_audit.
const (
	// maxAuditBytes is the largest limit on the entries that await their upload to the deep store. Half of the limit is
	// reserved for the controllers' entries, so that an administrator can still act when the buffer is full.
	maxAuditBytes     = 128 << 20
	auditMarkLifetime = 30 * 24 * time.Hour
)

// auditLog is the hash chain of audit entries. Recent blocks are stored inline, and archived blocks
// refer to the deep store.
type auditLog struct {
	blocks sortedMap[*pb.AuditBlock] // batches of audit entries, by last entry number
	marks  sortedMap[*pb.UsageMark]  // latest report of each source process, for deduplication
	head   *pb.AuditHead             // current end of the hash chain; nil while the log is empty
}

// Head returns the head of the audit log, or nil if the log is empty.
func (l *auditLog) Head() *pb.AuditHead { return l.head }

// Blocks iterates over the audit log blocks, starting with the block that contains entry from.
func (l *auditLog) Blocks(from uint64) iter.Seq[*pb.AuditBlock] {
	return func(yield func(*pb.AuditBlock) bool) {
		for _, b := range entriesFrom(l.blocks, key64(from)) {
			if !yield(b) {
				return
			}
		}
	}
}

// mutableHead replaces l.head with a copy and returns the copy, so that a command can modify it
// without affecting earlier versions of the state.
func (l *auditLog) mutableHead() *pb.AuditHead {
	l.head = proto.CloneOf(cmp.Or(l.head, &pb.AuditHead{Hash: audit.Origin}))
	return l.head
}

// Record appends entries to the hash chain. It ignores a report that was already applied, and emits
// no change to watchers.
func (l *auditLog) Record(e logEntry, c *pb.RecordAudit) error {
	mark, known := l.marks.Get(c.Source)
	if c.Number <= mark.GetNumber() {
		return nil
	}
	head, limit := l.mutableHead(), bufferLimit(e.Limits.GetAuditBytes(), maxAuditBytes)
	if held := head.InlineBytes; held >= limit || held >= limit/2 && !c.Reserved {
		return api.Errorf(http.StatusInsufficientStorage,
			"the audit log backlog is full: %d MB of audit log entries are waiting to be written to the deep store", held>>20)
	}
	entries, err := audit.Unpack(nil, c.Data)
	if err != nil || len(entries) == 0 {
		return apierr.Invalid("could not decode audit log entries")
	}
	end, err := audit.Chain(audit.Link{Seq: head.Last, Hash: head.Hash}, entries, nil)
	if err != nil {
		return apierr.Invalid("%v", err)
	}
	b := &pb.AuditBlock{
		First: head.Last + 1, Last: end.Seq, Prev: head.Hash, Hash: end.Hash, MinMicros: c.MinMicros, MaxMicros: c.MaxMicros,
		ChainedMicros: e.Command.TimeMicros, Data: c.Data, Bytes: uint64(len(c.Data)), TextBytes: uint64(len(entries)),
	}
	l.blocks.Set(key64(b.Last), b)
	head.Last, head.Hash, head.InlineBytes = b.Last, b.Hash, head.InlineBytes+b.Bytes
	if !known {
		l.expireSources(e)
	}
	l.marks.Set(c.Source, &pb.UsageMark{Source: c.Source, Number: c.Number, TimeMicros: e.Command.TimeMicros})
	return nil
}

// expireSources drops the deduplication records of processes that have stopped reporting.
func (l *auditLog) expireSources(e logEntry) {
	for source, mark := range entriesWithPrefix(l.marks, "") { // the map is copy-on-write, so the loop may modify it
		if e.Command.TimeMicros-mark.TimeMicros > auditMarkLifetime.Microseconds() {
			l.marks.Delete(source)
		}
	}
}

// Maintain records the expiry, forwarding and archiving of audit entries. It is idempotent.
func (l *auditLog) Maintain(c *pb.MaintainAudit) error {
	if l.head == nil {
		return apierr.Conflict("cannot record audit log maintenance: the audit log is empty")
	}
	head := l.mutableHead()
	for b := range l.Blocks(0) { // the map is copy-on-write, so the loop may modify it
		if b.Last > min(c.ExpireThrough, head.Archived) {
			break
		}
		l.blocks.Delete(key64(b.Last))
		head.StoredBytes -= b.Bytes
	}
	switch {
	case c.Receiver == "":
	case c.Sent == 0:
		delete(head.Sent, c.Receiver)
	case head.Sent == nil:
		head.Sent = map[string]uint64{c.Receiver: c.Sent}
	default:
		head.Sent[c.Receiver] = max(head.Sent[c.Receiver], c.Sent)
	}
	if c.Archived == nil {
		return nil
	}
	return l.archive(head, c.Archived)
}

// archive replaces inline blocks with a reference to the deep store object that holds their
// entries.
func (l *auditLog) archive(head *pb.AuditHead, run *pb.AuditBlock) error {
	last, _ := l.blocks.Get(key64(run.Last))
	if run.Object != "" && last.GetObject() == run.Object {
		return nil
	}
	if run.Object == "" || run.First != head.Archived+1 || run.Last < run.First || last == nil || last.Hash != run.Hash {
		return apierr.Conflict("cannot archive audit log entries %d to %d: they are not the oldest unarchived entries", run.First, run.Last)
	}
	for b := range l.Blocks(run.First) { // the map is copy-on-write, so the loop may modify it
		if b.Last > run.Last {
			break
		}
		l.blocks.Delete(key64(b.Last))
		head.InlineBytes -= b.Bytes
	}
	l.blocks.Set(key64(run.Last), run)
	head.Archived, head.StoredBytes = run.Last, head.StoredBytes+run.Bytes
	return nil
}

// Snapshot emits the snapshot records of the audit log.
func (l *auditLog) Snapshot(put func(*pb.SnapshotRecord) bool) {
	if l.head != nil {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_AuditHead{AuditHead: l.head}})
	}
	for b := range l.Blocks(0) {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_AuditBlock{AuditBlock: b}})
	}
	for m := range valuesWithPrefix(l.marks, "") {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_AuditMark{AuditMark: m}})
	}
}

// Restore loads a record that Snapshot emitted.
func (l *auditLog) Restore(rec *pb.SnapshotRecord) {
	switch b := rec.Body.(type) {
	case *pb.SnapshotRecord_AuditHead:
		l.head = b.AuditHead
	case *pb.SnapshotRecord_AuditBlock:
		l.blocks.Set(key64(b.AuditBlock.GetLast()), b.AuditBlock)
	case *pb.SnapshotRecord_AuditMark:
		l.marks.Set(b.AuditMark.GetSource(), b.AuditMark)
	}
}
