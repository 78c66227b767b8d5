package rel

import (
	"context"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/query/fn"
)

// remote adapts a push-based producer to the pull interface using a goroutine, which close waits
// for.
type remote struct {
	batches chan *column.Batch // carries the producer goroutine's output; nil if it is not running
	stop    context.CancelFunc
	wg      sync.WaitGroup
	err     error            // set before batches is closed
	buffers resource.Buffers // charge for the batches between the producer and the consumer
}

// start runs f in a goroutine. f must return when emit fails.
func (r *remote) start(ctx *fn.Context, f func(ctx *fn.Context, emit func(*column.Batch) error) error) {
	inner, stop := context.WithCancel(ctx.Context)
	own := *ctx
	own.Context = inner
	batches := make(chan *column.Batch, 4)
	r.batches, r.stop = batches, stop
	safego.Go(&r.wg, func() error {
		return f(&own, func(b *column.Batch) error {
			b.SetAccount(ctx.Memory)
			var bytes int64
			for _, v := range b.Cols {
				bytes += column.BufferBytes(v.Type, b.N)
			}
			// Besides the queued batches and b, the producer and the consumer each have one.
			if err := r.buffers.Cover(ctx.Memory, int64(len(batches)+3)*bytes); err != nil {
				return err
			}
			select {
			case batches <- b:
				return nil
			case <-inner.Done():
				return inner.Err()
			}
		})
	}, func(err error) {
		r.err = err
		close(batches)
	})
}

// next returns the next batch, nil at the end.
func (r *remote) next() (*column.Batch, error) {
	b, ok := <-r.batches
	if !ok {
		return nil, r.err
	}
	return b, nil
}

func (r *remote) close() {
	if r.batches != nil {
		r.stop()
		r.wg.Wait()
		r.batches, r.err, r.buffers = nil, nil, resource.Buffers{}
	}
}
