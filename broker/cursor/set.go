package cursor

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/broker/authz"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Set holds the open cursors and portals of a session, which share one namespace.
type Set struct {
	byName     map[string]*Cursor
	spill      *resource.Spill
	now        func() time.Time
	beginFetch FetchLimits
}

// NewSet returns an empty set. If spill is nil, cursors can only spool to memory.
func NewSet(spill *resource.Spill, now func() time.Time, beginFetch FetchLimits) *Set {
	return &Set{byName: map[string]*Cursor{}, spill: spill, now: now, beginFetch: beginFetch}
}

// Spec describes a new cursor or portal.
type Spec struct {
	Name, Text string
	Columns    []plan.OutCol
	Savepoints int   // savepoints open at declaration; determines whether ROLLBACK TO closes the cursor
	Bytes      int64 // memory of the statement and its parameters
	// Start runs the query. After an error, the Source must be nil.
	Start func() (Source, *authz.Watch, error)
}

func (s *Set) newCursor(spec Spec, options int32) *Cursor {
	return &Cursor{
		name: spec.Name, text: spec.Text, bytes: spec.Bytes, opened: s.now(), options: options, Columns: spec.Columns, saves: spec.Savepoints, first: 1,
		beginFetch: s.beginFetch,
	}
}

// Declare opens a cursor and starts its query. Outside a transaction, a WITH HOLD cursor spools its
// whole result immediately.
func (s *Set) Declare(spec Spec, options int32, inTransaction bool) error {
	switch {
	case s.byName[spec.Name] != nil:
		return sqlerr.New(sqlerr.DuplicateCursor, "cursor %q already exists", spec.Name)
	case len(s.byName) >= maxCursors:
		return sqlerr.New(sqlerr.ConfigLimitExceeded, "too many open cursors: the limit is %d per session", maxCursors).
			WithHint("Use CLOSE or CLOSE ALL to close cursors.")
	}
	query, watch, err := spec.Start()
	if err != nil {
		return err
	}
	c := s.newCursor(spec, options)
	c.query, c.watch = query, watch
	if !c.Is(optionNoScroll) {
		c.spool = &spool{spill: s.spill, inMemory: !c.Is(optionScroll)}
	}
	if c.Is(OptionHold) && !inTransaction {
		if err := c.materialize(s.spill); err != nil {
			c.close()
			return err
		}
		c.held = true
	}
	c.Suspend()
	s.byName[c.name] = c
	return nil
}

// Bind opens a portal. It starts the query, which fixes the rows that it reads, unless the query also writes. Such
// a query starts with the first fetch, because Bind must not write.
func (s *Set) Bind(ctx context.Context, spec Spec, writes bool) error {
	if s.byName[spec.Name] != nil {
		return sqlerr.New(sqlerr.DuplicateCursor, "portal %q already exists", spec.Name)
	}
	c := s.newCursor(spec, optionNoScroll)
	c.start = spec.Start
	if !writes {
		if err := c.Begin(ctx); err != nil {
			return err
		}
		c.Suspend()
	}
	s.byName[spec.Name] = c
	return nil
}

// Bytes estimates the memory of the cursors, apart from that of their running queries.
func (s *Set) Bytes() (n int64) {
	for _, c := range s.byName {
		n += c.bytes + c.spool.bytes()
	}
	return n
}

// Find returns an open cursor, or nil.
func (s *Set) Find(name string) *Cursor { return s.byName[name] }

// Remove closes a cursor if it exists.
func (s *Set) Remove(name string) {
	if c := s.byName[name]; c != nil {
		c.close()
		delete(s.byName, name)
	}
}

// ReleaseSavepoint moves the cursors of savepoint i and later ones to the enclosing level.
func (s *Set) ReleaseSavepoint(i int) {
	for _, c := range s.byName {
		c.saves = min(c.saves, i)
	}
}

// NoteStart records that the query of a portal starts inside the given number of savepoints. The query sees their
// writes, so it cannot continue after they are rolled back.
func (s *Set) NoteStart(name string, savepoints int) {
	if c := s.byName[name]; c != nil {
		c.saves = max(c.saves, savepoints)
	}
}

// RollbackTo closes the cursors that were declared after savepoint i.
func (s *Set) RollbackTo(i int) {
	s.closeIf(func(c *Cursor) bool { return !c.held && c.saves > i })
}

// List describes the open cursors for pg_cursors.
func (s *Set) List() []fn.Cursor {
	out := make([]fn.Cursor, 0, len(s.byName))
	for _, c := range s.byName {
		out = append(out, fn.Cursor{
			Name: c.name, Text: c.text, Hold: c.Is(OptionHold), Binary: c.Is(OptionBinary), Scroll: c.Is(optionScroll), Opened: c.opened,
		})
	}
	return out
}

// Get returns an open cursor, or an error with SQLSTATE 34000.
func (s *Set) Get(name string) (*Cursor, error) {
	if c := s.byName[name]; c != nil {
		return c, nil
	}
	return nil, sqlerr.New(sqlerr.InvalidCursorName, "cursor %q does not exist", name)
}

// Close executes CLOSE; "" means all.
func (s *Set) Close(name string) (tag string, err error) {
	if name == "" {
		s.closeIf(func(*Cursor) bool { return true })
		return "CLOSE CURSOR ALL", nil
	}
	c, err := s.Get(name)
	if err != nil {
		return "", err
	}
	c.close()
	delete(s.byName, name)
	return "CLOSE CURSOR", nil
}

func (s *Set) closeIf(which func(*Cursor) bool) {
	for name, c := range s.byName {
		if which(c) {
			c.close()
			delete(s.byName, name)
		}
	}
}

// PrepareCommit spools the remaining rows of WITH HOLD cursors. It is called before a commit.
func (s *Set) PrepareCommit() error {
	for _, c := range s.byName {
		if c.Is(OptionHold) && !c.held {
			if err := c.materialize(s.spill); err != nil {
				return err
			}
		}
	}
	return nil
}

// Committed detaches WITH HOLD cursors from their transaction after it has committed.
func (s *Set) Committed() {
	for _, c := range s.byName {
		c.held = c.held || c.Is(OptionHold)
	}
}

// EndTransaction closes the cursors that end with a transaction.
func (s *Set) EndTransaction() { s.closeIf(func(c *Cursor) bool { return !c.held }) }

// maxCursors bounds the cursors of a session.
const maxCursors = 1000
