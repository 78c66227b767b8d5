package cursor

import (
	"errors"
	"time"

	"github.com/alluviumdb/alluvium/broker/authz"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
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

// Cursor is a query whose rows the client takes with FETCH. Its rows are numbered from 1;
// it stands on one of them, before the first, or behind the last.
//
// A query runs once, forwards. What a cursor may go back to is kept: all rows with SCROLL,
// and without a word about it as many as fit into memory, since PostgreSQL, too, lets plain
// cursors go back where that costs nothing. NO SCROLL keeps none but the batch at hand.
type Cursor struct {
	name    string
	text    string
	opened  time.Time
	options int32
	Columns []plan.OutCol
	// start runs the query of a portal when rows are asked for; nil once it did.
	start func() (Source, *authz.Watch, error)
	// query gives the rows that were not read yet; nil once all were.
	query Source
	// watch is that of the query, for the rows that are kept.
	watch *authz.Watch
	// broken tells that the query failed: there is nothing to go on with.
	broken bool
	// held tells that the cursor has outlived its transaction.
	held bool
	// saves is how many savepoints there were when it was declared.
	saves int

	spool *spool // nil: only batch is at hand
	// batch is the latest of the query; its first row has the number first.
	batch *column.Batch
	first int64
	pos   int64 // 0 before the first row, seen+1 behind the last
	seen  int64 // rows that were read
	// generation counts FETCHes: an earlier one that is still read has lost its place.
	generation int
	// notices and stats are what the query left behind that no FETCH has told yet.
	notices []stmt.Notice
	stats   *leaf.Stats
}

// Options of DECLARE, as the tree has them.
const (
	OptionBinary   = 1 << 0
	optionScroll   = 1 << 1
	optionNoScroll = 1 << 2
	OptionHold     = 1 << 5
)

func (c *Cursor) Is(option int32) bool { return c.options&option != 0 }

func (c *Cursor) close() {
	c.generation++
	c.spool.close()
	if c.query != nil {
		c.query.Close()
		c.query = nil
	}
	c.broken = true
}

// materialize reads the cursor's query to its end and keeps the rows.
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

// spoolRest has rows kept from now on; of those that were read, the ones from where the
// cursor stands.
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

// Begin starts a turn of FETCH: earlier ones have lost their place.
func (c *Cursor) Begin() (err error) {
	if c.broken {
		return c.unusable()
	}
	if err := c.watch.Check(); err != nil {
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

// Resume and suspend begin and end a turn of the cursor's query.
func (c *Cursor) Resume() {
	if c.query != nil {
		c.query.Resume()
	}
}

func (c *Cursor) Suspend() {
	if c.query != nil {
		c.query.Suspend()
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
		c.notices, c.stats = c.query.Notices(), &stats
		c.query.Close()
	}
	switch {
	case err != nil:
		c.close()
		return err
	case b == nil:
		c.query = nil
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
		c.spool = nil // from here on the cursor goes forwards only
	}
	c.batch, c.first = b, first
	return nil
}

// at returns the batch that has row n and its place there; nil behind the last row.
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
		return c.spool.at(n)
	case c.spool == nil && n >= c.first:
		return c.batch, int(n - c.first), nil
	}
	return nil, 0, c.forwardOnly()
}

func (c *Cursor) forwardOnly() error {
	return sqlerr.New(sqlerr.ObjectNotInState, "cursor can only scan forward").
		WithHint("Declare it with SCROLL option to enable backward scan.")
}
