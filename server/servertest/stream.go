// Package servertest provides an in-memory stream with fault injection.
package servertest

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
)

// Stream is an in-memory ingest.Source whose offsets are record numbers. It is safe for concurrent
// use and remains usable after Close.
type Stream struct {
	mu             sync.Mutex
	identity       string                // replaced by Recreate
	parts          map[uint32]*partition // partitions by ID; nil while the stream is deleted
	err            error                 // injected error
	maxRandomBatch int                   // maximum random batch size; 0 for full batches
	lagFactor      int                   // see ScaleLag
	changed        chan struct{}
}

type partition struct {
	records []ingest.Record
	first   int // offset of the oldest record held
	closed  bool
	parents []uint32
	hidden  bool // omitted from Partitions, like an expired shard
}

var _ ingest.Source = (*Stream)(nil)

// NewStream returns a stream with partitions 0..n-1.
func NewStream(n int) *Stream {
	s := &Stream{lagFactor: 1, changed: make(chan struct{})}
	s.Recreate(n)
	return s
}

// SetIdentity replaces the random identity, so that the stream can stand for one of an earlier process.
func (s *Stream) SetIdentity(identity string) { s.update(func() { s.identity = identity }) }

// Recreate replaces the stream with an empty one that has a new identity and n partitions.
func (s *Stream) Recreate(n int) {
	s.update(func() {
		s.identity = strconv.FormatUint(rand.Uint64(), 36)
		s.parts = map[uint32]*partition{}
		for i := range n {
			s.parts[uint32(i)] = &partition{}
		}
	})
}

// Delete deletes the stream.
func (s *Stream) Delete() { s.update(func() { s.parts = nil }) }

// fault returns the currently injected error. The caller must hold mu.
func (s *Stream) fault() error {
	if s.err == nil && s.parts == nil {
		return ingest.ErrNoStream
	}
	return s.err
}

// update changes the stream and wakes readers.
func (s *Stream) update(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	close(s.changed)
	s.changed = make(chan struct{})
}

// Add appends records to a partition.
func (s *Stream) Add(part uint32, records ...string) {
	s.update(func() {
		now := time.Now().UnixMicro()
		for _, r := range records {
			s.parts[part].records = append(s.parts[part].records, ingest.Record{Value: []byte(r), Timestamp: now})
		}
	})
}

// AddRecord appends a record that can have a key, and its own timestamp.
func (s *Stream) AddRecord(part uint32, r ingest.Record) {
	r.Timestamp = cmp.Or(r.Timestamp, time.Now().UnixMicro())
	s.update(func() { s.parts[part].records = append(s.parts[part].records, r) })
}

// Replace changes a record that is in the stream already.
func (s *Stream) Replace(part uint32, i int, value string) {
	s.update(func() { s.parts[part].records[i].Value = []byte(value) })
}

// RandomizeBatches makes each fetch return between 1 and most records, so that replicas see
// different batch boundaries.
func (s *Stream) RandomizeBatches(most int) { s.update(func() { s.maxRandomBatch = most }) }

// ScaleLag multiplies the lag that batches report, so that a few unread records count as a backlog.
func (s *Stream) ScaleLag(factor int) { s.update(func() { s.lagFactor = factor }) }

// AddPartition adds a partition that succeeds the given parents.
func (s *Stream) AddPartition(part uint32, parents ...uint32) {
	s.update(func() { s.parts[part] = &partition{parents: parents} })
}

// ClosePartition makes readers get ingest.ErrEndOfPartition after the last record.
func (s *Stream) ClosePartition(part uint32) { s.update(func() { s.parts[part].closed = true }) }

// ExpirePartition removes a partition and its records, like an expired Kinesis shard.
func (s *Stream) ExpirePartition(part uint32) {
	s.update(func() {
		p := s.parts[part]
		p.hidden, p.closed, p.first = true, true, len(p.records)
	})
}

// Trim drops the records before an offset, as retention does.
func (s *Stream) Trim(part uint32, before int) { s.update(func() { s.parts[part].first = before }) }

// Truncate drops the records at and after an offset, simulating broker data loss.
func (s *Stream) Truncate(part uint32, from int) {
	s.update(func() { s.parts[part].records = s.parts[part].records[:from] })
}

// Fail injects err into subsequent calls. Fail(nil) clears it.
func (s *Stream) Fail(err error) { s.update(func() { s.err = err }) }

func offset(n int) ingest.Offset {
	var b [8]byte
	binary.BigEndian.PutUint64(b[:], uint64(n))
	return ingest.Offset(b[:])
}

func number(o ingest.Offset) int { return int(binary.BigEndian.Uint64([]byte(o))) }

// Partitions implements ingest.Source.
func (s *Stream) Partitions(context.Context) ([]ingest.Partition, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []ingest.Partition
	for id, p := range s.parts {
		if p.hidden {
			continue
		}
		out = append(out, ingest.Partition{ID: id, Name: strconv.Itoa(int(id)), Parents: p.parents, Closed: p.closed, Stream: s.identity})
	}
	return out, s.fault()
}

