package exchange

import (
	"errors"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/reduce"
)

// Outlet sends rows to one receiver.
type Outlet interface {
	// Put sends r.Batch and takes ownership of it. It returns ErrReceiverDone if the receiver needs no
	// more rows.
	Put(r Rows) error
	// End closes the stream, and waits until the receiver has all rows. It must be called once. If err is
	// not nil, the receiver may keep waiting, so the caller must report err to the broker.
	End(err error) error
}

// Copier is an Outlet whose Put does not retain the batch, so that the sender can reuse it.
type Copier interface {
	Outlet
	Copies()
}

// Finisher is an Outlet for which a message and the wait in End are expensive.
type Finisher interface {
	Outlet
	// Finish is Put for the last batch, which may be nil. It also tells the receiver that no rows follow,
	// so that a sender can wait for all its receivers at once.
	Finish(b *column.Batch) error
}

// A receiver's buffer is flushed at either threshold, to bound message size.
const (
	maxBatchRows  = 4096
	maxBatchBytes = 4 << 20
)

// Partitioner distributes rows to receivers by hash, by range or by broadcast. It is not safe for
// concurrent use.
type Partitioner struct {
	ctx          *fn.Context
	keys         []*eval.Program
	send         *plan.Send
	turn         int         // rotates the parts of heavyRows among the receivers, because their sizes can differ
	sampler      *keySampler // if not nil, takes the rows, and End sends its sample instead
	to           []receiver
	left         int // number of receivers that are not done
	dictionaries []*sentDictionary
	started      bool // the dictionaries have been sent
	// shortOfMemory stops the buffers from growing once a charge has failed, because each attempt can wait for memory.
	shortOfMemory bool

	hashes    []uint64
	heavyRows []uint32
	all       []uint32 // 0, 1, 2, …
}

type receiver struct {
	out     Outlet
	done    bool
	pos     []uint32         // positions of the rows of the current batch that go to this receiver
	waiting *column.Batch    // buffered rows; nil before the first row
	buffers resource.Buffers // the memory charge for the buffered rows
}

// NewPartitioner returns a Partitioner over the outlets in to, which correspond to send.To.
func NewPartitioner(ctx *fn.Context, send *plan.Send, to []Outlet) (*Partitioner, error) {
	keys, err := eval.CompileAll(send.Keys, nil)
	if err != nil {
		return nil, err
	}
	p := &Partitioner{ctx: ctx, keys: keys, send: send, left: len(to)}
	if len(send.SampleKeys) > 0 {
		if p.sampler, err = newKeySampler(ctx, send.SampleKeys); err != nil {
			return nil, err
		}
	}
	for _, o := range to {
		p.to = append(p.to, receiver{out: o})
	}
	return p, nil
}

// Add sends the rows of b, which must not be modified afterwards. It returns ErrReceiverDone once
// all receivers are done.
func (p *Partitioner) Add(b *column.Batch) error { return p.distribute(b, true) }

// distribute is Add for a batch that the caller reuses unless owned is true.
func (p *Partitioner) distribute(b *column.Batch, owned bool) error {
	if !p.started && b.N > 0 {
		p.started = true
		if err := p.sendDictionaries(); err != nil {
			return err
		}
	}
	switch {
	case p.left == 0:
		return ErrReceiverDone
	case b.N == 0:
		return nil
	case p.sampler != nil:
		return p.sampler.add(b)
	case len(p.to) == 1 && p.send.Filters == nil:
		return p.putAll(&p.to[0], b, owned)
	}
	for i := range p.to {
		p.to[i].pos = p.to[i].pos[:0]
	}
	choose := p.byHash
	switch {
	case p.send.Filters != nil:
		choose = p.broadcast
	case p.send.Split != nil:
		choose = p.bySplit
	}
	if err := choose(b); err != nil {
		return err
	}
	if p.send.Heavy != nil {
		if err := p.reassignHeavy(b); err != nil {
			return err
		}
		owned = false // several receivers may get the whole batch
	}
	for _, d := range p.dictionaries {
		if d.divided {
			renumber(b.Cols[d.Column], d.renumbered)
		}
	}
	for i := range p.to {
		if err := p.add(&p.to[i], b, owned); err != nil {
			return err
		}
	}
	return nil
}

