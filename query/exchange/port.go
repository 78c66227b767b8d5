package exchange

import (
	"cmp"
	"context"
	"encoding/binary"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/batchcodec"
	"github.com/alluviumdb/alluvium/query/rel"
)

// Rows is a batch, either in memory or encoded by batchcodec.
type Rows struct {
	Batch   *column.Batch
	Encoded []byte // the serialized batch; set only if Batch is nil
	// DictionaryOf, if not 0, is the number of a column, counted from 1. The batch then has no rows of the
	// input, but the next values of the sender's dictionary for that column.
	DictionaryOf uint32

	from *stream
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
	silent  int // senders that have neither sent a row nor finished
	streams []*stream
	waiting []Rows
	bytes   int64               // memory used by the batches in waiting
	file    *resource.SpillFile // rows spilled before the first read, or nil
	reading bool                // true once the receiver has started reading; no rows are spilled after that
	closed  bool
	err     error // sender or buffering error, returned to the reader
	// dictionaryBytes is the memory that is reserved for the dictionaries of streams.
	dictionaryBytes int64

	// Only the reader uses these fields.
	at      int64                  // read offset in file
	wanted  []int                  // the columns of KeepCodes, until their dictionaries are merged
	kept    map[int]*column.Vector // the merged dictionaries, by column
	decoder rel.CodeDecoder
}

func newPort(ctx context.Context, senders int, cfg *Config) *Port {
	p := &Port{ctx: ctx, senders: senders, silent: senders, memory: cfg.Memory, spill: cfg.Spill}
	p.changed = sync.NewCond(&p.mu)
	return p
}

func (p *Port) wake() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.changed.Broadcast()
}

// connect adds a sender.
func (p *Port) connect() *stream {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := &stream{id: uint32(len(p.streams)), dictionaries: map[int]*receivedDictionary{}}
	p.streams = append(p.streams, s)
	return s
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
	if r.DictionaryOf == 0 && !r.from.hasRows {
		r.from.hasRows = true
		p.silent--
	}
	var err error
	if r.DictionaryOf > 0 {
		err = p.addDictionary(&r)
	} else if !p.reading && p.spill != nil && p.memory.UnderPressure(n) {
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

// write spills r after its length and the ID of its stream, of 4 bytes each. p.mu must be held.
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
	var header [8]byte
	binary.LittleEndian.PutUint32(header[:], uint32(len(r.Encoded)))
	binary.LittleEndian.PutUint32(header[4:], r.from.id)
	if _, err = p.file.Write(header[:]); err == nil {
		_, err = p.file.Write(r.Encoded)
	}
	return err
}

// end records that a sender has finished, with an optional error, and wakes the reader.
func (p *Port) end(from *stream, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.senders--; !from.hasRows {
		p.silent--
	}
	if p.err == nil {
		p.err = err
	}
	p.changed.Broadcast()
}

// Await implements rel.Source. The port applies no backpressure meanwhile, because it is not being read.
func (p *Port) Await() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for p.senders > 0 && !p.closed && p.err == nil && p.ctx.Err() == nil {
		p.changed.Wait()
	}
	return cmp.Or(context.Cause(p.ctx), p.err)
}

// Next returns the next batch, which belongs to the caller; nil when all senders are done.
// It is called by one goroutine.
func (p *Port) Next() (_ *column.Batch, err error) {
	defer sqlerr.RecoverAbort(&err)
	if p.wanted != nil {
		if err := p.mergeWanted(); err != nil {
			return nil, err
		}
	}
	r, err := p.next()
	if err != nil || r == nil {
		return nil, err
	}
	b, err := r.decode(p.memory)
	if err != nil {
		return nil, err
	}
	return p.translate(b, r.from), nil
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
	var header [8]byte
	if _, err := p.file.ReadAt(header[:], p.at); err != nil {
		return nil, err
	}
	n, id := int64(binary.LittleEndian.Uint32(header[:])), int(binary.LittleEndian.Uint32(header[4:]))
	if p.at += int64(len(header)); p.at+n > p.file.Size() || id >= len(p.streams) {
		return nil, sqlerr.New(sqlerr.DataCorrupted, "unexpected end of temporary file in the middle of a batch")
	}
	r := &Rows{Encoded: make([]byte, n), from: p.streams[id]}
	_, err := p.file.ReadAt(r.Encoded, p.at)
	p.at += n
	return r, err
}

// Close discards buffered rows and rejects further ones. It is idempotent.
func (p *Port) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	p.memory.Release(p.bytes + p.dictionaryBytes)
	p.waiting, p.bytes, p.dictionaryBytes = nil, 0, 0
	p.file.Close()
	p.file = nil
	p.changed.Broadcast()
}
