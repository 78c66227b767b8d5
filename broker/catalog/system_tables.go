package catalog

import (
	"cmp"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
)

func systemTables(c *Catalog, ctx *fn.Context, d *relationDef, names nameFilter) (*column.Batch, error) {
	r := newRowset(d, "table_name", "table_type", "table_id", "version", "columns", "segments", "consuming_segments",
		"rows", "bytes", "time_column", "retention", "replication", "broker_tenant", "server_tenant", "stream_kind",
		"stream_topic", "on_gap", "paused", "storage_quota", "query_quota", "time_boundary")
	tables := c.snapshot().tables
	tables = slices.DeleteFunc(slices.Clone(tables), func(t *schema.Table) bool { return !names.hasTable(t) })
	stats, control := c.stats(ctx, tables, nil), c.src.Control()
	for _, t := range tables {
		st, cfg := stats[t.ID], t.Config
		if cfg == nil {
			cfg = &schema.TableConfig{}
		}
		var kind, topic, gap any
		if cfg.Stream != nil {
			kind, topic, gap = cfg.Stream.Kind, cfg.Stream.Topic, string(cmp.Or(cfg.OnGap, schema.GapStop))
			for _, other := range cfg.Stream.Others {
				topic = topic.(string) + ", " + other.Topic
			}
		}
		r.Add(t.Name, string(t.Type), t.ID, t.Version, len(t.Schema.Fields), st.segments, st.consuming,
			ifKnown(!st.partial, st.rows), ifKnown(!st.partial, st.bytes),
			optional(cfg.TimeColumn), retentionOf(cfg.Retention), cmp.Or(control.Replication[t.ID], 1),
			cmp.Or(cfg.BrokerTenant, schema.DefaultTenant), cmp.Or(cfg.ServerTenant, schema.DefaultTenant), kind, topic, gap,
			optional(control.Paused[t.ID]), quotaOf(cfg.Quota.StorageBytes), quotaOf(cfg.Quota.QueriesPerSecond), optional(control.Boundaries[t.Name]))
	}
	return r.Done(nil), nil
}

// quotaOf maps 0 (unlimited) to NULL.
func quotaOf[N int64 | float64](n N) any {
	if n == 0 {
		return nil
	}
	return n
}

// retentionOf maps 0 (unlimited retention) to NULL.
func retentionOf(d time.Duration) any {
	if d == 0 {
		return nil
	}
	const day = 24 * time.Hour
	return column.Interval{Days: int32(d / day), Micros: (d % day).Microseconds()}
}

func systemSegments(c *Catalog, ctx *fn.Context, d *relationDef, names nameFilter) batchIterator {
	next := c.src.Segments(names.hasTable)
	return func() (*column.Batch, error) {
		page := next()
		if len(page) == 0 {
			return nil, nil
		}
		return segmentRows(d, page, c.src.Observe(ctx, page)), nil
	}
}

func segmentRows(d *relationDef, page []Segment, seen Observation) *column.Batch {
	r := newRowset(d, "table_name", "segment_name", "partition", "state", "rows", "bytes", "min_time", "max_time",
		"start_offset", "end_offset", "created_at", "uri", "replicas", "online_replicas", "servers", "errors", "encryption", "kms_key", "tier", "remote",
		"base_table_name")
	for _, s := range page {
		online, allReported, errs := seen.Serving(&s)
		errs = append(errs, s.Warnings...)
		rows, bytes, known := seen.Size(&s)
		r.Add(s.Table, s.Name, s.Partition, s.State, ifKnown(known, rows), ifKnown(known, bytes), s.MinTime, s.MaxTime, optional(s.Start),
			optional(s.End), s.Created, optional(s.URI), len(s.Servers), ifKnown(allReported, online), append([]string{}, s.Servers...), errs,
			optional(s.Encryption), optional(s.KMSKey), optional(s.Tier), s.Remote, rawName(s.Table))
	}
	return r.Done(nil)
}

func systemInstances(c *Catalog, ctx *fn.Context, d *relationDef) (*column.Batch, error) {
	r := newRowset(d, "instance_id", "role", "host", "port", "grpc_port", "http_port", "tags", "state", "version", "started_at", "seen_at",
		"processor", "kernels")
	seen := c.src.Observe(ctx, nil)
	for _, i := range c.src.Instances() {
		in := seen[i.ID]
		r.Add(i.ID, i.Role, i.Host, i.Port, i.GRPCPort, i.HTTPPort, i.Tags, cmp.Or(in.State, "UNKNOWN"), optional(i.Version), i.Started, in.Seen,
			optional(i.Processor), optional(i.Kernels))
	}
	return r.Done(nil), nil
}

func systemRemoteReads(c *Catalog, ctx *fn.Context, d *relationDef) (*column.Batch, error) {
	r := newRowset(d, "table_name", "instance_id", "segments", "bytes", "cached_memory_bytes", "cached_disk_bytes",
		"requests", "failed_requests", "fetched_bytes", "disk_read_bytes", "memory_read_bytes", "last_error")
	for _, x := range c.src.RemoteReads(ctx) {
		r.Add(x.Table, x.Instance, x.Segments, x.Bytes, x.InMemory, x.OnDisk, x.Requests, x.Failures, x.Fetched, x.FromDisk, x.FromMemory, optional(x.Error))
	}
	return r.Done(nil), nil
}

