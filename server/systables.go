package server

import (
	"context"
	"fmt"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// SystemTable returns this server's rows of a system table; the columns are
// those that api documents for it.
func (s *Server) SystemTable(_ context.Context, name string) (*column.Batch, error) {
	switch name {
	case api.SystemIngestionErrors:
		return s.consumers.ingestionErrors(), nil
	case api.SystemIngestionFields:
		return s.consumers.ingestionFields(), nil
	case api.SystemConsumers:
		return s.consumers.consumerRows(), nil
	case api.SystemStreamReads:
		return s.streamReads(), nil
	case api.SystemRemoteReads:
		return s.sealed.remoteRows(), nil
	}
	return nil, fmt.Errorf("system table %q does not exist on servers", name)
}

// newRows returns an empty batch with columns of the given types.
func newRows(types ...schema.Type) *column.Batch {
	b := &column.Batch{}
	for _, t := range types {
		b.Cols = append(b.Cols, column.New(t, 16))
	}
	return b
}

func appendRow(b *column.Batch, values ...any) {
	for i, v := range values {
		switch x := v.(type) {
		case string:
			b.Cols[i].AppendString(x)
		case int64:
			b.Cols[i].Append(column.IntValue(schema.Int64, x))
		case float64:
			b.Cols[i].Append(column.FloatValue(schema.Float64, x))
		}
	}
	b.N++
}

// ingestionErrors lists the rejected records of this server's segments. It skips staged and retired
// segments, which cover the same records as a visible one.
func (s *tableSet) ingestionErrors() *column.Batch {
	b := newRows(schema.Text, schema.Int64, schema.Text, schema.Int64, schema.Text, schema.Text, schema.Text)
	st := s.env.view.State()
	for _, h := range s.segments.all() {
		info := h.info()
		if info.Meta == nil || !api.Visible(st.Segment(h.tableID, h.name)) {
			continue
		}
		for _, e := range info.Meta.Errors {
			appendRow(b, info.Table, int64(e.Partition), e.Offset, e.Time, e.Reason, e.Sample, info.Name)
		}
	}
	for _, rt := range s.runtimes() {
		for _, e := range rt.feed.pendingErrors() {
			appendRow(b, rt.Def().Name, int64(e.Partition), e.Offset, e.Time, e.Reason, e.Sample, "")
		}
	}
	return b
}

func (s *tableSet) consumerRows() *column.Batch {
	b := newRows(schema.Text, schema.Int64, schema.Text, schema.Text, schema.Text, schema.Text, schema.Int64, schema.Int64, schema.Int64, schema.Text, schema.Int64, schema.Int64)
	for _, rt := range s.runtimes() {
		if why, since := rt.startError(s.env.view.State()); why != "" {
			appendRow(b, rt.Def().Name, int64(-1), "", consumerNoStream, "", "", int64(-1), int64(-1), int64(0), why, since, int64(0))
		}
	}
	tables := s.env.view.State().Tables
	for _, c := range s.allConsumers() {
		// A consumer keeps the definition that it started with. The table may have been renamed since,
		// as is every table that a transaction creates and writes to.
		r, name := c.describe(), c.table.Name
		if t := tables[c.table.ID]; t != nil && t.Def != nil {
			name = t.Def.Name
		}
		appendRow(b, name, int64(r.Partition), r.Segment, r.State, r.OffsetText, r.HighWatermarkText,
			r.LagRecords, r.LagMillis, int64(r.Rows), r.Error, r.SinceMicros, r.HeardMicros)
	}
	for _, rt := range s.runtimes() {
		if why, since := rt.feed.startError(); why != "" {
			appendRow(b, rt.Def().Name, int64(-1), "", consumerNoStream, "", "", int64(-1), int64(-1), int64(0), why, since, int64(0))
		}
		seg := s.env.view.State().Tables[rt.Def().ID].WriteSegment()
		for _, r := range rt.feed.feedReports() {
			appendRow(b, rt.Def().Name, int64(r.Partition), seg.GetName(), r.State, r.OffsetText, r.HighWatermarkText,
				r.LagRecords, r.LagMillis, int64(r.Rows), r.Error, r.SinceMicros, r.HeardMicros)
		}
	}
	return b
}
