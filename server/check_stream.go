package server

import (
	"context"
	"errors"
	"fmt"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/server/streams"
)

// maxSample and maxSampleBytes limit the sample records that CheckStream returns.
const (
	maxSample      = 10_000
	maxSampleBytes = 2 << 20
)

// CheckStream verifies that this server can read the stream of a table config: the settings are
// valid, the stream accepts the credentials, and the start position exists. A missing stream is
// only a warning, because it may be created later. The response includes up to sample records,
// or the ends of the streams if sample is 0.
func (s *Server) CheckStream(ctx context.Context, configJSON []byte, sample uint32) *pb.CheckStreamResponse {
	res := &pb.CheckStreamResponse{}
	cfg, _, _, _, err := pinotconf.ParsePinotTable(configJSON)
	if err != nil || cfg.Stream == nil {
		return res // the controller has already validated the config
	}
	ctx, cancel := context.WithTimeout(ctx, streams.CheckTimeout)
	defer cancel()
	src, warnings, err := s.cfg.OpenSource(ctx, cfg.Stream, nil)
	if err != nil {
		res.Error = err.Error()
		return res
	}
	defer src.Close()
	res.Warnings = warnings
	switch err := streams.CheckSource(ctx, src, cfg.Stream); {
	case errors.Is(err, ingest.ErrNoStream):
		res.Warnings = append(res.Warnings,
			fmt.Sprintf("%v; ingestion starts as soon as the stream exists, and system.consumers shows the error until then", err))
	case err != nil:
		res.Error = "could not read the stream: " + err.Error()
	case sample > 0:
		if res.Sample, err = ingest.Sample(ctx, src, int(min(sample, maxSample)), maxSampleBytes); err != nil {
			res.Error = "could not read the stream: " + err.Error()
		}
	}
	if res.Error == "" && sample == 0 {
		if res.StreamEnds, err = streams.FindEnds(ctx, s.cfg.OpenSource, cfg.Stream); err != nil {
			res.Warnings = append(res.Warnings, fmt.Sprintf("%v; if ingestion starts late, it finds its start by record timestamp", err))
		}
	}
	return res
}
