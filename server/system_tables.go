package server

import (
	"context"
	"fmt"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/instance"
)

// SystemTable returns this server's rows of the named system table. The table's name constant in
// package clusterstate documents the columns.
func (s *Server) SystemTable(ctx context.Context, name string) (*column.Batch, error) {
	switch name {
	case clusterstate.SystemIngestionErrors:
		return s.consumers.IngestionErrors(ctx)
	case clusterstate.SystemIngestionFields:
		return s.consumers.IngestionFields(), nil
	case clusterstate.SystemConsumers:
		return s.consumers.ConsumerRows(), nil
	case clusterstate.SystemJSONPaths:
		return s.jsonPaths.Rows(ctx, s.env.View.State(), s.env.Instance.Id, s.segments)
	case clusterstate.SystemStreamReads:
		return s.streamReads(), nil
	case clusterstate.SystemRemoteReads:
		return s.sealed.RemoteRows(), nil
	}
	return nil, fmt.Errorf("this server does not provide system table %q", name)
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
