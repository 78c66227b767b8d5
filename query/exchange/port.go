package exchange

import (
	"context"
	"encoding/binary"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/batchcodec"
)

// Rows is a batch, either in memory or encoded by batchcodec.
type Rows struct {
	Batch   *column.Batch
	Encoded []byte // the serialized batch; set only if Batch is nil
}

func (r *Rows) bytes() int64 {
	if r.Batch == nil {
		return int64(len(r.Encoded))
	}
	return 64 + column.MemoryBytes(r.Batch.Cols)
}

func (r *Rows) decode(memory *resource.Account) (*column.Batch, error) {
	if r.Batch != nil {
		return r.Batch, nil
	}
	return batchcodec.DecodeCharged(r.Encoded, memory)
}

// maxQueuedBytes is the queue size at which senders to an active port block.
const maxQueuedBytes = 8 << 20

// Port is the queue for one input of a stage.
//
// A stage reads its ports in sequence, and servers progress at different rates. Backpressure
// applies only after the first read of a port. Blocking earlier could deadlock, because the sender
// may also have rows that another server is waiting for. Rows that arrive earlier are buffered, and
// spill under memory pressure.
type Port struct {
	ctx    context.Context
	memory *resource.Account
	spill  *resource.Spill

	mu      sync.Mutex // guards the fields below
	changed *sync.Cond
	senders int // senders that have not finished
	waiting []Rows
	bytes   int64               // memory used by the batches in waiting
	file    *resource.SpillFile // rows spilled before the first read, or nil
	reading bool                // true once the receiver has started reading; no rows are spilled after that
	closed  bool
	err     error // sender or buffering error, returned to the reader

	at int64 // read offset in file
}

func newPort(ctx context.Context, senders int, cfg *Config) *Port {
	p := &Port{ctx: ctx, senders: senders, memory: cfg.Memory, spill: cfg.Spill}
	p.changed = sync.NewCond(&p.mu)
	return p
}

func (p *Port) wake() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.changed.Broadcast()
}

func (p *Port) put(ctx context.Context, r Rows) error {
	n := r.bytes()
	p.mu.Lock()
	defer p.mu.Unlock()
	for !p.closed && ctx.Err() == nil && p.ctx.Err() == nil && p.reading && p.bytes > 0 && (p.bytes+n > maxQueuedBytes || p.memory.UnderPressure(n)) {
		p.changed.Wait()
	}
	switch {
	case p.closed || p.ctx.Err() != nil:
		return ErrReceiverDone
	case ctx.Err() != nil:
		return ctx.Err()
	}
	var err error
	if !p.reading && p.spill != nil && p.memory.UnderPressure(n) {
		err = p.write(&r)
	} else if err = p.memory.Reserve(n); err == nil {
		p.waiting, p.bytes = append(p.waiting, r), p.bytes+n
	}
	if err != nil {
		// Report the error to the port's reader. The sender is only told to stop.
		p.err, err = err, ErrReceiverDone
	}
	p.changed.Broadcast()
	return err
}

// write spills r with a 4-byte length prefix. p.mu must be held.
func (p *Port) write(r *Rows) (err error) {
	if r.Batch != nil {
		if r.Encoded, err = batchcodec.Encode(r.Batch); err != nil {
			return err
		}
	}
	if p.file == nil {
		if p.file, err = p.spill.Create("exchange"); err != nil {
			return err
		}
	}
	var size [4]byte
	binary.LittleEndian.PutUint32(size[:], uint32(len(r.Encoded)))
	if _, err = p.file.Write(size[:]); err == nil {
		_, err = p.file.Write(r.Encoded)
	}
	return err
}

// end records that a sender has finished, with an optional error, and wakes the reader.
func (p *Port) end(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.senders--
	if p.err == nil {
		p.err = err
	}
	p.changed.Broadcast()
}

// Next returns the next batch, which belongs to the caller; nil when all senders are done.
// It is called by one goroutine.
func (p *Port) Next() (*column.Batch, error) {
	r, err := p.next()
	if err != nil || r == nil {
		return nil, err
	}
	return r.decode(p.memory)
}

func (p *Port) next() (*Rows, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reading = true
	for {
		switch {
		case p.ctx.Err() != nil:
			return nil, context.Cause(p.ctx)
		case p.err != nil:
			return nil, p.err
		case len(p.waiting) > 0:
			r := p.waiting[0]
			n := r.bytes()
			p.waiting[0] = Rows{}
			p.waiting, p.bytes = p.waiting[1:], p.bytes-n
			p.memory.Release(n)
			p.changed.Broadcast()
			return &r, nil
		case p.file != nil && p.at < p.file.Size():
			return p.read()
		case p.closed || p.senders <= 0:
			return nil, nil
		}
		p.changed.Wait()
	}
}

// read returns the next batch from the spill file.
func (p *Port) read() (*Rows, error) {
	var size [4]byte
	if _, err := p.file.ReadAt(size[:], p.at); err != nil {
		return nil, err
	}
	n := int64(binary.LittleEndian.Uint32(size[:]))
	if p.at += 4; p.at+n > p.file.Size() {
		return nil, sqlerr.New(sqlerr.DataCorrupted, "unexpected end of temporary file in the middle of a batch")
	}
	r := &Rows{Encoded: make([]byte, n)}
	_, err := p.file.ReadAt(r.Encoded, p.at)
	p.at += n
	return r, err
}

// Close discards buffered rows and rejects further ones. It is idempotent.
func (p *Port) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	p.memory.Release(p.bytes)
	p.waiting, p.bytes = nil, 0
	p.file.Close()
	p.file = nil
	p.changed.Broadcast()
}
