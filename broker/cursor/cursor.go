// Package cursor implements SQL cursors, protocol portals and stored results for paged HTTP
// responses. All three read a query once and can spool its rows to memory or disk. Its types are
// not safe for concurrent use.
package cursor

import (
	"context"
	"errors"
	"time"

	"github.com/alluviumdb/alluvium/broker/authz"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Source is the running query of a cursor. *session.Result implements it.
type Source interface {
	Next() (*column.Batch, error)
	Finish() error
	Stats() leaf.Stats
	Notices() []stmt.Notice
	Suspend()
	Resume()
	Close()
}

// Cursor is a SQL cursor or a portal. Rows are numbered from 1. The position is on a row, before
// the first or after the last.
//
// The query runs once, forward, so moving backward needs a spool. SCROLL spools all rows. Without
// an option, rows are spooled as long as they fit in memory, because PostgreSQL also lets plain
// cursors move backward when that is cheap. NO SCROLL retains only the current batch.
type Cursor struct {
	name    string
	text    string
	bytes   int64 // see Spec.Bytes
	opened  time.Time
	options int32
	Columns []plan.OutCol
	// start runs a portal's query, and is nil afterwards. See Set.Bind.
	start func() (Source, *authz.Watch, error)
	// query is the running query that supplies the rows. It is nil once all rows have been read.
	query Source
	// watch rechecks privileges before spooled rows are returned.
	watch *authz.Watch
	// broken is true if the query failed or the cursor is closed.
	broken bool
	// held is true for a WITH HOLD cursor whose transaction has committed.
	held bool
	// saves is the number of savepoints that existed when the cursor was declared.
	saves int

	spool *spool // nil for a forward-only cursor, which retains only its latest batch
	// batch is the query's latest batch, which starts at row number first.
	batch *column.Batch
	first int64
	pos   int64 // 0 before the first row, seen+1 after the last
	seen  int64 // rows read from the query
	// generation counts fetches. A new fetch invalidates an earlier one that is still being read.
	generation int
	// notices and stats come from the query, stats once it has finished. The next fetch reports them.
	notices []stmt.Notice
	stats   *leaf.Stats

	// The limits of the query do not cover reads from the spool. The first such read of a fetch calls beginFetch, and
	// Suspend calls endFetch.
	beginFetch FetchLimits
	fetch      *fn.Context
	endFetch   func()
	memory     resource.Reservation // for large spooled rows, in the account of fetch
}

// FetchLimits returns the timeout, cancellation and memory account of one fetch. The caller must call done.
type FetchLimits func() (_ *fn.Context, done func())

// Bits of pg.DeclareCursorStmt.Options.
const (
	OptionBinary   = 1 << 0
	optionScroll   = 1 << 1
	optionNoScroll = 1 << 2
	OptionHold     = 1 << 5
)

// Is reports whether the cursor was declared with an option.
func (c *Cursor) Is(option int32) bool { return c.options&option != 0 }

// Watch returns the watch on the privileges of the cursor's query, which may be nil.
func (c *Cursor) Watch() *authz.Watch { return c.watch }

func (c *Cursor) close() {
	c.generation++
	c.releaseFetch()
	c.spool.close()
	if c.query != nil {
		c.query.Close()
		c.query = nil
	}
	c.broken, c.batch, c.start = true, nil, nil
}

// materialize spools the rest of the query's rows.
func (c *Cursor) materialize(spill *resource.Spill) error {
	if c.broken {
		return c.unusable()
	}
	if err := c.spoolRest(spill); err != nil {
		return err
	}
	c.Resume()
	defer c.Suspend()
	for c.query != nil {
		if err := c.pull(); err != nil {
			return err
		}
	}
	return nil
}

// spoolRest enables spooling to disk, from the current position if the cursor has no spool yet.
func (c *Cursor) spoolRest(spill *resource.Spill) error {
	if c.spool != nil {
		c.spool.inMemory = false
		return nil
	}
	c.spool = &spool{spill: spill}
	from := max(c.pos, c.first)
	if c.batch == nil || from > c.seen {
		return nil
	}
	return c.spool.add(c.batch.Slice(int(from-c.first), c.batch.N), from)
}

// Begin prepares the cursor for a fetch: it rechecks privileges and starts or resumes the query.
// The result of an earlier fetch can no longer be read afterward.
func (c *Cursor) Begin(ctx context.Context) (err error) {
	if c.broken {
		return c.unusable()
	}
	if err := c.watch.CheckFetch(ctx); err != nil {
		return err
	}
	c.generation++
	if c.start == nil {
		c.Resume()
		return nil
	}
	c.query, c.watch, err = c.start()
	if c.start = nil; err != nil {
		c.broken = true
		return err
	}
	return nil
}

// Resume resumes the cursor's query for a fetch.
func (c *Cursor) Resume() {
	if c.query != nil {
		c.query.Resume()
	}
}

// Suspend suspends the cursor's query between fetches.
func (c *Cursor) Suspend() {
	c.releaseFetch()
	if c.query != nil {
		c.query.Suspend()
	}
}

// readSpool is like at, for a row that is in the spool.
func (c *Cursor) readSpool(n int64) (*column.Batch, int, error) {
	if c.fetch == nil {
		c.fetch, c.endFetch = c.beginFetch()
		c.memory = resource.Reservation{Account: c.fetch.Memory}
	}
	if err := c.fetch.Canceled(); err != nil {
		return nil, 0, err
	}
	return c.spool.at(c.fetch, n, func(bytes int64) error { return c.memory.Set(max(bytes, c.memory.Held())) })
}

func (c *Cursor) releaseFetch() {
	if c.fetch != nil {
		c.endFetch()
		c.fetch, c.endFetch = nil, nil
	}
}

func (c *Cursor) unusable() error {
	return sqlerr.New(sqlerr.ObjectNotInState, "cannot use cursor %q because its query failed", c.name)
}

// pull reads the next batch of the query, or ends it.
func (c *Cursor) pull() error {
	b, err := c.query.Next()
	if err == nil && b == nil {
		err = c.query.Finish()
		stats := c.query.Stats()
		c.stats = &stats
		c.query.Close()
	}
	c.notices = append(c.notices, c.query.Notices()...)
	switch {
	case err != nil:
		c.close()
		return err
	case b == nil:
		c.query, c.batch = nil, nil // only the query was charged for the batch
		return nil
	}
	first := c.seen + 1
	c.seen += int64(b.N)
	if c.spool != nil {
		if err = c.spool.add(b, first); err == nil {
			return nil
		}
		c.spool.close()
		if !errors.Is(err, errSpoolFull) {
			c.close()
			return err
		}
		// The rows no longer fit in memory. Continue without retaining them, which means that the
		// cursor can only move forward.
		c.spool = nil
	}
	c.batch, c.first = b, first
	return nil
}

// at returns the batch that contains row n and the row's index in it, or nil after the last row.
func (c *Cursor) at(n int64) (*column.Batch, int, error) {
	for n > c.seen {
		if c.query == nil {
			return nil, 0, nil
		}
		if err := c.pull(); err != nil {
			return nil, 0, err
		}
	}
	switch {
	case c.spool != nil && len(c.spool.blocks) > 0 && n >= c.spool.blocks[0].first:
		return c.readSpool(n)
	case c.spool == nil && c.batch != nil && n >= c.first:
		return c.batch, int(n - c.first), nil
	}
	return nil, 0, c.forwardOnly()
}

func (c *Cursor) forwardOnly() error {
	return sqlerr.New(sqlerr.ObjectNotInState, "cursor can only scan forward").
		WithHint("Declare it with SCROLL option to enable backward scan.")
}