// broadcast assigns every row to each receiver, subject to the receiver's range filter.
func (p *Partitioner) broadcast(b *column.Batch) error {
	for len(p.all) < b.N {
		p.all = append(p.all, uint32(len(p.all)))
	}
	for i, n := range p.send.Filters {
		r := &p.to[i]
		if r.pos = append(r.pos, p.all[:b.N]...); n != nil {
			r.pos = FilterRanges(b.Cols[n.Col], r.pos, n.In)
		}
	}
	return nil
}

// byHash hash-partitions the rows.
func (p *Partitioner) byHash(b *column.Batch) error {
	if err := p.hash(b); err != nil {
		return err
	}
	for i, h := range p.hashes {
		r := &p.to[receiverOf(h, len(p.to))]
		r.pos = append(r.pos, uint32(i))
	}
	return nil
}

// receiverOf rehashes before it chooses the receiver. Otherwise all rows sent to one receiver would share
// some hash bits, and could cluster in its hash tables.
func receiverOf(hash uint64, receivers int) uint64 {
	return kernel.StableHashWord(^hash) >> 32 * uint64(receivers) >> 32
}

// reassignHeavy takes the rows with heavy keys from their receivers. Each receiver then gets all of them,
// or an equal part.
func (p *Partitioner) reassignHeavy(b *column.Batch) error {
	if p.send.Split != nil { // otherwise byHash has computed the hashes
		if err := p.hash(b); err != nil {
			return err
		}
	}
	p.heavyRows = p.heavyRows[:0]
	for i := range p.to {
		p.to[i].pos = slices.DeleteFunc(p.to[i].pos, func(row uint32) bool {
			heavy := slices.Contains(p.send.Heavy.Hashes, p.hashes[row])
			if heavy {
				p.heavyRows = append(p.heavyRows, row)
			}
			return heavy
		})
	}
	p.turn++
	for i := range p.to {
		rows, n := p.heavyRows, len(p.to)
		if part := (i + p.turn) % n; !p.send.Heavy.Copy {
			rows = rows[len(rows)*part/n : len(rows)*(part+1)/n]
		}
		p.to[i].pos = append(p.to[i].pos, rows...)
	}
	return nil
}

// bySplit range-partitions the rows. NULLs go to the first range.
func (p *Partitioner) bySplit(b *column.Batch) error {
	v, err := p.keys[p.send.Split.Key].Eval(p.ctx, b, nil)
	if err != nil {
		return err
	}
	switch v = v.Flatten(); v.Kind() {
	case schema.KindInt32:
		assignRanges(p, v.Int32s[:b.N], v.Nulls)
	case schema.KindInt64:
		assignRanges(p, v.Int64s[:b.N], v.Nulls)
	default:
		return sqlerr.New(sqlerr.InternalError, "cannot range-partition rows by type %v", v.Type)
	}
	return nil
}

func assignRanges[T int32 | int64](p *Partitioner, keys []T, nulls column.Bitmap) {
	split, at := p.send.Split, 0
	for i, key := range keys {
		// Keys are usually clustered, so try the range of the previous row first.
		if x := int64(key); nulls.Get(i) {
			at = 0
		} else if at > 0 && x < split.Bounds[at-1] || at < len(split.Bounds) && x >= split.Bounds[at] {
			at = split.Range(x)
		}
		r := &p.to[split.Owners[at]]
		r.pos = append(r.pos, uint32(i))
	}
}

func (p *Partitioner) hash(b *column.Batch) error {
	if cap(p.hashes) < b.N {
		p.hashes = make([]uint64, b.N)
	}
	p.hashes = p.hashes[:b.N]
	clear(p.hashes)
	for i, k := range p.keys {
		if d := p.dictionaryOf(p.send.Keys[i]); d != nil {
			d.hashRows(p.hashes, b.Cols[d.Column])
			continue
		}
		v, err := k.Eval(p.ctx, b, nil)
		if err != nil {
			return err
		}
		kernel.StableHashRows(p.hashes, v)
	}
	return nil
}

