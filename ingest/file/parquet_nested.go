package file

import (
	"context"
	"strings"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// nestedKey is the key of the JSON object {"v": ...} in which readNested wraps a value for the JSON
// decoder.
const nestedKey = "v"

// readNested calls f with rows [from, to) of a field whose values do not map to a single column
// chunk. Each value is assembled as JSON and decoded as a record, as in an S3 source.
func (p *ParquetFile) readNested(
	ctx context.Context, memory *reservation, group, field int, from, to int64, f func(*column.Encoded) error, reject rejectFunc,
) error {
	c := &p.cols[field]
	// The caller handles defaults and rejected values, so here the field accepts NULL.
	optional := p.schema.Fields[field]
	optional.NotNull, optional.FromArrival = false, false
	optional.Path, _ = decode.JoinPath("$."+nestedKey, c.mapKeys...) // cannot fail: the keys were parsed from a path
	opt := p.opt.Decode
	opt.TimeColumn, opt.FillDefault, opt.Lenient, opt.MaxRecordBytes = "", nil, false, 0
	opt.DefaultsOmitted, opt.RequireMatch = nil, false
	decoder, err := decode.NewJSON(&schema.Schema{Fields: []schema.Field{optional}}, opt)
	if err != nil {
		return err
	}
	a, err := p.file.NewAssembler(ctx, group, c.node, p.in.pageBudget(memory), p.in.recordLimit())
	if err != nil {
		return err
	}
	info := &ingest.FileInfo{Row: &ingest.ValueType{Fields: []ingest.FieldType{{Name: nestedKey, Type: c.node.ValueType()}}}}
	records, out := []ingest.Record{{File: info}}, column.New(optional.Type, 0)
	var decoded ingest.Decoded
	for row := range to {
		r := &records[0]
		if r.Value, r.RejectReason, err = a.AppendRow(ctx, append(r.Value[:0], `{"`+nestedKey+`":`...)); err != nil {
			return err
		}
		if row < from {
			continue
		}
		r.Value = append(r.Value, '}')
		reason := ""
		if decoder.Decode(records, &decoded); len(decoded.Rejected) > 0 {
			reason = strings.TrimPrefix(decoded.Rejected[0].Reason, optional.Name+": ")
			out.AppendNull()
		} else if out.AppendFrom(decoded.Rows.Cols[0], 0); decoded.Rows.Cols[0].IsNull(0) {
			reason = c.required
		}
		if reason != "" {
			if err := reject(row, reason); err != nil {
				return err
			}
		}
		if row+1 == to || decode.VectorBytes(out) >= targetBatchBytes {
			if err := f(&column.Encoded{N: out.N, Values: out.Slice(0, out.N)}); err != nil {
				return err
			}
			out = column.New(out.Type, 0)
		}
	}
	if to == p.file.Groups[group] {
		return a.CheckEnd()
	}
	return nil
}
