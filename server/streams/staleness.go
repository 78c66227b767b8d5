package streams

import (
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
)

// StalenessTracker measures how far the readers of one partition are behind the stream, in time. It
// outlives readers and segments, and is safe for concurrent use. A Reader updates it.
//
// The partition is current as of some time if every record that the stream had at that time has been
// processed. Record timestamps cannot prove that, because producers choose them. The tracker uses
// the end offsets in batches instead, and on an idle partition the stream's empty responses.
type StalenessTracker struct {
	// grace is how long a healthy source may stay silent beyond the usual half second.
	grace time.Duration

	mu        sync.Mutex // guards the fields below
	currentAt time.Time  // the partition is current as of this time
	// next is the offset after the last batch. The batch is processed when the next fetch begins.
	next ingest.Offset
	// The partition will be current as of goalAt once it is processed up to goal. goalAt is zero if
	// there is no goal.
	goal   ingest.Offset
	goalAt time.Time
	// Responses up to ignoreUntil brought records or an error. unproven is the time of a later
	// response that seems to have been empty, or zero.
	ignoreUntil, unproven time.Time
	fetching              ingest.Reader // the connection on which a fetch is waiting, or nil
	readers               int           // number of open readers
}

// maxResponseGap is the longest time between two responses of an uninterrupted idle stream, as the
// tracker samples them.
const maxResponseGap = 2500 * time.Millisecond

// Staleness returns how long ago the partition was last known to be current.
func (t *StalenessTracker) Staleness() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.fetching != nil {
		t.observeIdle(t.fetching.LastResponse())
	}
	return max(time.Since(t.currentAt)-t.grace, 0)
}

// Reading reports whether the partition has an open reader, and has been current at some time.
func (t *StalenessTracker) Reading() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.readers > 0 && !t.currentAt.IsZero()
}

// FetchFailed records that the stream's latest response was an error.
func (t *StalenessTracker) FetchFailed() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ignoreUntil, t.unproven = time.Now(), time.Time{}
}

func (t *StalenessTracker) opened(at ingest.Offset) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.next, t.unproven = at, time.Time{}
	t.readers++
}

func (t *StalenessTracker) closed() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.readers--
}

func (t *StalenessTracker) beginFetch(conn ingest.Reader) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.fetching = conn
	if t.next >= t.goal {
		t.currentAt, t.goalAt = latest(t.currentAt, t.goalAt), time.Time{}
	}
}

// endFetch records the outcome of a fetch on conn. b is nil if the fetch was idle or has failed. Fetches
// can overlap while the consumers of two segments read the partition.
func (t *StalenessTracker) endFetch(conn ingest.Reader, b *ingest.RawBatch, idle bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	heard := conn.LastResponse()
	t.fetching = nil
	if idle {
		t.observeIdle(heard)
		return
	}
	t.ignoreUntil, t.unproven = heard, time.Time{}
	if b == nil {
		return
	}
	t.next = b.Next
	switch {
	case b.Lag == 0:
		t.goal, t.goalAt = b.Next, heard
	case b.Lag < 0:
		t.goal, t.goalAt = b.Next, heard.Add(-time.Duration(max(b.LagMillis, 0))*time.Millisecond)
	case t.goalAt.IsZero() && b.HighWatermark != "":
		// Keep an earlier goal, or a reader that is always slightly behind would never reach one.
		t.goal, t.goalAt = b.HighWatermark, heard
	}
}

// observeIdle records the time of the latest response while no batch has followed it. The response
// may carry records that the source is still decoding. That matters after an interruption, when
// these records can be old, so the response then counts only once another has followed it. The
// caller holds t.mu.
func (t *StalenessTracker) observeIdle(heard time.Time) {
	if !heard.After(t.ignoreUntil) {
		return
	}
	if heard.After(t.unproven) {
		t.currentAt, t.unproven = latest(t.currentAt, t.unproven), heard
	}
	if heard.Sub(t.currentAt) < maxResponseGap+t.grace {
		t.currentAt = latest(t.currentAt, heard)
	}
}

// slowSourceGrace is the grace of the sources that confirm an idle partition only every few seconds:
// Kinesis with enhanced fan-out does so every five.
const slowSourceGrace = 5 * time.Second

// Track returns the tracker of a stream partition. A new tracker starts as current as of since, which may be zero.
func (t *Table) Track(partition uint32, since time.Time) *StalenessTracker {
	fresh := &StalenessTracker{currentAt: since}
	if s := t.Def().Config.Stream; s != nil && (s.Kind == "kinesis" || s.Kind == "s3") {
		fresh.grace = slowSourceGrace
	}
	tracker, _ := t.trackers.LoadOrStore(partition, fresh)
	return tracker.(*StalenessTracker)
}

// Tracker returns the tracker of a stream partition, or nil if this server has never read it.
func (t *Table) Tracker(partition uint32) *StalenessTracker {
	found, _ := t.trackers.Load(partition)
	tracker, _ := found.(*StalenessTracker)
	return tracker
}

// Trackers iterates over the stream partitions that this server has read.
func (t *Table) Trackers(yield func(partition uint32, tracker *StalenessTracker) bool) {
	t.trackers.Range(func(partition, tracker any) bool { return yield(partition.(uint32), tracker.(*StalenessTracker)) })
}
