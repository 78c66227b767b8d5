package state

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"iter"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/security/access"
)

// Export writes the state as JSON lines of pb.SnapshotRecord, header first, without cached command
// results. If secrets is false, it also omits stream credentials, password verifiers and the audit
// log.
func (s *State) Export(w io.Writer, secrets bool) error {
	out := bufio.NewWriter(w)
	var err error
	s.records(func(r *pb.SnapshotRecord) bool {
		if r.GetCachedResult() != nil || isAudit(r) && !secrets {
			return true
		}
		if !secrets {
			r = withoutSecrets(r)
		}
		var line []byte
		if line, err = protojson.Marshal(r); err == nil {
			_, err = out.Write(append(line, '\n'))
		}
		return err == nil
	})
	return errors.Join(err, out.Flush())
}

func withoutSecrets(r *pb.SnapshotRecord) *pb.SnapshotRecord {
	entity := func(c *pb.Change) *pb.SnapshotRecord {
		return &pb.SnapshotRecord{Body: &pb.SnapshotRecord_Entity{Entity: c}}
	}
	if tab := r.GetEntity().GetTable(); tab != nil {
		return entity(&pb.Change{Entity: &pb.Change_Table{Table: clusterstate.WithoutSecrets(tab)}})
	}
	if d := r.GetDroppedTable(); d != nil {
		d = clone(d)
		d.Table = clusterstate.WithoutSecrets(d.Table)
		return &pb.SnapshotRecord{Body: &pb.SnapshotRecord_DroppedTable{DroppedTable: d}}
	}
	if u := r.GetEntity().GetUser(); u != nil {
		return entity(&pb.Change{Entity: &pb.Change_User{User: access.WithoutPassword(u)}})
	}
	return r
}

// FromRecords builds a state from snapshot records, header first.
func FromRecords(records iter.Seq[*pb.SnapshotRecord]) (*State, error) {
	s := New()
	for rec := range records {
		if err := s.restore(rec); err != nil {
			return nil, err
		}
	}
	s.buildIndexes()
	return s, nil
}

// Import reads what Export wrote.
func Import(r io.Reader) (*State, error) {
	s := New()
	in := bufio.NewReader(r)
	for n := 1; ; n++ {
		line, err := in.ReadBytes('\n')
		if err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
		if line = bytes.TrimSpace(line); len(line) > 0 {
			rec := &pb.SnapshotRecord{}
			if err := protojson.Unmarshal(line, rec); err != nil {
				return nil, fmt.Errorf("line %d is not a valid state record: %w", n, err)
			}
			if (n == 1) != (rec.GetHeader() != nil) {
				return nil, fmt.Errorf("line %d: the header must appear exactly once, on the first line", n)
			}
			if err := s.restore(rec); err != nil {
				return nil, fmt.Errorf("line %d: %w", n, err)
			}
		}
		if err != nil {
			if n == 1 && len(line) == 0 {
				return nil, errors.New("the cluster state export file is empty")
			}
			s.buildIndexes()
			return s, nil
		}
	}
}

// isAudit reports whether r belongs to the audit log.
func isAudit(r *pb.SnapshotRecord) bool {
	return r.GetAuditHead() != nil || r.GetAuditBlock() != nil || r.GetAuditMark() != nil
}
