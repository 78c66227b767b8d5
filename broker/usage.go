package broker

import (
	"context"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Usage implements catalog.Source.
func (s *source) Usage(ctx context.Context) ([]*pb.UsageRow, error) {
	res, err := callController(ctx, s.b.cfg.Controller.ReadUsage, &pb.UsageRequest{ProtocolVersion: api.ProtocolVersion})
	if err != nil {
		return nil, sqlerr.New(sqlerr.ObjectNotInState, "could not fetch table usage from the controllers: %w", err).
			WithHint("Table usage requires a controller leader.")
	}
	return res.Rows, nil
}
