package simulation

import (
	"context"
	"errors"
	"sync/atomic"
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

// remoteSource is an ingest.Source whose calls pass through the simulated network, so that link
// faults affect them.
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

// fetchMaxWait is how long the stream waits for records before it sends an empty response.
const fetchMaxWait = 500 * time.Millisecond

// remoteReader long-polls a partition. Like the readers of real streams, it implements
// LastResponse. Otherwise a server would mistake a cut link for the end of the stream.
type remoteReader struct {
	ingest.Reader
	client *process
	// inFlight is a response that the stream has sent and the reader has not received yet. It
	// survives a canceled Fetch.
	inFlight *fetchResponse
	latest   atomic.Pointer[fetchResponse] // the last response received
}

type fetchResponse struct {
	batch *ingest.RawBatch // the fetched records; nil if there were no new ones
	sent  time.Time
}

func (r *remoteReader) LastResponse() time.Time {
	if res := r.latest.Load(); res != nil {
		return res.sent
	}
	return time.Time{}
}

func (r *remoteReader) Fetch(ctx context.Context) (_ *ingest.RawBatch, err error) {
	for {
		if r.inFlight == nil {
			if r.inFlight, err = r.poll(ctx); err != nil {
				return nil, err
			}
		}
		if err := r.client.net.transmit(ctx, streamHost, r.client.host); err != nil {
			return nil, err
		}
		res := r.inFlight
		r.inFlight = nil
		r.latest.Store(res)
		if res.batch != nil {
			return res.batch, nil
		}
	}
}

// poll sends a fetch request and returns the response at the time it leaves the stream.
func (r *remoteReader) poll(ctx context.Context) (*fetchResponse, error) {
	if err := r.client.net.transmit(ctx, r.client.host, streamHost); err != nil {
		return nil, err
	}
	waitCtx, cancel := context.WithTimeout(ctx, fetchMaxWait)
	defer cancel()
	batch, err := r.Reader.Fetch(waitCtx)
	if err != nil && (ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded)) {
		return nil, err
	}
	return &fetchResponse{batch: batch, sent: time.Now()}, nil
}
