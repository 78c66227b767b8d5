package writelog

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/instance"
)

// writeSource presents a table's write partitions as a stream. Its records are the committed blocks
// in the cluster state, and its offsets are row sequence numbers.
type writeSource struct {
	store *Store
	table uint32
}

var _ ingest.Source = (*writeSource)(nil)

// Partitions implements ingest.Source.
func (w *writeSource) Partitions(context.Context) ([]ingest.Partition, error) {
	t := w.store.env.View.State().Tables[w.table]
	if t == nil || t.Def == nil {
		return nil, instance.ErrNoTable
	}
	var out []ingest.Partition
	for _, p := range clusterstate.WritePartitions(t.LayoutID(), t.Def.Buckets()) {
		out = append(out, ingest.Partition{ID: p.Id, Name: p.Name})
	}
	return out, nil
}

// Resolve implements ingest.Source. Every start position resolves to the first row.
func (w *writeSource) Resolve(_ context.Context, partition uint32, _ ingest.Start) (ingest.Offset, error) {
	return ingest.Offset(clusterstate.WriteOffset(schema.BucketOfPartition(partition).FirstSeq())), nil
}

// Bounds implements ingest.Source.
func (w *writeSource) Bounds(_ context.Context, partition uint32) (earliest, end ingest.Offset, err error) {
	t := w.store.env.View.State().Tables[w.table]
	if t == nil {
		return "", "", instance.ErrNoTable
	}
	bucket := t.BucketOf(partition)
	first := bucket.NextSeq()
	for b := range bucket.Blocks(0) {
		first = b.FirstSeq
		break
	}
	return ingest.Offset(clusterstate.WriteOffset(first)), ingest.Offset(clusterstate.WriteOffset(bucket.NextSeq())), nil
}

// Open implements ingest.Source.
func (w *writeSource) Open(_ context.Context, partition uint32, at ingest.Position) (ingest.Reader, error) {
	r := &writeReader{w: w, partition: partition, next: clusterstate.ParseWriteOffset(string(at.Offset)), memory: resource.Decoding().NewLease()}
	r.changed, r.cancel = w.store.env.View.Subscribe()
	return r, nil
}

// FormatOffset implements ingest.Source.
func (w *writeSource) FormatOffset(o ingest.Offset) string {
	return clusterstate.WriteOffsetText(clusterstate.ParseWriteOffset(string(o)))
}

// ParseOffset implements ingest.Source.
func (w *writeSource) ParseOffset(s string) (ingest.Offset, error) {
	n, err := strconv.ParseUint(s, 10, 64)
	return ingest.Offset(clusterstate.WriteOffset(n)), err
}

// Distance implements ingest.Source.
func (w *writeSource) Distance(from, to ingest.Offset) int64 {
	return int64(clusterstate.ParseWriteOffset(string(to)) - clusterstate.ParseWriteOffset(string(from)))
}

// RetentionMillis implements ingest.Source: blocks stay for as long as they are needed.
func (w *writeSource) RetentionMillis(context.Context) (int64, error) { return -1, nil }

// Close implements ingest.Source.
func (w *writeSource) Close() error { return nil }

// writeReader returns the unread rows of one committed block per batch, so the segment is published at
// every commit boundary.
type writeReader struct {
	w         *writeSource
	partition uint32
	next      uint64
	changed   <-chan struct{}
	cancel    func()
	// memory covers the block that is being downloaded or appended. One commit can give a block to any number
	// of partitions, which must not all load theirs at once. A fetch that times out keeps the lease, because
	// its download continues.
	memory *resource.Lease
}

// largeBlockBytes is the size from which a block waits for memory. Smaller blocks never do, so that small
// writes stay visible while large ones queue.
const largeBlockBytes = 256 << 10

// ReleaseBatch frees the memory of the last batch, which the caller must no longer use.
func (r *writeReader) ReleaseBatch() { r.memory.Release() }

// LastResponse implements ingest.Reader.
func (r *writeReader) LastResponse() time.Time { return time.Now() }

// Fetch implements ingest.Reader.
func (r *writeReader) Fetch(ctx context.Context) (*ingest.RawBatch, error) {
	for {
		t := r.w.store.env.View.State().Tables[r.w.table]
		if t == nil {
			return nil, instance.ErrNoTable
		}
		bucket := t.BucketOf(r.partition)
		if b := bucket.BlockOf(r.next); b != nil {
			return r.read(ctx, t, b)
		}
		for b := range bucket.Blocks(r.next) {
			return nil, r.outOfRange(b.FirstSeq)
		}
		if bucket.NextSeq() > r.next {
			return nil, r.outOfRange(bucket.NextSeq())
		}
		r.ReleaseBatch()
		select {
		case <-r.changed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// outOfRange returns the error for rows before from that no longer have blocks, because they are in
// durable segments or lost.
func (r *writeReader) outOfRange(from uint64) *ingest.OutOfRangeError {
	return &ingest.OutOfRangeError{Wanted: ingest.Offset(clusterstate.WriteOffset(r.next)), Earliest: ingest.Offset(clusterstate.WriteOffset(from)),
		Latest: ingest.Offset(clusterstate.WriteOffset(from)), Missing: int64(from - r.next)}
}

// read returns the rows of b from the reader's position on.
func (r *writeReader) read(ctx context.Context, t *clusterview.Table, b *pb.WriteBlock) (*ingest.RawBatch, error) {
	written := t.BucketOf(r.partition).NextSeq()
	if b.Bytes >= largeBlockBytes {
		const copies = 3 // as stored, decrypted and decoded
		if err := r.memory.Grow(ctx, copies*int64(b.Bytes)); err != nil {
			return nil, err
		}
	}
	if b.Location != nil {
		r.w.store.Prefetch(t.BucketOf(r.partition).Blocks(b.FirstSeq))
	}
	data, err := r.w.store.Read(ctx, b)
	switch {
	case errors.Is(err, blockstore.ErrDamaged):
		return nil, r.lostRange(ctx, t, b, err)
	case err != nil:
		return nil, fmt.Errorf("could not read rows %d to %d of a committed write: %w", b.FirstSeq, b.FirstSeq+b.Rows, err)
	}
	at, skipped := ingest.Offset(clusterstate.WriteOffset(r.next)), b.SkippedRows+r.next-b.FirstSeq
	r.next = b.FirstSeq + b.Rows
	lag := int64(0)
	if r.next < written {
		lag = 1
	}
	rows := max(len(data)-int(b.RejectedBytes), 0)
	return &ingest.RawBatch{
		Records: []ingest.Record{{Key: data[rows:], Value: data[:rows], Timestamp: b.TimeMicros}}, Offset: func(int) ingest.Offset { return at },
		Next: ingest.Offset(clusterstate.WriteOffset(r.next)), HighWatermark: ingest.Offset(clusterstate.WriteOffset(written)), Lag: lag,
		SkippedRows: int(skipped), Acknowledged: !b.Streamed,
	}, nil
}

// Close implements ingest.Reader.
func (r *writeReader) Close() error {
	r.cancel()
	r.ReleaseBatch()
	return nil
}

var _ ingest.Decoder = (*Decoder)(nil)
