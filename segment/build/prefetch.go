package build

import (
	"sync"

	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/segment"
)

type loadResult struct {
	d   *data
	err error
}

// eachColumn calls f for each column in schema order. With Config.Ahead, the next column is loaded
// while f runs.
func (b *builder) eachColumn(f func(*plan, *data) error) error {
	next, stop := b.load, func() {}
	if b.cfg.Ahead {
		next, stop = b.loadAhead()
	}
	defer stop()
	for i := range b.plans {
		if err := b.ctx.Err(); err != nil {
			return err
		}
		d, err := next(&b.plans[i])
		if err == nil {
			err = f(&b.plans[i], d)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// load loads one column. A column that the source lacks is all NULL.
func (b *builder) load(p *plan) (*data, error) {
	d, err := b.src.load(p.field)
	if err != nil {
		return nil, err
	}
	if d == nil {
		d = &data{typ: p.field.Type, n: b.rows, allNull: true}
	}
	return d, nil
}

// loadAhead starts a goroutine that prefetches columns. next returns them in schema order. Once
// stop returns, the source is no longer read.
func (b *builder) loadAhead() (next func(*plan) (*data, error), stop func()) {
	columns, quit := make(chan loadResult), make(chan struct{})
	var loader sync.WaitGroup
	safego.Daemon(&loader, func() {
		for i := range b.plans {
			var d *data
			err := safego.Call(func() error {
				return segment.Guard(func() (err error) {
					d, err = b.load(&b.plans[i])
					return err
				})
			})
			select {
			case columns <- loadResult{d, err}:
			case <-quit:
				return
			}
			if err != nil {
				return
			}
		}
	})
	next = func(*plan) (*data, error) {
		l := <-columns
		return l.d, l.err
	}
	return next, func() {
		close(quit)
		loader.Wait()
	}
}
