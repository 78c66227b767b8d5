package simulation

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
)

// requestTimeout is how long the clients of the stream and of the deep store wait for a response.
const requestTimeout = 10 * time.Second

// request waits for a round trip from a process to an external service.
func (p *process) request(ctx context.Context, service string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := p.net.roundTrip(ctx, p.host, service); err != nil {
		return err
	}
	if p.ctx.Err() != nil {
		return errKilled
	}
	return nil
}

// remoteSource puts the network between a server and a stream.
type remoteSource struct {
	ingest.Source
	client *process
}

func (s remoteSource) Partitions(ctx context.Context) ([]ingest.Partition, error) {
	if err := s.client.request(ctx, streamHost); err != nil {
		return nil, err
	}
	return s.Source.Partitions(ctx)
}

func (s remoteSource) Resolve(ctx context.Context, partition uint32, start ingest.Start) (ingest.Offset, error) {
	if err := s.client.request(ctx, streamHost); err != nil {
		return "", err
	}
	return s.Source.Resolve(ctx, partition, start)
}

func (s remoteSource) Bounds(ctx context.Context, partition uint32) (earliest, end ingest.Offset, err error) {
	if err := s.client.request(ctx, streamHost); err != nil {
		return "", "", err
	}
	return s.Source.Bounds(ctx, partition)
}

func (s remoteSource) Open(ctx context.Context, partition uint32, at ingest.Position) (ingest.Reader, error) {
	r, err := s.Source.Open(ctx, partition, at)
	if err != nil {
		return nil, err
	}
	return &remoteReader{Reader: r, client: s.client}, nil
}

type remoteReader struct {
	ingest.Reader
	client *process
	// inFlight has left the stream but has not arrived. It survives a canceled Fetch.
	inFlight *ingest.RawBatch
}

func (r *remoteReader) Fetch(ctx context.Context) (*ingest.RawBatch, error) {
	if r.inFlight == nil {
		if err := r.client.net.transmit(ctx, r.client.host, streamHost); err != nil {
			return nil, err
		}
		batch, err := r.Reader.Fetch(ctx)
		if err != nil {
			return nil, err
		}
		r.inFlight = batch
	}
	if err := r.client.net.transmit(ctx, streamHost, r.client.host); err != nil {
		return nil, err
	}
	batch := r.inFlight
	r.inFlight = nil
	return batch, nil
}
