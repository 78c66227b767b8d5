package consume

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/streams"
)

// IngestionFields returns this server's rows of clusterstate.SystemIngestionFields.
func (s *Service) IngestionFields() *column.Batch {
	b := instance.NewRows(schema.Text, schema.Text, schema.Text, schema.Int64, schema.Int64)
	for _, rt := range s.runtimes() {
		rt.Fields.AppendRows(b, rt.Def())
	}
	return b
}

// ConsumerRows returns this server's rows of clusterstate.SystemConsumers.
func (s *Service) ConsumerRows() *column.Batch {
	b := instance.NewRows(schema.Text, schema.Int64, schema.Text, schema.Text, schema.Text, schema.Text,
		schema.Int64, schema.Int64, schema.Int64, schema.Text, schema.Int64, schema.Int64)
	for _, rt := range s.runtimes() {
		if why, since := rt.external().LastError(); why != "" && rt.awaitsPartitions() {
			instance.AppendRow(b, rt.Def().Name, int64(-1), "", streams.ConsumerNoStream, "", "", int64(-1), int64(-1), int64(0), why, since, int64(0))
		}
	}
	tables := s.env.View.State().Tables
	for _, c := range s.All() {
		// Look up the table's current name, because c.table dates from the consumer's start.
		// Besides explicit renames, every table that is created and written in one transaction gets
		// renamed.
		r, name := c.Describe(), c.table.Name
		if t := tables[c.table.ID]; t != nil && t.Def != nil {
			name = t.Def.Name
		}
		instance.AppendRow(b, name, int64(r.Partition), r.Segment, r.State, r.OffsetText, r.HighWatermarkText,
			r.LagRecords, r.LagMillis, int64(r.Rows), r.Error, r.SinceMicros, r.LastResponseMicros)
	}
	for _, rt := range s.runtimes() {
		segment := "" // with several buckets, a stream partition's rows go to all their segments
		if rt.Def().Buckets() == 1 {
			segment = tables[rt.Def().ID].Bucket(0).Segment().GetName()
		}
		for _, r := range rt.feed.Reports() {
			instance.AppendRow(b, rt.Def().Name, int64(r.Partition), segment, r.State, r.OffsetText, r.HighWatermarkText,
				r.LagRecords, r.LagMillis, int64(r.Rows), r.Error, r.SinceMicros, r.LastResponseMicros)
		}
	}
	return b
}

// awaitsPartitions reports whether this server should read the table's stream, but knows none of its partitions.
func (rt *tableRuntime) awaitsPartitions() bool {
	if rt.Def().Source() == schema.SourceStreamAndSQL {
		return rt.feed.AwaitsPartitions()
	}
	t := rt.env.View.State().Tables[rt.Def().ID]
	return t != nil && len(t.Partitions) == 0
}
