package consume

import (
	"context"
	"net/http"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/streams"
)

// StreamOffsets resolves positions in a table's stream for the controllers, which do not connect to
// streams. An error that affects one partition is returned in that partition's entry.
func (s *Service) StreamOffsets(ctx context.Context, r *pb.StreamOffsetsRequest) (*pb.StreamOffsetsResponse, error) {
	rt := s.runtime(r.TableId)
	if rt == nil {
		return nil, api.Errorf(http.StatusNotFound, "cannot look up stream offsets: this server is not ingesting the table with ID %d", r.TableId)
	}
	ctx, cancel := context.WithTimeout(ctx, streams.CheckTimeout)
	defer cancel()
	if !rt.awaitLatestDef(ctx) { // the table may just have got another topic
		return nil, api.Errorf(http.StatusServiceUnavailable, "cannot look up stream offsets: this server's cluster state is out of date")
	}
	src, err := rt.external().Acquire(ctx)
	if err != nil {
		return nil, api.Errorf(http.StatusServiceUnavailable, "could not open the stream: %v", err)
	}
	defer src.Release()
	parts, err := src.Partitions(ctx)
	if err != nil {
		return nil, api.Errorf(http.StatusServiceUnavailable, "could not list the stream's partitions: %v", err)
	}
	identities := make(map[uint32]string, len(parts))
	for _, p := range parts {
		identities[p.ID] = p.Stream
	}
	res := &pb.StreamOffsetsResponse{}
	var lookups safego.Group
	lookups.SetLimit(maxLookups)
	for _, spec := range r.Specs {
		stream, listed := identities[spec.Partition]
		if spec.Done && !listed {
			continue
		}
		o := &pb.PartitionOffsets{Partition: spec.Partition, Stream: stream}
		res.Partitions = append(res.Partitions, o)
		lookups.Start(func() error {
			if err := locate(ctx, src, spec, o); err != nil {
				o.Error = err.Error()
			}
			return nil
		})
	}
	if err := lookups.Wait(); err != nil {
		return nil, err
	}
	return res, nil
}

// maxLookups limits the partitions that are located at a time. In Kinesis, that takes reads of each shard.
const maxLookups = 32

// locate resolves the position requested by spec and stores it in o, with the partition's bounds.
func locate(ctx context.Context, src ingest.Source, spec *pb.OffsetSpec, o *pb.PartitionOffsets) error {
	start, err := streams.ParseStart(&schema.StreamConfig{Start: spec.At})
	if err != nil {
		return err
	}
	earliest, latest, err := src.Bounds(ctx, spec.Partition)
	if err != nil {
		return err
	}
	at := earliest
	if start.Ordered = true; start.Kind != ingest.StartEarliest {
		if at, err = src.Resolve(ctx, spec.Partition, start); err != nil {
			return err
		}
	}
	if spec.Position != "" {
		position, err := src.ParseOffset(spec.Position)
		if err != nil {
			return err
		}
		// A consumer's offset also records when it last read an idle shard. That must not turn the move into a replay.
		if at < position && src.Distance(at, position) == 0 {
			at = position
		}
		// A Kinesis shard without records ends at a time, which sorts before the position after an expired record.
		// Only a record has a known distance from itself. The target stays, because position may be in a former stream.
		if at < position && start.Kind == ingest.StartLatest && src.Distance(at, at) < 0 {
			position = at
		}
		o.Position, o.Ahead = []byte(position), -1
		if position <= at {
			o.Ahead = src.Distance(position, at)
		}
	}
	// The end that Bounds reports need not sort after the last record. Only an explicit offset can be past the real end.
	if at > latest && start.Kind != ingest.StartExplicit {
		latest = at
	} else if at > latest {
		if latest, err = src.Resolve(ctx, spec.Partition, ingest.Start{Kind: ingest.StartLatest, Ordered: true}); err != nil {
			return err
		}
		if src.Distance(latest, at) == 0 {
			latest = at
		}
	}
	o.At, o.AtText = []byte(at), src.FormatOffset(at)
	o.Earliest, o.EarliestText = []byte(earliest), src.FormatOffset(earliest)
	o.Latest, o.LatestText = []byte(latest), src.FormatOffset(latest)
	return nil
}
