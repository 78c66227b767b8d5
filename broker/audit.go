package broker

import (
	"context"
	"encoding/json"
	"math"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/security/audit"
)

func (b *Broker) newRecorder() *audit.Recorder {
	return audit.NewRecorder(audit.Config{
		Instance: b.cfg.Instance.Id, Policy: func() *audit.Policy { return b.view.State().Audit }, Propose: b.cfg.Controller.Propose, Logger: b.cfg.Logger,
	})
}

// Audit implements catalog.Source.
func (s *source) Audit(ctx context.Context, r *pb.AuditRequest) ([]*pb.AuditBlock, error) {
	page, err := callController(ctx, s.b.cfg.Controller.ReadAudit, r)
	if err != nil {
		return nil, sqlerr.New(sqlerr.ObjectNotInState, "could not fetch the audit log from the controllers: %w", err)
	}
	return page.Blocks, nil
}

// auditEntry fetches the audit log entry with sequence number seq.
func (s *source) auditEntry(ctx context.Context, seq uint64) (*audit.Line, error) {
	blocks, err := s.Audit(ctx, &pb.AuditRequest{ProtocolVersion: api.ProtocolVersion, From: seq, To: seq, MinMicros: math.MinInt64, MaxMicros: math.MaxInt64})
	if err != nil {
		return nil, err
	}
	if len(blocks) == 0 {
		return nil, sqlerr.New(sqlerr.UndefinedObject, "audit log entry %d does not exist", seq)
	}
	line := &audit.Line{}
	lines, err := audit.Lines(blocks[0])
	if err == nil {
		err = json.Unmarshal(lines[seq-blocks[0].First], line)
	}
	if err != nil {
		return nil, sqlerr.New(sqlerr.DataCorrupted, "%w", err)
	}
	return line, nil
}
