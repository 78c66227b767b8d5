package state

import (
	"errors"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/api/pb"
)

// ErrDiverged is returned for a command that has another outcome once it is redacted.
var ErrDiverged = errors.New("a redacted command has a different outcome")

// Redactor removes the values of erased tables from an archived state and the commands that follow it:
// inline rows, column statistics and key hashes. It keeps everything that decides the outcome of a
// command, so a replay yields the same states for all other tables. It replays both versions to be sure.
type Redactor struct {
	erased             func(tableID uint32) bool
	open               func(string) string
	original, redacted *State
}

// NewRedactor returns a Redactor for the commands after s, and the redacted version of s. open
// decrypts the secrets in s and in the commands.
func NewRedactor(s *State, erased func(tableID uint32) bool, open func(string) string) (*Redactor, *State, error) {
	r := &Redactor{erased: erased, open: open, original: s.WithSecrets(open)}
	var records []*pb.SnapshotRecord
	s.records(func(rec *pb.SnapshotRecord) bool {
		if rec.GetPart() == nil { // see Command
			rec = clone(rec)
			r.redact(rec.ProtoReflect(), false)
			records = append(records, rec)
		}
		return true
	})
	redacted, err := FromRecords(slices.Values(records))
	if err != nil {
		return nil, nil, err
	}
	redacted.window.redacted = true
	r.redacted = redacted.WithSecrets(open)
	return r, redacted, nil
}

// Redacted reports whether s comes from a Redactor. Only WithErasures makes such a state usable.
func (s *State) Redacted() bool { return s.window.redacted }

// Command returns the redacted version of the next command.
func (r *Redactor) Command(index uint64, cmd *pb.Command) (*pb.Command, error) {
	parts := r.original.parts
	res := r.apply(&r.original, index, cmd)
	out, accepted := clone(cmd), res.Code == 0 && cmd.GetPutPart() == nil
	// Parts are opaque, so the last command of a multipart command takes the content of all.
	if join := cmd.GetJoinParts(); join != nil && accepted {
		whole, _ := parts.Join(logEntry{Command: cmd}, join) // fails only for a retry, which has no effect
		out.Body, accepted = whole.GetBody(), whole != nil
	}
	if !accepted {
		out.Body = nil // the state machine rejects such a command
	}
	// Some commands identify their table only by a segment or a load.
	erased, others := false, false
	for _, c := range res.Changes {
		if seg := c.GetSegment(); seg != nil {
			erased, others = erased || r.erased(seg.TableId), true
		}
	}
	r.redact(out.ProtoReflect(), erased || !others)
	if code := r.apply(&r.redacted, index, out).Code; accepted && code != 0 {
		return nil, ErrDiverged
	}
	return out, nil
}

func (r *Redactor) apply(s **State, index uint64, cmd *pb.Command) (res *Result) {
	cmd = clone(cmd)
	MapSecrets(cmd, r.open)
	*s, res = (*s).ApplyEntry(index, cmd)
	return res
}

// redact modifies m in place. erased tells whether m belongs to an erased table, unless m has a table ID.
func (r *Redactor) redact(m protoreflect.Message, erased bool) {
	if v, ok := m.Interface().(interface{ GetTableId() uint32 }); ok && v.GetTableId() != 0 {
		erased = r.erased(v.GetTableId())
	}
	if info, ok := m.Interface().(*pb.CommitInfo); ok {
		// The commit was accepted, and could not be checked without the key hashes.
		info.Reads = slices.DeleteFunc(info.Reads, r.erased)
	}
	// A rejected record may name the erased subject in any table, even one without the searched columns.
	if _, rejected := m.Interface().(*pb.RejectedRecords); erased || rejected {
		clearValues(m.Interface())
	}
	m.Range(func(d protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case d.Message() == nil || d.IsMap():
		case d.IsList():
			for i := range v.List().Len() {
				r.redact(v.List().Get(i).Message(), erased)
			}
		default:
			r.redact(v.Message(), erased)
		}
		return true
	})
}

// clearValues clears the fields of a message that hold values of rows, or errors that may quote them.
func clearValues(m proto.Message) {
	switch v := m.(type) {
	case *pb.WriteBlock:
		clear(v.Data) // the state accounts for the length
		v.KeyHashes = nil
	case *pb.RejectedRecords:
		v.Records = nil
	case *pb.TableWrites:
		v.Keys = nil
	case *pb.WrittenKeys:
		v.Hashes, v.Referenced = nil, nil
	case *pb.CommitKeys:
		v.Hashes = nil
	case *pb.Segment:
		v.ColumnStats = nil
	case *pb.PublishSegmentRequest:
		v.ColumnStats = nil
	case *pb.PartitionStop:
		v.Reason = redactedText(v.Reason)
	case *pb.StopPartitionRequest:
		v.Reason = redactedText(v.Reason)
	case *pb.Load:
		v.Reason = redactedText(v.Reason)
	case *pb.AbortLoad:
		v.Reason = redactedText(v.Reason)
	case *pb.Job:
		v.Error = redactedText(v.Error)
	case *pb.AdvanceJob:
		v.Error = redactedText(v.Error)
	}
}

func redactedText(text string) string {
	if text == "" {
		return ""
	}
	return "(removed by a wipe)"
}
