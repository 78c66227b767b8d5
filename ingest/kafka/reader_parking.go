package kafka

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A reader parks when its partition has been idle for a while: it closes its client and waits on
// the shared idleWatcher. If records arrive soon after parking, the required idle time doubles, so
// that a partition with sparse records does not reconnect for each of them.
const (
	defaultParkAfter = 5 * time.Second
	maxParkAfter     = 2 * time.Minute
)

// poll returns the next fetches, which may be empty. It parks an idle reader (closes its client and
// waits on the idleWatcher) and reconnects when records arrive. Idleness is checked on entry only,
// which suffices because consumers fetch with a timeout.
//
// INVARIANT: r.client is nil only while r.watch is set, and r.watch.offset equals r.next.
func (r *reader) poll(ctx context.Context) (kgo.Fetches, error) {
	if r.watch == nil && r.idleFor >= r.parkAfter {
		r.startWatch(ctx)
	}
	if r.client == nil {
		return r.pollParked(ctx)
	}
	// The reader's own client keeps fetching until the idleWatcher has received its first response,
	// so that no record is delayed during the handover.
	if r.watch != nil {
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(r.watch.answered, cancel)()
	}
	r.client.UpdateFetchMaxBytes(r.src.fetchBytes, r.memory.fetchBytes(r.src.fetchBytes))
	start := time.Now()
	fetches := r.client.PollRecords(ctx, maxRecords)
	if fetches.NumRecords() > 0 {
		r.memory.setWaiting(false) // at once, because the client is already fetching the next response
	}
	if !interrupted(ctx, fetches) {
		r.stopWatch()
		return fetches, nil
	}
	switch {
	case r.watch == nil:
		r.idleFor += time.Since(start)
	case r.watch.ended.Err() != nil:
		if p, all := r.decodeWatched(); all && len(p.Records) == 0 {
			r.emptyTo = r.src.endOf(&p)
		}
		r.stopWatch()
	case r.watch.answered.Err() != nil:
		r.disconnect()
		r.client, r.parkedAt = nil, time.Now()
	}
	return nil, nil
}

// interrupted reports whether fetches holds nothing but the error of ctx.
func interrupted(ctx context.Context, fetches kgo.Fetches) bool {
	return ctx.Err() != nil && fetches.Empty() && errors.Is(fetches.Err(), ctx.Err())
}

// startWatch registers the reader with the watcher. On failure, the reader keeps its client and
// retries after another idle period.
func (r *reader) startWatch(ctx context.Context) {
	r.idleFor = 0
	t, err := r.src.describe(ctx, r.client)
	leader, ok := t.leaders[r.partition]
	if err != nil || !ok || leader.broker < 0 || t.id != "" && t.id != r.stream {
		return
	}
	r.watch = &watch{
		topic: topicKey{r.src.topic, t.rawID}, partition: r.partition, leader: leader,
		offset: r.next, maxBytes: min(r.src.fetchBytes, idleFetchBytes), lastResponse: &r.lastResponse,
	}
	r.src.idle.add(r.watch)
}

func (r *reader) stopWatch() {
	if r.watch != nil {
		r.watch.end()
	}
	r.watch, r.idleFor = nil, 0
}

// pollParked waits for the watch to end and then reconnects. It returns the records that the watch
// has received, so they do not wait for the new connection.
func (r *reader) pollParked(ctx context.Context) (kgo.Fetches, error) {
	select {
	case <-r.watch.ended.Done():
	case <-ctx.Done():
		if r.watch.ended.Err() == nil {
			return nil, nil
		}
	}
	p, _ := r.decodeWatched()
	next := r.next
	if n := len(p.Records); n > 0 {
		next = p.Records[n-1].Offset + 1
	}
	if err := r.connectAt(next); err != nil {
		return nil, err
	}
	r.stopWatch()
	if len(p.Records) == 0 {
		r.verified = false // the topic may have been deleted or recreated
		return nil, nil
	}
	if r.parkAfter = min(2*r.parkAfter, maxParkAfter); time.Since(r.parkedAt) > maxParkAfter {
		r.parkAfter = r.src.parkAfter
	}
	return kgo.Fetches{{Topics: []kgo.FetchTopic{{Topic: r.src.topic, Partitions: []kgo.FetchPartition{p}}}}}, nil
}

// decodeWatched decodes as many as it can of the records that the idleWatcher received for the
// reader. It ignores errors, because the reader's next client fetches the remaining records again
// and reports their errors. all is true if the partition had no further records.
func (r *reader) decodeWatched() (_ kgo.FetchPartition, all bool) {
	raw := r.watch.records.Load()
	if raw == nil {
		return kgo.FetchPartition{}, false
	}
	opts := kgo.ProcessFetchPartitionOpts{KeepControlRecords: true, Offset: r.next, Topic: r.src.topic, Partition: r.partition}
	if r.src.committed {
		opts.IsolationLevel = kgo.ReadCommitted()
	}
	// Nothing is leased for these records. The library ignores a batch that is cut short.
	room, prefix := max(r.src.budget.allowance(false), ordinaryBatchBytes), *raw
	prefix.RecordBatches = raw.RecordBatches[:min(int64(len(raw.RecordBatches)), room/maxParseExpansion)]
	p, next := kgo.ProcessFetchPartition(opts, &prefix, &boundedDecompressor{r.src.budget, min(room, smallBatchBytes)}, nil)
	all = p.Err == nil && len(p.Records) <= maxRecords && (len(raw.RecordBatches) == 0 || next >= r.src.endOf(&p))
	p.Records, p.Err = p.Records[:min(len(p.Records), maxRecords)], nil
	return p, all
}

// boundedDecompressor decompresses batches up to a total parsed size. It never waits for memory.
type boundedDecompressor struct {
	budget    *fetchBudget
	remaining int64
}

// Decompress implements kgo.Decompressor.
func (d *boundedDecompressor) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	out, n, err := d.budget.decompress(smallBatches, src, codec)
	if d.remaining -= n; d.remaining < 0 {
		return nil, errFetchFull
	}
	return out, err
}
