package load

import (
	"context"
	"sync"

	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/transform"
)

// readAheadBatches is the number of batches that a readAhead buffers.
const readAheadBatches = 4

// readAhead is a file.Reader that decodes on another goroutine. It reports rejected rows from Next,
// together with their batch, so that the segment that records them does not depend on timing.
type readAhead struct {
	src      file.Reader
	rejected func(*file.Error)
	// ready and free each have room for all batches, so sends never block.
	ready, free chan *decodedBatch
	current     *decodedBatch
	filling     *decodedBatch // the batch being decoded into; owned by the decoding goroutine
	cancel      context.CancelFunc
	decoder     sync.WaitGroup
}

// decodedBatch is the result of one call of Next on the source.
type decodedBatch struct {
	rows      column.Batch
	rejected  []*file.Error
	bytesRead int64
	err       error
}

// maxBufferedRejections bounds decodedBatch.rejected. One call of Next can reject a whole file.
const maxBufferedRejections = 1024

// openReadAhead opens a file like transform.OpenFile, but decodes it ahead of the caller on another
// goroutine.
func openReadAhead(ctx context.Context, in file.Input, t *schema.Table, opt file.Options) (_ file.Reader, err error) {
	r := &readAhead{
		rejected: opt.Rejected, current: &decodedBatch{}, filling: &decodedBatch{},
		ready: make(chan *decodedBatch, readAheadBatches), free: make(chan *decodedBatch, readAheadBatches),
	}
	for range readAheadBatches - 2 {
		r.free <- &decodedBatch{}
	}
	ctx, r.cancel = context.WithCancel(ctx)
	if opt.Rejected != nil {
		opt.Rejected = r.bufferRejection
	}
	if r.src, err = transform.OpenFile(ctx, in, t, opt); err != nil {
		r.cancel()
		return nil, err
	}
	safego.Go(&r.decoder, func() error { return r.decode(ctx) }, func(err error) {
		r.filling.err = err
		r.ready <- r.filling
	})
	return r, nil
}

// decode reads until the source fails or returns io.EOF.
func (r *readAhead) decode(ctx context.Context) error {
	for ctx.Err() == nil {
		batch, err := r.src.Next(ctx)
		if err != nil {
			return err
		}
		rows := &r.filling.rows
		for i, v := range batch.Cols {
			if i == len(rows.Cols) {
				rows.Cols = append(rows.Cols, column.New(v.Type, 0))
			}
			rows.Cols[i].Reset(v.Type)
		}
		rows.Extend(batch) // the source reuses its batch
		r.filling.bytesRead = r.src.BytesRead()
		r.handOver()
	}
	return ctx.Err()
}

func (r *readAhead) bufferRejection(e *file.Error) {
	if r.filling.rejected = append(r.filling.rejected, e); len(r.filling.rejected) == maxBufferedRejections {
		r.handOver()
	}
}

// handOver passes r.filling to the consumer and waits for a free batch.
func (r *readAhead) handOver() {
	r.ready <- r.filling
	r.filling = <-r.free
	r.filling.rows.N, r.filling.rejected = 0, nil
}

// advance recycles r.current and waits for the next batch.
func (r *readAhead) advance() {
	r.free <- r.current
	r.current = <-r.ready
}

// Next implements file.Reader. It ignores its context and is canceled by the one that was passed to
// openReadAhead.
func (r *readAhead) Next(context.Context) (*column.Batch, error) {
	for r.current.err == nil {
		r.advance()
		for _, e := range r.current.rejected {
			r.rejected(e)
		}
		if r.current.err == nil && r.current.rows.N > 0 {
			return &r.current.rows, nil
		}
	}
	return nil, r.current.err
}

// BytesRead implements file.Reader.
func (r *readAhead) BytesRead() int64 { return r.current.bytesRead }

// Close implements file.Reader.
func (r *readAhead) Close() error {
	r.cancel()
	for r.current.err == nil {
		r.advance()
	}
	r.decoder.Wait()
	return r.src.Close()
}
