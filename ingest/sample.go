package ingest

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/internal/safego"
)

const (
	// sampleTime bounds how long one partition is read for a sample.
	sampleTime = 2 * time.Second
	// sampleReaders is the number of partitions that are read concurrently.
	sampleReaders = 16
)

// Sample returns the oldest records of every partition, interleaved. It returns up to maxRecords
// records, whose total size exceeds bytes only if the first record does. A partition with few
// records leaves its share to the others. An empty stream gives an empty sample.
func Sample(ctx context.Context, src Source, maxRecords, bytes int) ([][]byte, error) {
	parts, err := src.Partitions(ctx)
	if err != nil {
		return nil, err
	}
	// If there are at most sampleReaders partitions, each may read enough to fill the whole sample.
	// With more partitions, the per-partition limits shrink to bound total memory.
	shares := (len(parts) + sampleReaders - 1) / sampleReaders
	samplers := make([]sampler, len(parts))
	var readers safego.Group
	readers.SetLimit(sampleReaders)
	for i, p := range parts {
		samplers[i] = sampler{maxRecords: (maxRecords + shares - 1) / shares, bytes: (bytes + shares - 1) / shares}
		readers.Start(func() error { return samplers[i].read(ctx, src, p.ID) })
	}
	err = readers.Wait()
	records := interleave(samplers, maxRecords, bytes)
	if err != nil && (ctx.Err() == nil || len(records) == 0) { // a partial sample is acceptable on timeout
		return nil, err
	}
	return records, nil
}

// interleave takes one record from each partition in turn until the sample is full. A partition
// whose next record does not fit drops out.
func interleave(parts []sampler, maxRecords, bytes int) (out [][]byte) {
	for more := true; more; {
		more = false
		for i := range parts {
			p := &parts[i]
			if len(p.records) == 0 || len(out) >= maxRecords || len(out) > 0 && len(p.records[0]) > bytes {
				continue
			}
			out, bytes, more = append(out, p.records[0]), bytes-len(p.records[0]), true
			p.records = p.records[1:]
		}
	}
	return out
}

// sampler collects the records of one partition until it has enough.
type sampler struct {
	maxRecords, bytes int // remaining budget
	records           [][]byte
}

func (s *sampler) full() bool { return s.maxRecords <= 0 || s.bytes <= 0 }

// read samples a partition from its start, at most up to its current end.
func (s *sampler) read(ctx context.Context, src Source, part uint32) error {
	at, end, err := src.Bounds(ctx, part)
	if err != nil || at == end {
		return err
	}
	short, cancel := context.WithTimeout(ctx, sampleTime)
	defer cancel()
	err = Scan(short, src, part, at, end, func(r *Record) bool {
		s.add(r.Text())
		return !s.full()
	})
	if short.Err() != nil {
		return ctx.Err()
	}
	return err
}

// Scan passes the records of a partition from offset at to f, which must not retain them. It stops when f
// returns false, or after the batch that reaches end. If end is empty, it stops when it has caught up.
func Scan(ctx context.Context, src Source, partition uint32, at, end Offset, f func(*Record) (more bool)) error {
	r, err := src.Open(ctx, partition, Position{Offset: at})
	if err != nil {
		return err
	}
	defer r.Close()
	for end == "" || at < end {
		b, err := r.Fetch(ctx)
		switch {
		case errors.Is(err, ErrEndOfPartition), err == nil && len(b.Records) == 0 && b.Lag == 0:
			return nil
		case err != nil:
			return err
		}
		for i := range b.Records {
			if !f(&b.Records[i]) {
				return nil
			}
		}
		at = b.Next
	}
	return nil
}

// add copies a record into the sample if it fits.
func (s *sampler) add(value []byte) {
	switch {
	case value == nil || s.full():
	case len(s.records) > 0 && len(value) > s.bytes:
		s.maxRecords = 0 // mark the sampler as full
	default:
		s.records = append(s.records, slices.Clone(value))
		s.maxRecords, s.bytes = s.maxRecords-1, s.bytes-len(value)
	}
}
