package catalog

import (
	"context"
	"encoding/json"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/security/audit"
)

// auditBatch is the batch size of system.audit in rows.
const auditBatch = 2048

// auditRows implements plan.Virtual.Where for system.audit, and returns nil for other relations. It
// streams the audit log entries, newest first. Predicates on the columns "seq" and "at" limit which
// blocks of the log are fetched.
func (c *Catalog) auditRows(d *relationDef) func(*fn.Context, []int, plan.Expr) (func() (*column.Batch, error), error) {
	if d.Schema != "system" || d.Name != "audit" {
		return nil
	}
	return func(ctx *fn.Context, need []int, filter plan.Expr) (func() (*column.Batch, error), error) {
		if ctx.Session == nil {
			return nil, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied for the audit log")
		}
		if err := ctx.Session.AuthorizeAuditRead(); err != nil {
			return nil, err
		}
		ar := &auditReader{ctx: ctx, src: c.src, def: d.Only(need), bounds: auditBounds(d, filter)}
		return ar.next, nil
	}
}

// auditBounds converts a filter to a request for the range of audit entries that can match it.
func auditBounds(d *relationDef, filter plan.Expr) *pb.AuditRequest {
	r := &pb.AuditRequest{ProtocolVersion: api.ProtocolVersion, Backwards: true}
	from, to := filterBounds(filter, d.Index["seq"], schema.Int32, schema.Int64)
	r.From, r.To = uint64(max(from, 1)), uint64(max(to, 0))
	r.MinMicros, r.MaxMicros = filterBounds(filter, d.Index["at"], schema.TimestampTZ)
	return r
}

// auditReader reads the audit log backward.
type auditReader struct {
	ctx    context.Context
	src    Source
	def    *relationDef
	bounds *pb.AuditRequest // range of the audit log that remains to be fetched
	blocks []*pb.AuditBlock // blocks of audit entries that were fetched but not yet decoded
	lines  [][]byte         // decoded but not yet returned, newest last
}

func (ar *auditReader) next() (*column.Batch, error) {
	r := newRowset(ar.def, "seq", "at", "kind", "action", "outcome", "user_name", "role", "client", "application", "instance_id", "session", "id",
		"statement", "parameters", "tables", "rows", "snapshot", "commit", "result_hash", "code", "detail", "duration_ms", "count", "hash", "line")
	for r.Len() < auditBatch {
		if len(ar.lines) == 0 {
			if more, err := ar.nextBlock(); err != nil {
				return nil, err
			} else if !more {
				break
			}
			continue
		}
		text, l := ar.lines[len(ar.lines)-1], audit.Line{}
		ar.lines = ar.lines[:len(ar.lines)-1]
		if err := json.Unmarshal(text, &l); err != nil {
			return nil, sqlerr.New(sqlerr.DataCorrupted, "could not read audit log entry: %w", err)
		}
		addEntry(r, &l, text)
	}
	if r.Len() == 0 {
		return nil, nil
	}
	return r.Done(nil), nil
}

// nextBlock decodes the next block. It returns false at the end.
func (ar *auditReader) nextBlock() (more bool, err error) {
	if len(ar.blocks) == 0 && ar.bounds.To >= ar.bounds.From {
		if ar.blocks, err = ar.src.Audit(ar.ctx, ar.bounds); err != nil {
			return false, err
		}
	}
	if len(ar.blocks) == 0 {
		ar.bounds.To = 0
		return false, nil
	}
	b := ar.blocks[0]
	lines, err := audit.Lines(b)
	if err != nil {
		return false, sqlerr.New(sqlerr.DataCorrupted, "%w", err)
	}
	ar.lines = lines[max(ar.bounds.From, b.First)-b.First : min(ar.bounds.To, b.Last)+1-b.First]
	ar.blocks, ar.bounds.To = ar.blocks[1:], b.First-1
	return true, nil
}

func addEntry(r *rowset, l *audit.Line, text []byte) {
	var rows, params any
	if l.Rows != nil {
		rows = *l.Rows
	}
	if l.Context != nil && len(l.Context.Parameters) > 0 {
		values := make([]*string, len(l.Context.Parameters))
		for i, p := range l.Context.Parameters {
			values[i] = p.Value
		}
		params, _ = json.Marshal(values) // marshaling strings cannot fail
	}
	r.Add(l.Seq, l.At, string(l.Kind), l.Action, string(l.Outcome), optional(l.User), optional(l.Role), optional(l.Client), optional(l.Application),
		l.Instance, nullIfZero(l.Session), optional(l.ID), optional(l.Statement), params, append([]string{}, l.Tables...), rows, optional(l.Snapshot),
		nullIfZero(l.Commit), optional(l.ResultHash), optional(l.Code), optional(l.Detail), nullIfZero(float64(l.Micros)/1000), max(l.Count, 1), l.Hash, text)
}
