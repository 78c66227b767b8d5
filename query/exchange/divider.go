package exchange

import (
	"errors"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Outlet takes rows for one receiver.
type Outlet interface {
	// Put sends a batch, which belongs to the outlet then. ErrEnough tells that the
	// receiver wants no more.
	Put(b *column.Batch) error
	// End tells the receiver that it has all rows, or with an error that it does not. It is
	// called once and waits until the receiver knows.
	End(err error) error
}

// Rows are sent together until there are so many, or so many bytes: a message has its bounds.
const (
	sentRows  = 4096
	sentBytes = 4 << 20
)

// Divider sends rows to receivers by their keys, or copies to all that want them. It is used by one
// goroutine.
type Divider struct {
	ctx   *fn.Context
	keys  []*eval.Program
	split *plan.Split
	near  []*plan.RangeFilter
	to    []receiver
	left  int // receivers that want rows

	hashes []uint64
}

type receiver struct {
	out     Outlet
	over    bool
	pos     []uint32      // rows of the current batch
	waiting *column.Batch // rows that are too few to be sent; nil: none
}

// NewDivider returns a divider of rows among outlets, which are those of send.To.
func NewDivider(ctx *fn.Context, send *plan.Send, to []Outlet) (*Divider, error) {
	keys, err := eval.CompileAll(send.Keys, nil)
	if err != nil {
		return nil, err
	}
	d := &Divider{ctx: ctx, keys: keys, split: send.Split, near: send.Filters, left: len(to)}
	for _, o := range to {
		d.to = append(d.to, receiver{out: o})
	}
	return d, nil
}

// Add sends the rows of a batch, which nobody changes any more. ErrEnough tells that nobody wants
// more.
func (d *Divider) Add(b *column.Batch) error {
	if b.N == 0 {
		return nil
	}
	if len(d.to) == 1 && d.near == nil {
		return d.put(&d.to[0], b)
	}
	for i := range d.to {
		d.to[i].pos = d.to[i].pos[:0]
	}
	choose := d.byHash
	switch {
	case d.near != nil:
		choose = d.copies
	case d.split != nil:
		choose = d.bySplit
	}
	if err := choose(b); err != nil {
		return err
	}
	for i := range d.to {
		if err := d.add(&d.to[i], b); err != nil {
			return err
		}
	}
	return nil
}

// copies gives each receiver all rows that it wants.
func (d *Divider) copies(b *column.Batch) error {
	for i, n := range d.near {
		r := &d.to[i]
		for row := range b.N {
			r.pos = append(r.pos, uint32(row))
		}
		if n != nil {
			r.pos = Near(b.Cols[n.Col], r.pos, n.In)
		}
	}
	return nil
}

// byHash gives each receiver the rows whose keys have certain hashes.
func (d *Divider) byHash(b *column.Batch) error {
	if err := d.hash(b); err != nil {
		return err
	}
	n := uint64(len(d.to))
	for i, h := range d.hashes {
		// The receiver's tables use the hash as it is: this must say nothing of it.
		r := &d.to[kernel.HashWord(^h)>>32*n>>32]
		r.pos = append(r.pos, uint32(i))
	}
	return nil
}

// bySplit gives each receiver the rows with its numbers.
func (d *Divider) bySplit(b *column.Batch) error {
	v, err := d.keys[d.split.Key].Eval(d.ctx, b, nil)
	if err != nil {
		return err
	}
	if k := v.Kind(); k != schema.KindInt32 && k != schema.KindInt64 {
		return sqlerr.New(sqlerr.InternalError, "cannot range-partition rows by type %v", v.Type)
	}
	for i := range b.N {
		owner := d.split.Owners[0]
		if !v.IsNull(i) {
			at := i
			if v.Const {
				at = 0
			}
			x, _ := kernel.WordKey(v, at)
			owner = d.split.Owner(x)
		}
		d.to[owner].pos = append(d.to[owner].pos, uint32(i))
	}
	return nil
}

func (d *Divider) hash(b *column.Batch) error {
	if cap(d.hashes) < b.N {
		d.hashes = make([]uint64, b.N)
	}
	d.hashes = d.hashes[:b.N]
	clear(d.hashes)
	for _, k := range d.keys {
		v, err := k.Eval(d.ctx, b, nil)
		if err != nil {
			return err
		}
		kernel.SpreadRows(d.hashes, v)
	}
	return nil
}

// add sends a receiver its rows of a batch, or keeps them until there are more.
func (d *Divider) add(r *receiver, b *column.Batch) error {
	if len(r.pos) == 0 || r.over {
		return nil
	}
	some := b
	if len(r.pos) < b.N {
		some = &column.Batch{N: len(r.pos)}
		for _, v := range b.Cols {
			dst := &column.Vector{}
			kernel.Gather(v, r.pos, dst)
			some.Cols = append(some.Cols, dst)
		}
	}
	if r.waiting == nil {
		if some.N >= sentRows/2 {
			return d.put(r, some)
		}
		r.waiting = &column.Batch{}
		for _, v := range some.Cols {
			r.waiting.Cols = append(r.waiting.Cols, column.New(v.Type, 0))
		}
	}
	for i, v := range some.Cols {
		kernel.Concat(r.waiting.Cols[i], v)
	}
	r.waiting.N += some.N
	if r.waiting.N < sentRows && (&Rows{Batch: r.waiting}).bytes() < sentBytes {
		return nil
	}
	return d.flush(r)
}

func (d *Divider) flush(r *receiver) error {
	b := r.waiting
	if r.waiting = nil; b == nil || r.over {
		return nil
	}
	return d.put(r, b)
}

func (d *Divider) put(r *receiver, b *column.Batch) error {
	err := r.out.Put(b)
	if !errors.Is(err, ErrEnough) {
		return err
	}
	if !r.over {
		r.over = true
		d.left--
	}
	if d.left == 0 {
		return ErrEnough
	}
	return nil
}

// End sends what is left and ends all outlets. err is that of the sender, nil if it gave all
// its rows; it is returned, or else the first that comes up here.
func (d *Divider) End(err error) error {
	if errors.Is(err, ErrEnough) {
		err = nil
	}
	for i := range d.to {
		if err == nil {
			if err = d.flush(&d.to[i]); errors.Is(err, ErrEnough) {
				err = nil
			}
		}
	}
	for i := range d.to {
		if e := d.to[i].out.End(err); err == nil && !errors.Is(e, ErrEnough) {
			err = e
		}
	}
	return err
}
