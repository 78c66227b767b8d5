package build

import (
	"context"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// Workers limits the number of columns that are encoded at once. Concurrent builds may share it.
type Workers chan struct{}

// NewWorkers returns a limit of n columns, or nil, for a sequential build, if n is less than 2.
func NewWorkers(n int) Workers {
	if n < 2 {
		return nil
	}
	return make(Workers, n)
}

// run calls f once a worker is free.
func (w Workers) run(ctx context.Context, f func() error) error {
	if w != nil {
		select {
		case w <- struct{}{}:
			defer func() { <-w }()
		case <-ctx.Done():
		}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return resource.Abortable(f)
}

// maxPendingColumns limits the columns of a build that have been started but not yet written,
// besides Config.LargestColumn.
const maxPendingColumns = 8

// pendingColumn is a column that is encoded in the background. d and e are valid after done.
type pendingColumn struct {
	d       *data
	e       *encodedColumn
	working chan struct{} // closed once the column has a worker
	done    chan error
}

// writeColumns writes all columns in schema order. Once it returns, the source is no longer read.
func (b *builder) writeColumns() error {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(b.ctx)
	defer cancel()
	pending, started := make([]*pendingColumn, len(b.plans)), 0
	largest := slices.IndexFunc(b.plans, func(p plan) bool { return p.field.ID == b.cfg.LargestColumn })
	if largest >= 0 && b.cfg.Workers != nil && b.plans[largest].canEncodeInBackground() {
		pending[largest] = b.startColumn(ctx, &running, &b.plans[largest])
		select {
		case <-pending[largest].working:
		case <-ctx.Done():
		}
	}
	for i := range b.plans {
		for ; started < min(i+maxPendingColumns, len(b.plans)); started++ {
			if p := &b.plans[started]; started != largest && b.cfg.Workers != nil && p.canEncodeInBackground() {
				pending[started] = b.startColumn(ctx, &running, p)
			}
		}
		if err := b.finishColumn(&b.plans[i], pending[i]); err != nil {
			return err
		}
		pending[i] = nil
		if err := b.grow(0); err != nil { // the star-trees may have retained the column's IDs
			return err
		}
	}
	return nil
}

// canEncodeInBackground reports whether the column can be encoded in the background. That excludes columns
// with a timestamp or vector index, whose values are read again after encoding, and JSON columns,
// which need the most memory.
func (p *plan) canEncodeInBackground() bool {
	id := p.field.Type.ID
	return len(p.granularities) == 0 && p.vector == nil && id != schema.TypeJSON && id != schema.TypeJSONB
}

// startColumn encodes a column in the background. It does not try to derive the column from earlier
// columns; finishColumn does that.
func (b *builder) startColumn(ctx context.Context, running *sync.WaitGroup, p *plan) *pendingColumn {
	c := &pendingColumn{working: make(chan struct{}), done: make(chan error, 1)}
	work := func() (err error) {
		close(c.working)
		if c.d, err = b.load(p); err != nil {
			return err
		}
		b.arrange(p, c.d)
		c.e, err = encode(c.d, p)
		c.d.values, c.d.chunksOf = nil, nil // free the plain values while the column waits to be written
		return err
	}
	safego.Go(running, func() error {
		return b.cfg.Workers.run(ctx, func() error { return segment.Guard(work) })
	}, func(err error) { c.done <- err })
	return c
}

// finishColumn writes a column. c is nil if the column has not been started.
func (b *builder) finishColumn(p *plan, c *pendingColumn) error {
	if c == nil {
		return b.cfg.Workers.run(b.ctx, func() error {
			d, err := b.load(p)
			if err != nil {
				return err
			}
			return b.column(p, d)
		})
	}
	if err := <-c.done; err != nil {
		return err
	}
	p.bases = &b.bases
	c.e.deriveLate(c.d, p)
	return b.store(c.e, c.d, p)
}

// load loads one column. A column that the source lacks is all NULL.
func (b *builder) load(p *plan) (*data, error) {
	if d := p.loaded; d != nil {
		p.loaded = nil
		return d, nil
	}
	d, err := b.src.load(p.field)
	if err != nil {
		return nil, err
	}
	if d == nil {
		d = &data{typ: p.field.Type, n: b.rows, allNull: true}
	}
	return d, nil
}
