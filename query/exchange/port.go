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

// Rows is a batch, as it is or as batchcodec encodes it.
type Rows struct {
	Batch   *column.Batch
	Encoded []byte // if Batch is nil
}

func (r *Rows) bytes() int64 {
	if r.Batch == nil {
		return int64(len(r.Encoded))
	}
	n := int64(64)
	for _, v := range r.Batch.Cols {
		n += v.MemoryBytes()
	}
	return n
}

func (r *Rows) decode() (*column.Batch, error) {
	if r.Batch != nil {
		return r.Batch, nil
	}
	return batchcodec.Decode(r.Encoded)
}

// aheadBytes is how much waits for the reader of a port before its senders do.
const aheadBytes = 8 << 20

// Port is an input of a stage: it keeps what is sent until it is read.
//
// A stage reads its ports one after the other, and each of its servers at its own pace.
// Senders of a port that is being read wait for its reader. Those of one whose turn has not
// come never do: the same sender may have rows for a server that is further, and if it
// waited here, both servers might wait for each other. So what comes before the first read
// is kept, on disk where memory is short.
type Port struct {
	ctx    context.Context
	memory *resource.Account
	spill  *resource.Spill

	mu      sync.Mutex // guards the fields below
	changed *sync.Cond
	senders int // that have not ended
	waiting []Rows
	bytes   int64               // of waiting
	file    *resource.SpillFile // what came before the first read and had no room; nil: nothing
	reading bool                // the first read has begun, after which nothing is written to file
	closed  bool
	err     error // of a sender

	at int64 // the reader's place in file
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
	for !p.closed && ctx.Err() == nil && p.ctx.Err() == nil && p.reading && p.bytes > 0 && (p.bytes+n > aheadBytes || p.memory.Pressed(n)) {
		p.changed.Wait()
	}
	switch {
	case p.closed || p.ctx.Err() != nil:
		return ErrEnough
	case ctx.Err() != nil:
		return ctx.Err()
	}
	var err error
	if !p.reading && p.spill != nil && p.memory.Pressed(n) {
		err = p.write(&r)
	} else if err = p.memory.Take(n); err == nil {
		p.waiting, p.bytes = append(p.waiting, r), p.bytes+n
	}
	if err != nil { // the reader says so
		p.err, err = err, ErrEnough
	}
	p.changed.Broadcast()
	return err
}

// write appends rows to the file, behind their length in 4 bytes. p.mu is held.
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

// end counts a sender that is done.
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
	return r.decode()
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
			p.memory.Give(n)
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

// read returns the next rows of the file.
func (p *Port) read() (*Rows, error) {
	var size [4]byte
	if _, err := p.file.ReadAt(size[:], p.at); err != nil {
		return nil, err
	}
	n := int64(binary.LittleEndian.Uint32(size[:]))
	if p.at += 4; p.at+n > p.file.Size() {
		return nil, sqlerr.New(sqlerr.DataCorrupted, "unexpected end of temporary file in the middle of a batch")
	}
	r := &Rows{Encoded: make([]byte, n)} // the batch refers to these bytes
	_, err := p.file.ReadAt(r.Encoded, p.at)
	p.at += n
	return r, err
}

// Close forgets what is there: no more rows are wanted. It may be called again.
func (p *Port) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	p.memory.Give(p.bytes)
	p.waiting, p.bytes = nil, 0
	p.file.Close()
	p.file = nil
	p.changed.Broadcast()
}
