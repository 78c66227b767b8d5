package cursor

import (
	"math"
	"strconv"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
)

// fetchAll is the count of FETCH ALL.
const fetchAll = math.MaxInt64

// Fetch executes FETCH or MOVE, and sets the result of ex. Begin must have been called.
func (c *Cursor) Fetch(ex *stmt.Execution, f *pg.FetchStmt) error {
	rows := &fetchedRows{c: c, ex: ex, generation: c.generation}
	if err := rows.seek(f.Direction, f.HowMany); err != nil {
		c.Suspend()
		return err
	}
	if f.Ismove {
		n, err := rows.skip()
		c.Suspend()
		ex.Tag, ex.Columns = "MOVE "+strconv.FormatInt(n, 10), nil
		return err
	}
	ex.Tag, ex.Columns, ex.Rows = "FETCH", c.Columns, rows
	return nil
}

// fetchedRows reads the rows of one FETCH lazily from the cursor.
type fetchedRows struct {
	c          *Cursor
	ex         *stmt.Execution
	generation int
	left       int64 // rows still to return
	back       bool
	// again returns the current row again, as FETCH 0 does.
	again bool
}

// seek positions the cursor for a fetch, and sets its direction and row count.
func (f *fetchedRows) seek(dir pg.FetchDirection, n int64) error {
	c := f.c
	switch dir {
	case pg.FetchDirection_FETCH_ABSOLUTE:
		return f.absolute(n)
	case pg.FetchDirection_FETCH_RELATIVE:
		if n != 0 {
			f.back, f.left = n < 0, abs(n)-1
			if _, err := f.skip(); err != nil {
				return err
			}
			f.left = 1
			return nil
		}
	case pg.FetchDirection_FETCH_BACKWARD:
		f.back = true
	}
	if n < 0 {
		f.back, n = !f.back, abs(n)
	}
	f.left, f.again = n, n == 0 && c.pos > 0 && c.pos <= c.seen
	if f.again {
		f.left = 1
	}
	if f.back && !f.again && n > 0 && c.spool == nil {
		return c.forwardOnly()
	}
	return nil
}

// abs returns the absolute value of n, saturating on overflow.
func abs(n int64) int64 {
	if n == math.MinInt64 {
		return fetchAll
	}
	return max(n, -n)
}

// absolute prepares the fetch to return row n. A negative n counts from the end, and 0 is the
// position before the first row.
func (f *fetchedRows) absolute(n int64) error {
	c := f.c
	if n < 0 {
		f.left = fetchAll
		if _, err := f.skip(); err != nil {
			return err
		}
		n = max(c.seen+1+n, 0)
	}
	f.left = min(n, 1)
	n = max(n-1, 0) // position the cursor on the preceding row
	switch {
	case n < c.pos:
		if c.spool == nil {
			return c.forwardOnly()
		}
		c.pos = n
	case n > c.pos:
		f.left = n - c.pos
		_, err := f.skip()
		f.left = 1
		return err
	}
	return nil
}

// skip moves over the rows and returns how many there were.
func (f *fetchedRows) skip() (n int64, err error) {
	for {
		k, _, _, err := f.step()
		if err != nil || k == 0 {
			return n, err
		}
		n += int64(k)
	}
}

// step advances the cursor by at most one batch. The rows that it passed are the k rows of b that
// start at index i, in the direction of the fetch. k is 0 when the fetch is complete.
func (f *fetchedRows) step() (k int, b *column.Batch, i int, err error) {
	c := f.c
	if f.left == 0 {
		return 0, nil, 0, nil
	}
	next := c.pos + 1
	switch {
	case f.again:
		next = c.pos
	case f.back && c.pos <= 1:
		c.pos, f.left = 0, 0
		return 0, nil, 0, nil
	case f.back:
		next = c.pos - 1
	}
	if b, i, err = c.at(next); err != nil {
		return 0, nil, 0, err
	}
	switch {
	case b == nil:
		c.pos, f.left = c.seen+1, 0
		return 0, nil, 0, nil
	case f.again:
		f.again, f.left = false, 0
		return 1, b, i, nil
	case f.back:
		k = int(min(f.left, int64(i)+1))
		c.pos -= int64(k)
	default:
		k = int(min(f.left, int64(b.N-i)))
		c.pos += int64(k)
	}
	f.left -= int64(k)
	return k, b, i, nil
}

// Columns implements rel.Rows.
func (f *fetchedRows) Columns() []plan.OutCol { return f.c.Columns }

// Next implements rel.Rows.
func (f *fetchedRows) Next() (*column.Batch, error) {
	if f.generation != f.c.generation {
		return nil, sqlerr.New(sqlerr.ObjectNotInState, "cannot continue this FETCH: another statement has used cursor %q since the FETCH began", f.c.name)
	}
	k, b, i, err := f.step()
	f.ex.Notices = append(f.ex.Notices, f.c.notices...)
	if f.c.notices = nil; f.c.stats != nil {
		f.ex.Stats, f.c.stats = f.c.stats, nil
	}
	switch {
	case err != nil || k == 0:
		return nil, err
	case !f.back:
		return b.Slice(i, i+k), nil
	}
	out := &column.Batch{N: k, Cols: make([]*column.Vector, len(b.Cols))}
	for n, v := range b.Cols {
		out.Cols[n] = column.New(v.Type, k)
		for row := i; row > i-k; row-- {
			out.Cols[n].AppendFrom(v, row)
		}
	}
	return out, nil
}

// Close implements rel.Rows. It suspends the cursor's query until the next fetch.
func (f *fetchedRows) Close() {
	if f.generation == f.c.generation {
		f.c.Suspend()
	}
}

// FetchRest makes the remaining rows the result of ex. Begin must have been called.
func (c *Cursor) FetchRest(ex *stmt.Execution) {
	ex.Tag, ex.Columns, ex.Rows = "SELECT", c.Columns, &fetchedRows{c: c, ex: ex, generation: c.generation, left: fetchAll}
}

// Unread moves a cursor back by the given number of rows from its latest batch, so that they are
// returned again. It does nothing unless ex reads from a cursor.
func Unread(ex *stmt.Execution, rows int) {
	if f, ok := ex.Rows.(*fetchedRows); ok && rows > 0 {
		f.c.pos -= int64(rows)
		f.left += int64(rows)
	}
}
