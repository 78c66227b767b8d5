package streams

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/transform"
)

const (
	// maxDecodedValues limits records times columns in one call of a decoder. The size of a fetch does not bound that,
	// because even an empty record has a value in every column.
	maxDecodedValues = 1 << 20
	// A batch of several records is split if its input exceeds maxInputBytes, or its rows maxRowBytes.
	maxInputBytes, maxRowBytes = 4 << 20, 32 << 20
	// rowCopies is how often rows count, because their vectors are copied as they grow, and again by the sink.
	rowCopies = 3
	// unleasedBytes is the size up to which rows and buffers need no lease, so that a few new records never wait
	// behind large batches.
	unleasedBytes = 64 << 10
	// keepTime is how long a decoder keeps leased buffers. After that, other partitions get a chance to keep theirs.
	keepTime = 10 * time.Second
)

// rowMemory charges the decoded rows of a reader to the pools that all readers of a server share.
//
// A decoder reports its memory as it works. If the lease cannot grow at once, the reader discards the batch, frees
// everything, waits for a larger lease and decodes the batch again. A shortage therefore never rejects a record, and
// waiting does not count as the time of the table's transforms.
//
// INVARIANT: a reader that waits for a lease holds neither a lease for rows nor a CPU slot, and one that holds a lease
// waits for no seal, commit or fetch.
type rowMemory struct {
	// rows covers the current batch from Decode to ReleaseRows, and buffers what dec keeps afterwards. Both are nil
	// before the first batch.
	rows, buffers *resource.Lease
	leased        int // the size of the rows that the lease covers
	// expansion is the size of the latest rows as a multiple of their estimate.
	expansion float64
	waited    time.Duration

	// The state of one attempt to decode.
	used     int
	canSplit bool
	refused  bool
	cancel   func() // interrupts the attempt

	dec       ingest.Decoder // nil if no decoder has buffers
	out       *ingest.Decoded
	inUse     bool      // the sink may be reading out
	kept      int       // the size of the buffers of dec, or of the dropped ones if dec is nil
	keptSince time.Time // when the buffers first needed a lease, or zero
	unmatched int       // the entries of out.Unmatched that FieldUsage has seen
}

// Decode decodes as much of b as dec can decode at once, and returns that part. The rest is returned by
// the next fetches. If a transform is canceled or too slow, Decode fails, and the reader must be reopened.
//
// Decode waits for the memory of the rows. It then calls admit, unless that is nil. If admit fails, Decode returns its
// error and the part, which the caller can pass to Unread. In any case, the caller must call ReleaseRows.
func (r *Reader) Decode(ctx context.Context, dec ingest.Decoder, b *ingest.RawBatch, out *ingest.Decoded, admit func() error) (*ingest.RawBatch, error) {
	r.memory.waited = 0
	for columns := len(r.stream.table.Def().Schema.Fields); ; {
		input, values := inputBytes(b.Records), len(b.Records)*columns
		if len(b.Records) <= 1 || input <= maxInputBytes && values <= maxDecodedValues {
			if err := r.decodeLeased(ctx, dec, b.Records, out, input+8*values, admit); err != nil || !out.TooLarge {
				return b, err
			}
		}
		var rest *ingest.RawBatch
		b, rest = b.SplitAt(len(b.Records) / 2)
		r.Unread(rest)
	}
}

func inputBytes(records []ingest.Record) (n int) {
	for i := range records {
		n += len(records[i].Value)
	}
	return n
}

// decodeLeased decodes records, whose rows take estimate bytes unless they expand, until an attempt has had enough memory.
func (r *Reader) decodeLeased(ctx context.Context, dec ingest.Decoder, records []ingest.Record, out *ingest.Decoded, estimate int, admit func() error) error {
	m := &r.memory
	if env := r.stream.table.env; m.rows == nil {
		m.rows, m.buffers = env.StreamRows.NewLease(), env.StreamBuffers.NewLease()
	}
	charged := transform.ReservesMemory(dec) // the source of write blocks has leased their memory
	for want := int(float64(estimate) * max(m.expansion, 1)); ; want = 2 * m.used {
		if charged && !m.growNow(want) {
			if err := r.waitForLease(ctx, want); err != nil {
				return err
			}
		}
		m.inUse = true
		if admit != nil {
			if err := admit(); err != nil {
				return err
			}
		}
		if charged && m.dec == nil {
			if m.dec, m.out = dec, out; m.kept > rowCopies*m.leased || !transform.RecoverBuffers(dec) {
				m.kept = 0
			}
		}
		m.used, m.canSplit, m.refused = 0, len(records) > 1, false
		err := r.decodeWithinBudget(ctx, dec, records, out)
		m.kept = max(m.kept, m.used)
		switch {
		case !m.refused || ctx.Err() != nil:
			m.expansion = float64(m.used) / float64(max(estimate, 1))
			return err
		case m.canSplit && m.used > maxRowBytes:
			out.TooLarge = true
			return nil
		}
	}
}

