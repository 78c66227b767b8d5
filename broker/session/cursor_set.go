package session

import (
	"time"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Set holds the open cursors and portals of a session, which share one namespace.
type Set struct {
	byName map[string]*Cursor
	spill  *resource.Spill
	now    func() time.Time
}

// newSet returns an empty set. If spill is nil, cursors can only spool to memory.
func newSet(spill *resource.Spill, now func() time.Time) *Set {
	return &Set{byName: map[string]*Cursor{}, spill: spill, now: now}
}

// Spec describes a new cursor or portal.
type Spec struct {
	Name, Text string
	Columns    []plan.OutCol
	Savepoints int // number of savepoints in the transaction
	// Start runs the query. After an error, the Source must be nil.
	Start func() (Source, *Watch, error)
}

func (s *Set) newCursor(spec Spec, options int32) *Cursor {
	return &Cursor{name: spec.Name, text: spec.Text, opened: s.now(), options: options, columns: spec.Columns, saves: spec.Savepoints, first: 1}
}

// declare opens a cursor and starts its query. Outside a transaction, a WITH HOLD cursor spools its
// whole result immediately.
func (s *Set) declare(spec Spec, options int32, inTransaction bool) error {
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
	if !c.is(optionNoScroll) {
		c.spool = &spool{spill: s.spill, inMemory: !c.is(optionScroll)}
	}
	if c.is(optionHold) && !inTransaction {
		if err := c.materialize(s.spill); err != nil {
			c.close()
			return err
		}
		c.held = true
	}
	c.suspend()
	s.byName[c.name] = c
	return nil
}

// bind opens a portal, whose query starts with the first fetch.
func (s *Set) bind(spec Spec) error {
	if s.byName[spec.Name] != nil {
		return sqlerr.New(sqlerr.DuplicateCursor, "portal %q already exists", spec.Name)
	}
	c := s.newCursor(spec, optionNoScroll)
	c.start, s.byName[spec.Name] = spec.Start, c
	return nil
}

// find returns an open cursor, or nil.
func (s *Set) find(name string) *Cursor { return s.byName[name] }

// remove closes a cursor if it exists.
func (s *Set) remove(name string) {
	if c := s.byName[name]; c != nil {
		c.close()
		delete(s.byName, name)
	}
}

// releaseSavepoint moves the cursors of savepoint i and later ones to the enclosing level.
func (s *Set) releaseSavepoint(i int) {
	for _, c := range s.byName {
		c.saves = min(c.saves, i)
	}
}

// rollbackTo closes the cursors that were declared after savepoint i.
func (s *Set) rollbackTo(i int) {
	s.closeIf(func(c *Cursor) bool { return !c.held && c.saves > i })
}

// list describes the open cursors for pg_cursors.
func (s *Set) list() []fn.Cursor {
	out := make([]fn.Cursor, 0, len(s.byName))
	for _, c := range s.byName {
		out = append(out, fn.Cursor{
			Name: c.name, Text: c.text, Hold: c.is(optionHold), Binary: c.is(optionBinary), Scroll: c.is(optionScroll), Opened: c.opened,
		})
	}
	return out
}

// get returns an open cursor.
func (s *Set) get(name string) (*Cursor, error) {
	if c := s.byName[name]; c != nil {
		return c, nil
	}
	return nil, sqlerr.New(sqlerr.InvalidCursorName, "cursor %q does not exist", name)
}

// close carries out CLOSE; "" means all.
func (s *Set) close(name string) (tag string, err error) {
	if name == "" {
		s.closeIf(func(*Cursor) bool { return true })
		return "CLOSE CURSOR ALL", nil
	}
	c, err := s.get(name)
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

// prepareCommit reads what cursors WITH HOLD have left to give, before their transaction
// commits.
func (s *Set) prepareCommit() error {
	for _, c := range s.byName {
		if c.is(optionHold) && !c.held {
			if err := c.materialize(s.spill); err != nil {
				return err
			}
		}
	}
	return nil
}

// committed has cursors WITH HOLD outlive their transaction, which is committed.
func (s *Set) committed() {
	for _, c := range s.byName {
		c.held = c.held || c.is(optionHold)
	}
}

// endTransaction closes the cursors that end with a transaction.
func (s *Set) endTransaction() { s.closeIf(func(c *Cursor) bool { return !c.held }) }