// Resolve implements ingest.Source.
func (s *Stream) Resolve(_ context.Context, part uint32, start ingest.Start) (ingest.Offset, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.parts[part] == nil {
		return "", cmp.Or(s.fault(), ingest.ErrUnknownPartition)
	}
	switch start.Kind {
	case ingest.StartLatest:
		return offset(len(s.parts[part].records)), s.err
	case ingest.StartTimestamp:
		p := s.parts[part]
		n := p.first
		for n < len(p.records) && p.records[n].Timestamp < start.Timestamp*1000 {
			n++
		}
		return offset(n), s.err
	case ingest.StartExplicit:
		return s.ParseOffset(start.Offset)
	}
	return offset(s.parts[part].first), s.err
}

// Bounds implements ingest.Source.
func (s *Stream) Bounds(_ context.Context, part uint32) (earliest, end ingest.Offset, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.parts[part] == nil {
		return "", "", cmp.Or(s.fault(), ingest.ErrUnknownPartition)
	}
	return offset(s.parts[part].first), offset(len(s.parts[part].records)), s.err
}

// FormatOffset implements ingest.Source.
func (s *Stream) FormatOffset(o ingest.Offset) string { return strconv.Itoa(number(o)) }

// ParseOffset implements ingest.Source.
func (s *Stream) ParseOffset(text string) (ingest.Offset, error) {
	n, err := strconv.Atoi(text)
	return offset(n), err
}

// Distance implements ingest.Source.
func (s *Stream) Distance(from, to ingest.Offset) int64 { return int64(number(to) - number(from)) }

// RetentionMillis implements ingest.Source.
func (s *Stream) RetentionMillis(context.Context) (int64, error) { return 3_600_000, nil }

// Close implements ingest.Source.
func (s *Stream) Close() error { return nil }

// Open implements ingest.Source.
func (s *Stream) Open(_ context.Context, part uint32, at ingest.Position) (ingest.Reader, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := &reader{s: s, part: part, next: number(at.Offset), stream: at.Stream}
	if r.stream == "" {
		r.stream = s.identity
	}
	return r, s.err
}

type reader struct {
	s      *Stream
	part   uint32
	next   int
	stream string // identity of the stream that next refers to
}

// maxBatch keeps batches small, so that segments do not overshoot their flush thresholds by much.
const maxBatch = 50

var errNothing = errors.New("nothing new")

// LastResponse implements ingest.Reader.
func (r *reader) LastResponse() time.Time { return time.Now() }

// Fetch implements ingest.Reader.
func (r *reader) Fetch(ctx context.Context) (*ingest.RawBatch, error) {
	for {
		b, wait, err := r.try()
		if !errors.Is(err, errNothing) {
			return b, err
		}
		select {
		case <-wait:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (r *reader) try() (*ingest.RawBatch, <-chan struct{}, error) {
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	p := r.s.parts[r.part]
	if err := r.unreadable(p); err != nil {
		return nil, nil, err
	}
	switch end := len(p.records); {
	case r.next < p.first:
		return nil, nil, &ingest.OutOfRangeError{Wanted: offset(r.next), Earliest: offset(p.first), Latest: offset(end), Missing: int64(p.first - r.next)}
	case r.next > end:
		return nil, nil, &ingest.OutOfRangeError{Wanted: offset(r.next), Earliest: offset(p.first), Latest: offset(end), Missing: -1}
	case r.next < end:
		n := maxBatch
		if r.s.maxRandomBatch > 0 {
			n = 1 + rand.IntN(r.s.maxRandomBatch)
		}
		return r.batch(p, min(end, r.next+n)), nil, nil
	case p.closed:
		return nil, nil, ingest.ErrEndOfPartition
	}
	return nil, r.s.changed, errNothing
}

// unreadable returns the error that a read of p should fail with, or nil. The caller must hold mu.
func (r *reader) unreadable(p *partition) error {
	err := r.s.fault()
	switch {
	case err != nil:
		return err
	case r.stream != r.s.identity:
		e := &ingest.ReplacedError{Was: r.stream, Is: r.s.identity, Start: offset(0)}
		if p != nil {
			e.Start = offset(p.first)
		}
		return e
	case p == nil:
		return fmt.Errorf("partition %d: %w", r.part, ingest.ErrUnknownPartition)
	}
	return nil
}

func (r *reader) batch(p *partition, to int) *ingest.RawBatch {
	from := r.next
	b := &ingest.RawBatch{
		Next: offset(to), HighWatermark: offset(len(p.records)), Lag: int64((len(p.records) - to) * r.s.lagFactor),
		Offset: func(i int) ingest.Offset { return offset(from + i) },
	}
	b.Records = slices.Clone(p.records[from:to])
	r.next = to
	return b
}

// Close implements ingest.Reader.
func (r *reader) Close() error { return nil }
