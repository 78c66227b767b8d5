package server

import (
	"context"
	"errors"
	"fmt"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// SystemTable returns this server's rows of the named system table. The table's name constant in
// package clusterstate documents the columns. Ingestion errors and JSON paths cover only the named
// segments, so that the broker can filter and page them.
func (s *Server) SystemTable(ctx context.Context, name string, segments ...string) (*column.Batch, error) {
	switch name {
	case clusterstate.SystemIngestionErrors:
		return s.ingestionErrors(ctx, segments)
	case clusterstate.SystemIngestionFields:
		return s.consumers.IngestionFields(), nil
	case clusterstate.SystemConsumers:
		return s.consumers.ConsumerRows(), nil
	case clusterstate.SystemJSONPaths:
		return s.jsonPaths.Rows(ctx, s.env.Memory, s.env.View.State(), s.segments, segments)
	case clusterstate.SystemStreamReads:
		return s.streamReads(), nil
	case clusterstate.SystemRemoteReads:
		return s.sealed.RemoteRows(), nil
	}
	return nil, fmt.Errorf("this server does not provide system table %q", name)
}

// inspectSegments returns the result of inspect for each named segment, or the zero value for one that
// is not loaded. It inspects several at a time, because each may wait for the deep store.
func inspectSegments[T any](ctx context.Context, set *segstore.Set, names []string, inspect func(context.Context, *segstore.Handle) (T, error)) ([]T, error) {
	const concurrency = 8
	results := make([]T, len(names))
	group, ctx := safego.NewGroup(ctx)
	group.SetLimit(concurrency)
	for i, name := range names {
		h := set.Get(name)
		if h == nil {
			continue
		}
		group.Start(func() (err error) {
			results[i], err = inspect(ctx, h)
			if missing := (*segstore.MissingError)(nil); err == nil || errors.As(err, &missing) {
				return nil // a missing segment has been dropped meanwhile
			}
			return fmt.Errorf("segment %s: %w", name, err)
		})
	}
	return results, group.Wait()
}

// ingestionErrors returns the rows of clusterstate.SystemIngestionErrors for the named segments.
func (s *Server) ingestionErrors(ctx context.Context, names []string) (*column.Batch, error) {
	lists, err := inspectSegments(ctx, s.segments, names, func(ctx context.Context, h *segstore.Handle) ([]segment.RowError, error) {
		if !h.Info().HasErrors {
			return nil, nil
		}
		seg, err := s.segments.Open(ctx, h, nil)
		if err != nil {
			return nil, err
		}
		defer seg.Release()
		return seg.Metadata().Errors, nil
	})
	if err != nil {
		return nil, err
	}
	b := instance.NewRows(schema.Text, schema.Int64, schema.Text, schema.Int64, schema.Text, schema.Text)
	for i, list := range lists {
		for _, e := range list {
			instance.AppendRow(b, names[i], int64(e.Partition), e.Offset, e.Time, e.Reason, e.Sample)
		}
	}
	return b, nil
}

// streamReads returns this server's rows of clusterstate.SystemStreamReads.
func (s *Server) streamReads() *column.Batch {
	text, number, fraction := schema.Text, schema.Int64, schema.Float64
	b := instance.NewRows(text, text, text, number, number, number, number, number, number, number, fraction, fraction, text)
	for _, u := range s.cfg.StreamUsage() {
		instance.AppendRow(b, u.Stream, u.Billing, u.Consumer, u.Since.UnixMicro(), u.PushedShards, u.PolledShards, u.Calls, u.Throttled,
			u.PushedBytes, u.PolledBytes, u.ShardHours, u.Dollars, u.Note)
	}
	return b
}
