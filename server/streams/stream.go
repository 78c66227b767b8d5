package streams

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/metrics"
)

// Stream is a server's connection to one stream of a table. It lists the stream's partitions, and
// watches the progress of those that the server reads. It is safe for concurrent use.
//
// Lock order: mu comes first, because a source may report retries while it is being opened. statusMu
// and Progress.mu may follow it, and are never held together.
type Stream struct {
	// SinkError, if not nil, returns what has been keeping the sinks from storing records, or nil. It must
	// be set before the first reader starts, and is called with Progress.mu held.
	SinkError func() error

	table   *Table
	env     *instance.Env
	kind    string // prefix of the stream's entry in the server's health status
	connect Connect
	changed chan struct{} // triggers partition discovery
	// retention is the stream's retention in ms, or -1 if unknown. It is cached so that reports
	// never wait for the stream.
	retention      atomic.Int64
	retentionAt    time.Time     // when the retention was fetched; owned by Poll
	lastFetchError atomic.Int64  // time of the last failed fetch, in Unix ms
	purge          atomic.Uint64 // see SetPurge
	// listing holds the latest result of PartitionsAsOf. A caller takes it out while it lists.
	listing chan Listing

	mu     sync.Mutex // guards the fields below
	conn   *Conn
	closed bool

	statusMu      sync.Mutex // guards the fields below
	tracked       []*Progress
	healthKey     string    // the stream's entry in the server's health status, or ""
	healthRemoved bool      // Close has removed the stream from the server's health status
	lastError     string    // why the stream cannot be read, or ""
	errorSince    int64     // when the errors began, in Unix µs
	unlistedSince time.Time // when the stream stopped responding to listings, or zero
}

// Connect opens a source for a table's definition.
type Connect func(ctx context.Context, def *schema.Table, onRetry ingest.RetryFunc) (ingest.Source, error)

// NewStream returns a stream that connects on first use. Its entry in the server's health status is
// kind followed by the table's name. The caller must close the stream.
func (t *Table) NewStream(kind string, connect Connect) *Stream {
	s := &Stream{table: t, env: t.env, kind: kind, connect: connect, changed: make(chan struct{}, 1), listing: make(chan Listing, 1)}
	s.listing <- Listing{}
	s.retention.Store(-1)
	return s
}

// Conn is a reference-counted connection to a stream. Once the stream has replaced it, its last user
// closes it, so it is never closed under a reader.
type Conn struct {
	ingest.Source
	stream *Stream
	users  int // guarded by Stream.mu
	// def is the definition that the connection was opened with. The table may have got another topic since.
	def *schema.Table
	// wasMissing is true once a listing has not found the stream. It is owned by Poll.
	wasMissing bool
}

// Acquire returns the shared connection, connecting if necessary. The caller must release it.
func (s *Stream) Acquire(ctx context.Context) (*Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, instance.ErrNoTable
	}
	if s.conn == nil {
		def := s.table.Def()
		src, err := s.connect(ctx, def, s.reportRetry)
		if err != nil {
			return nil, err
		}
		s.conn = &Conn{Source: src, stream: s, users: 1, def: def} // the stream itself is a user until Disconnect
	}
	s.conn.users++
	return s.conn, nil
}

// Release ends one use of the connection.
func (c *Conn) Release() {
	s := c.stream
	s.mu.Lock()
	c.users--
	unused := c.users == 0
	s.mu.Unlock()
	if !unused {
		return
	}
	if err := c.Close(); err != nil {
		s.env.Log.Warn("could not close stream", "table", s.table.Def().Name, "err", err)
	}
}

// isCurrent reports whether c is still the stream's connection.
func (c *Conn) isCurrent() bool {
	c.stream.mu.Lock()
	defer c.stream.mu.Unlock()
	return c.stream.conn == c
}

// Disconnect gives up the current connection. Readers are woken, and reconnect before their next fetch.
func (s *Stream) Disconnect() {
	s.mu.Lock()
	c := s.conn
	s.conn = nil
	s.mu.Unlock()
	if c != nil {
		c.Release()
	}
	s.Wake()
}

// Wake interrupts the fetches and sleeps of the stream's readers, so that they notice a change at once.
func (s *Stream) Wake() {
	for _, p := range s.Tracked() {
		if r := p.reader.Load(); r != nil {
			r.Wake()
		}
	}
}

// Close disconnects for good, when the table is dropped or the server closes.
func (s *Stream) Close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.Disconnect()
	s.statusMu.Lock()
	defer s.statusMu.Unlock()
	s.healthRemoved = true
	s.env.Health.Remove(s.healthKey)
}

// clearHealth removes the stream from the server's health status until the next call of setHealth.
func (s *Stream) clearHealth() {
	s.statusMu.Lock()
	defer s.statusMu.Unlock()
	s.env.Health.Remove(s.healthKey)
	s.healthKey = ""
}

// setHealth records why the stream cannot be read, or that it can if err is nil.
func (s *Stream) setHealth(err error) {
	s.statusMu.Lock()
	defer s.statusMu.Unlock()
	if s.lastError == "" {
		s.errorSince = time.Now().UnixMicro()
	}
	if s.lastError = ""; err != nil {
		s.lastError = err.Error()
	}
	if s.healthRemoved {
		return
	}
	if key := s.kind + " " + s.table.Def().Name; key != s.healthKey { // the table is new or was renamed
		s.env.Health.Remove(s.healthKey)
		s.healthKey = key
	}
	s.env.Health.Set(s.healthKey, cmp.Or(s.lastError, "ok"))
}

// LastError returns why the stream cannot be read, or "", and when the errors began, in Unix µs.
func (s *Stream) LastError() (why string, since int64) {
	s.statusMu.Lock()
	defer s.statusMu.Unlock()
	return s.lastError, s.errorSince
}

// errorWindow is how long an idle stream counts as unhealthy after a failed fetch. It exceeds the
// maximum backoff.
const errorWindow = 6 * time.Second

func (s *Stream) sinceFetchError() time.Duration {
	return time.Since(time.UnixMilli(s.lastFetchError.Load()))
}

// reportRetry is the ingest.RetryFunc of the stream's source.
func (s *Stream) reportRetry(partition uint32, attempt int, err error) {
	name := s.table.Def().Name
	if tracker := s.table.Tracker(partition); tracker != nil {
		tracker.FetchFailed()
	}
	for _, p := range s.Tracked() {
		if p.Partition == partition {
			p.SetState(failureState(err), err)
		}
	}
	if failureState(err) == ConsumerNoPartition {
		return
	}
	s.lastFetchError.Store(time.Now().UnixMilli())
	s.env.Metrics.Retries.WithLabelValues(metrics.TableLabel(name)).Inc()
	s.setHealth(err)
	if attempt == 1 || attempt%10 == 0 {
		s.env.Log.Warn("fetch failed; retrying", "table", name, "partition", partition, "attempt", attempt, "err", err)
	}
}