// add sends or buffers the rows of b assigned to r.
func (p *Partitioner) add(r *receiver, b *column.Batch, owned bool) error {
	switch {
	case len(r.pos) == 0 || r.done:
		return nil
	case len(r.pos) == b.N && b.N >= maxBatchRows/2:
		return p.putAll(r, b, owned)
	case r.waiting == nil:
		r.waiting = &column.Batch{}
		for _, v := range b.Cols {
			r.waiting.Cols = append(r.waiting.Cols, column.New(v.Type, 0))
		}
	}
	for i, v := range b.Cols {
		kernel.AppendRows(r.waiting.Cols[i], v, r.pos)
	}
	r.waiting.N += len(r.pos)
	if bytes := column.MemoryBytes(r.waiting.Cols); r.waiting.N < maxBatchRows && bytes < p.flushBytes() {
		p.shortOfMemory = p.shortOfMemory || r.buffers.Cover(p.ctx.Memory, bytes) != nil
		if p.shortOfMemory && !r.buffers.Covers(bytes) {
			return p.flush(r, false) // buffering is optional
		}
		return nil
	}
	return p.flush(r, true)
}

// flushBytes returns the size at which a receiver's buffer is flushed. All buffers together take only a small part of
// the statement's memory limit, which leaves the rest to its operators.
func (p *Partitioner) flushBytes() int64 {
	const share, minBatchBytes = 16, 32 << 10
	limit := p.ctx.Memory.Limit()
	if limit == 0 {
		return maxBatchBytes
	}
	return min(max(limit/share/int64(len(p.to)), minBatchBytes), maxBatchBytes)
}

// putAll flushes the rows that are buffered for r, and then sends all of b to r.
func (p *Partitioner) putAll(r *receiver, b *column.Batch, owned bool) error {
	if err := p.flush(r, false); err != nil {
		return err
	}
	if _, copies := r.out.(Copier); !owned && !copies {
		b = reduce.Concat([]*column.Batch{b})
	}
	return p.put(r, Rows{Batch: b})
}

// flush sends the buffered rows. If more is true, it prepares a buffer for as many rows again.
func (p *Partitioner) flush(r *receiver, more bool) error {
	b := r.waiting
	if b == nil || b.N == 0 || r.done {
		return nil
	}
	r.waiting = nil
	more = more && column.MemoryBytes(b.Cols) < p.flushBytes() // otherwise a few long values have enlarged b
	if _, copies := r.out.(Copier); more && copies {
		err := p.put(r, Rows{Batch: b})
		for _, v := range b.Cols {
			v.Reset(v.Type)
		}
		b.N, r.waiting = 0, b
		return err
	}
	if more {
		r.waiting = &column.Batch{}
		for _, v := range b.Cols {
			next := column.New(v.Type, 0)
			next.Grow(b.N+b.N/8, len(v.Data)+len(v.Data)/8)
			r.waiting.Cols = append(r.waiting.Cols, next)
		}
	}
	return p.put(r, Rows{Batch: b})
}

// finish is flush for the last rows of r.
func (p *Partitioner) finish(r *receiver) error {
	out, ok := r.out.(Finisher)
	switch {
	case !ok || r.done:
		return p.flush(r, false)
	case r.waiting == nil || r.waiting.N == 0:
		return out.Finish(nil)
	}
	return out.Finish(r.waiting)
}

func (p *Partitioner) put(r *receiver, rows Rows) error {
	if r.done {
		return nil
	}
	err := r.out.Put(rows)
	if !errors.Is(err, ErrReceiverDone) {
		return err
	}
	if !r.done {
		r.done = true
		p.left--
	}
	if p.left == 0 {
		return ErrReceiverDone
	}
	return nil
}

// End flushes the buffers, unless the sender failed with err, and ends all outlets. It returns err
// or else the first new error. ErrReceiverDone counts as success.
func (p *Partitioner) End(err error) error {
	if sampler := p.sampler; sampler != nil && err == nil {
		p.sampler = nil
		err = p.Add(sampler.batch())
	}
	if errors.Is(err, ErrReceiverDone) {
		err = nil
	}
	for i := range p.to {
		if err == nil {
			if err = p.finish(&p.to[i]); errors.Is(err, ErrReceiverDone) {
				err = nil
			}
		}
	}
	for i := range p.to {
		if e := p.to[i].out.End(err); err == nil && !errors.Is(e, ErrReceiverDone) {
			err = e
		}
	}
	return err
}