func systemConsumers(c *Catalog, ctx *fn.Context, d *relationDef) (*column.Batch, error) {
	list, err := c.src.Consumers(ctx)
	if err != nil {
		return nil, err
	}
	r := newRowset(d, "table_name", "partition", "instance_id", "segment_name", "state", "offset_text", "latest_offset",
		"lag_rows", "lag_ms", "rows", "error", "since", "last_response_at")
	for _, x := range list {
		r.Add(x.Table, nullIfNegative(int64(x.Partition)), x.Instance, optional(x.Segment), x.State, optional(x.Offset), optional(x.Latest),
			nullIfNegative(x.LagRows), nullIfNegative(x.LagMillis), nullIfNegative(x.Rows), optional(x.Error), x.Since, x.LastResponse)
	}
	return r.Done(nil), nil
}

func systemErrors(c *Catalog, ctx *fn.Context, d *relationDef, names nameFilter) batchIterator {
	next := c.src.IngestionErrors(ctx, names.hasTable)
	return func() (*column.Batch, error) {
		page, err := next()
		if len(page) == 0 || err != nil {
			return nil, err
		}
		r := newRowset(d, "table_name", "partition", "offset_text", "occurred_at", "reason", "record")
		for _, x := range page {
			r.Add(x.Table, x.Partition, optional(x.Offset), x.At, x.Reason, x.Record)
		}
		return r.Done(nil), nil
	}
}

func systemJSONPaths(c *Catalog, ctx *fn.Context, d *relationDef, names nameFilter) batchIterator {
	next := c.src.JSONPaths(ctx, names.hasTable)
	return func() (*column.Batch, error) {
		page, err := next()
		if len(page) == 0 || err != nil {
			return nil, err
		}
		r := newRowset(d, "table_name", "column_name", "path", "type", "rows", "frequency", "first_seen", "base_table_name")
		for _, p := range page {
			r.Add(p.Table, p.Column, p.Path, p.Type, p.Rows, p.Frequency, p.FirstSeen, rawName(p.Table))
		}
		return r.Done(nil), nil
	}
}

func systemMismatches(c *Catalog, ctx *fn.Context, d *relationDef) (*column.Batch, error) {
	list, err := c.src.IngestionMismatches(ctx)
	if err != nil {
		return nil, err
	}
	r := newRowset(d, "table_name", "kind", "name", "rows_read", "since")
	for _, m := range list {
		r.Add(m.Table, m.Kind, m.Name, m.Rows, m.Since)
	}
	return r.Done(nil), nil
}

func systemStreamReads(c *Catalog, ctx *fn.Context, d *relationDef) (*column.Batch, error) {
	list, err := c.src.StreamReads(ctx)
	if err != nil {
		return nil, err
	}
	r := newRowset(d, "stream", "instance_id", "billing", "consumer", "since", "pushed_shards", "polled_shards", "calls", "throttled",
		"pushed_bytes", "polled_bytes", "shard_hours", "dollars", "note")
	for _, x := range list {
		r.Add(x.Stream, x.Instance, optional(x.Billing), optional(x.Consumer), x.Since, x.PushedShards, x.PolledShards, x.Calls, x.Throttled,
			x.PushedBytes, x.PolledBytes, x.ShardHours, x.Dollars, optional(x.Note))
	}
	return r.Done(nil), nil
}

func systemGaps(c *Catalog, _ *fn.Context, d *relationDef) (*column.Batch, error) {
	r := newRowset(d, "table_name", "partition", "from_offset", "to_offset", "rows_lost", "recorded_at", "reason")
	for _, g := range c.src.Gaps() {
		r.Add(g.Table, g.Partition, g.From, g.To, nullIfNegative(g.Count), g.At, optional(g.Reason))
	}
	return r.Done(nil), nil
}

func systemQueries(c *Catalog, ctx *fn.Context, d *relationDef) (*column.Batch, error) {
	r := newRowset(d, "query_id", "pid", "user_name", "application_name", "client_addr", "query", "started_at", "running_ms", "broker")
	shown := c.queryTextFilter(ctx)
	for _, q := range c.src.Queries() {
		if !seesSession(ctx, q.User, q.PID) {
			continue
		}
		r.Add(q.ID, q.PID, q.User, optional(q.App), optional(q.Client), shown(q.User, q.Text), q.Started,
			(ctx.NowMicros-q.Started.UnixMicro())/1000, c.src.Broker())
	}
	return r.Done(nil), nil
}

func systemRules(c *Catalog, _ *fn.Context, d *relationDef) (*column.Batch, error) {
	r := newRowset(d, "kind", "name", "rule", "slots", "queue")
	if rules := c.src.Rules(); rules != nil {
		for _, b := range rules.Blocks {
			r.Add("block", b.Name, b.Written, nil, nil)
		}
		for _, l := range rules.Lanes {
			r.Add("lane", l.Name, l.Written, l.Slots, l.Queue)
		}
	}
	return r.Done(nil), nil
}

func systemSettings(c *Catalog, ctx *fn.Context, d *relationDef) (*column.Batch, error) {
	r := newRowset(d, "name", "value", "default_value", "source", "unit", "type", "context", "description", "enum_values")
	for _, s := range sortedSettings(c) {
		value, source := settingValue(ctx, s)
		r.Add(s.Name, value, s.Default, source, optional(s.Unit), s.Type, s.Context, optional(s.Description), enumOf(s))
	}
	return r.Done(nil), nil
}
