package state

import (
	"cmp"
	"iter"
	"net/http"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/security/audit"
)

// Limits on audit log bytes awaiting upload to the deep store. Controller entries have the higher
// limit, so that an administrator can still act when the buffer is full. Changing these constants
// changes the semantics of record_audit.
const (
	maxAuditHeld      = 64 << 20
	maxAuditReserved  = 2 * maxAuditHeld
	auditMarkLifetime = 30 * 24 * time.Hour
)

// AuditHead returns the head of the audit log, or nil if the log is empty.
func (s *State) AuditHead() *pb.AuditHead { return s.auditHead }

// AuditBlocks iterates over the audit log blocks, starting with the block that contains entry from.
func (s *State) AuditBlocks(from uint64) iter.Seq[*pb.AuditBlock] {
	return func(yield func(*pb.AuditBlock) bool) {
		for _, b := range s.audit.from(indexKey(from)) {
			if !yield(b) {
				return
			}
		}
	}
}

// changeAuditHead returns a head that the command may change.
func (t *tx) changeAuditHead() *pb.AuditHead {
	t.auditHead = clone(cmp.Or(t.auditHead, &pb.AuditHead{Hash: audit.Origin}))
	return t.auditHead
}

// recordAudit appends entries to the hash chain. It is idempotent and not visible to watchers.
func (t *tx) recordAudit(c *pb.RecordAudit) error {
	mark, known := t.auditMarks.get(c.Source)
	if c.Number <= mark.GetNumber() {
		return nil
	}
	head := t.changeAuditHead()
	if held := head.HeldBytes; held >= maxAuditReserved || held >= maxAuditHeld && !c.Reserved {
		return api.Errorf(http.StatusInsufficientStorage, "%d MB of audit log entries are waiting to be written to the deep store", held>>20)
	}
	entries, err := audit.Unpack(nil, c.Data)
	if err != nil || len(entries) == 0 {
		return invalid("could not decode audit log entries")
	}
	end, err := audit.Chain(audit.Link{Seq: head.Last, Hash: head.Hash}, entries, nil)
	if err != nil {
		return invalid("%v", err)
	}
	b := &pb.AuditBlock{
		First: head.Last + 1, Last: end.Seq, Prev: head.Hash, Hash: end.Hash, MinMicros: c.MinMicros, MaxMicros: c.MaxMicros,
		ChainedMicros: t.cmd.TimeMicros, Data: c.Data, Bytes: uint64(len(c.Data)), TextBytes: uint64(len(entries)),
	}
	t.audit.set(indexKey(b.Last), b)
	head.Last, head.Hash, head.HeldBytes = b.Last, b.Hash, head.HeldBytes+b.Bytes
	if !known {
		t.expireAuditSources()
	}
	t.auditMarks.set(c.Source, &pb.UsageMark{Source: c.Source, Number: c.Number, TimeMicros: t.cmd.TimeMicros})
	return nil
}

// expireAuditSources drops the deduplication marks of inactive processes.
func (t *tx) expireAuditSources() {
	for source, mark := range t.auditMarks.all("") { // safe to modify: the map is persistent
		if t.cmd.TimeMicros-mark.TimeMicros > auditMarkLifetime.Microseconds() {
			t.auditMarks.delete(source)
		}
	}
}

// tendAudit records the expiry, forwarding and archiving of audit entries. It is idempotent.
func (t *tx) tendAudit(c *pb.TendAudit) error {
	if t.auditHead == nil {
		return conflict("the audit log is empty")
	}
	head := t.changeAuditHead()
	for b := range t.AuditBlocks(0) { // safe to modify: the map is persistent
		if b.Last > min(c.Forget, head.Archived) {
			break
		}
		t.audit.delete(indexKey(b.Last))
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
	return t.archiveAudit(head, c.Archived)
}

// archiveAudit replaces inline blocks with a reference to the deep store object that holds their
// entries.
func (t *tx) archiveAudit(head *pb.AuditHead, run *pb.AuditBlock) error {
	last, _ := t.audit.get(indexKey(run.Last))
	if run.Object != "" && last.GetObject() == run.Object {
		return nil
	}
	if run.Object == "" || run.First != head.Archived+1 || run.Last < run.First || last == nil || last.Hash != run.Hash {
		return conflict("cannot archive audit log entries %d to %d: they are not the oldest unarchived entries", run.First, run.Last)
	}
	for b := range t.AuditBlocks(run.First) { // safe to modify: the map is persistent
		if b.Last > run.Last {
			break
		}
		t.audit.delete(indexKey(b.Last))
		head.HeldBytes -= b.Bytes
	}
	t.audit.set(indexKey(run.Last), run)
	head.Archived, head.StoredBytes = run.Last, head.StoredBytes+run.Bytes
	return nil
}

// auditRecords emits the snapshot records of the audit log.
func (s *State) auditRecords(put func(*pb.SnapshotRecord) bool) {
	if s.auditHead != nil {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_AuditHead{AuditHead: s.auditHead}})
	}
	for b := range s.AuditBlocks(0) {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_AuditBlock{AuditBlock: b}})
	}
	for m := range s.auditMarks.values("") {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_AuditMark{AuditMark: m}})
	}
}

// isAudit reports whether r belongs to the audit log.
func isAudit(r *pb.SnapshotRecord) bool {
	return r.GetAuditHead() != nil || r.GetAuditBlock() != nil || r.GetAuditMark() != nil
}