// reserve implements decode.Options.Reserve.
func (m *rowMemory) reserve(bytes int) bool {
	if m.refused {
		return false
	}
	m.used += bytes
	if m.refused = m.canSplit && m.used > maxRowBytes || !m.growNow(m.used); m.refused {
		m.cancel()
	}
	return !m.refused
}

// growNow makes the lease cover n bytes of rows, unless it would have to wait.
func (m *rowMemory) growNow(n int) bool {
	if n <= max(m.leased, unleasedBytes) {
		return true
	}
	n += unleasedBytes // so that few calls take the pool's lock
	if !m.rows.GrowNow(rowCopies * int64(n)) {
		return false
	}
	m.leased = n
	return true
}

// waitForLease waits until the lease covers n bytes of rows.
func (r *Reader) waitForLease(ctx context.Context, n int) error {
	m, start := &r.memory, time.Now()
	r.ReleaseRows()
	if r.progress != nil {
		r.progress.SetWaiting(true)
		defer r.progress.SetWaiting(false)
	}
	defer func() { m.waited += time.Since(start) }()
	grow := func() error {
		err := m.rows.Grow(ctx, rowCopies*int64(n))
		if err == nil {
			m.leased = n
		}
		return err
	}
	if r.worker != nil {
		return r.worker.RunBlocking(grow)
	}
	return grow()
}

// MemoryWait returns how long the last call of Decode has waited for memory.
func (r *Reader) MemoryWait() time.Duration { return r.memory.waited }

// ReleaseRows ends the use of the output of Decode, if there is any. The decoder keeps its buffers only if they fit
// in the server's pool for them.
func (r *Reader) ReleaseRows() {
	m := &r.memory
	if !m.inUse {
		return
	}
	defer m.rows.Release()
	if m.inUse, m.leased = false, 0; m.dec == nil {
		return
	}
	// Different batches can fill different columns, so the largest batch is only a lower bound.
	m.kept = max(m.kept, capacityOf(m.out))
	size := m.kept + transform.KeptBytes(m.dec)
	if size <= unleasedBytes {
		return
	}
	if m.keptSince.IsZero() {
		m.keptSince = time.Now()
	}
	if !m.buffers.TryGrow(int64(size)) {
		m.dropBuffers()
	}
}

// capacityOf returns the memory of the vectors in out.
func capacityOf(out *ingest.Decoded) int {
	if out.Runs == nil {
		return int(column.MemoryBytes(out.Rows.Cols))
	}
	var n int64
	for i := range out.Runs {
		n += out.Runs[i].Values.MemoryBytes()
	}
	return int(n)
}

// expireBuffers frees leased buffers after keepTime.
func (m *rowMemory) expireBuffers() {
	if time.Since(m.keptSince) > keepTime {
		m.dropBuffers()
	}
}

// dropBuffers frees the buffers of the decoder if they need a lease, unless the sink is still using them.
func (m *rowMemory) dropBuffers() {
	if m.keptSince.IsZero() || m.inUse {
		return
	}
	transform.DropBuffers(m.dec)
	*m.out = ingest.Decoded{}
	m.dec, m.out, m.keptSince, m.unmatched = nil, nil, time.Time{}, 0
	m.buffers.Release()
}

// ObserveFields records in the table's FieldUsage which fields the output of Decode has filled. s is the decoder's schema.
func (r *Reader) ObserveFields(s *schema.Schema, out *ingest.Decoded) {
	r.memory.unmatched = r.stream.table.Fields.Observe(s, out, r.memory.unmatched, time.Now())
}
