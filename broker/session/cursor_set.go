package session

import (
	"time"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// cursorSet holds the open cursors and portals of a session, which share one namespace.
type cursorSet struct {
	byName map[string]*cursor
	spill  *resource.Spill
	now    func() time.Time
}

// newCursorSet returns an empty set. If spill is nil, cursors can only spool to memory.
func newCursorSet(spill *resource.Spill, now func() time.Time) *cursorSet {
	return &cursorSet{byName: map[string]*cursor{}, spill: spill, now: now}
}

// Spec describes a new cursor or portal.
type Spec struct {
	Name, Text string
	Columns    []plan.OutCol
	Savepoints int // number of savepoints in the transaction
	// Start runs the query. After an error, the Source must be nil.
	Start func() (Source, *watched, error)
}

func (s *cursorSet) newCursor(spec Spec, options int32) *cursor {
	return &cursor{name: spec.Name, text: spec.Text, opened: s.now(), options: options, columns: spec.Columns, saves: spec.Savepoints, first: 1}
}

// declare opens a cursor and starts its query. Outside a transaction, a WITH HOLD cursor spools its
// whole result immediately.
func (s *cursorSet) declare(spec Spec, options int32, inTransaction bool) error {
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
	c.query, c.watched = query, watch
	if !c.is(cursorNoScroll) {
		c.kept = &keptRows{spill: s.spill, inMemory: !c.is(cursorScroll)}
	}
	if c.is(cursorHold) && !inTransaction {
		if err := c.hold(s.spill); err != nil {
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
func (s *cursorSet) bind(spec Spec) error {
	if s.byName[spec.Name] != nil {
		return sqlerr.New(sqlerr.DuplicateCursor, "portal %q already exists", spec.Name)
	}
	c := s.newCursor(spec, cursorNoScroll)
	c.start, s.byName[spec.Name] = spec.Start, c
	return nil
}

// find returns an open cursor, or nil.
func (s *cursorSet) find(name string) *cursor { return s.byName[name] }

// remove closes a cursor if it exists.
func (s *cursorSet) remove(name string) {
	if c := s.byName[name]; c != nil {
		c.close()
		delete(s.byName, name)
	}
}

// releaseSavepoint moves the cursors of savepoint i and later ones to the enclosing level.
func (s *cursorSet) releaseSavepoint(i int) {
	for _, c := range s.byName {
		c.saves = min(c.saves, i)
	}
}

// rollbackTo closes the cursors that were declared after savepoint i.
func (s *cursorSet) rollbackTo(i int) {
	s.closeCursors(func(c *cursor) bool { return !c.held && c.saves > i })
}

// listCursors describes the open cursors for pg_cursors.
func (s *cursorSet) listCursors() []fn.Cursor {
	out := make([]fn.Cursor, 0, len(s.byName))
	for _, c := range s.byName {
		out = append(out, fn.Cursor{
			Name: c.name, Text: c.text, Hold: c.is(cursorHold), Binary: c.is(cursorBinary), Scroll: c.is(cursorScroll), Opened: c.opened,
		})
	}
	return out
}

// cursor returns an open cursor.
func (s *cursorSet) cursor(name string) (*cursor, error) {
	if c := s.byName[name]; c != nil {
		return c, nil
	}
	return nil, sqlerr.New(sqlerr.InvalidCursorName, "cursor %q does not exist", name)
}

// closeCursor carries out CLOSE; "" means all.
func (s *cursorSet) closeCursor(name string) (tag string, err error) {
	if name == "" {
		s.closeCursors(func(*cursor) bool { return true })
		return "CLOSE CURSOR ALL", nil
	}
	c, err := s.cursor(name)
	if err != nil {
		return "", err
	}
	c.close()
	delete(s.byName, name)
	return "CLOSE CURSOR", nil
}

func (s *cursorSet) closeCursors(which func(*cursor) bool) {
	for name, c := range s.byName {
		if which(c) {
			c.close()
			delete(s.byName, name)
		}
	}
}

// holdCursors reads what cursors WITH HOLD have left to give, before their transaction
// commits.
func (s *cursorSet) holdCursors() error {
	for _, c := range s.byName {
		if c.is(cursorHold) && !c.held {
			if err := c.hold(s.spill); err != nil {
				return err
			}
		}
	}
	return nil
}

// keepCursors has cursors WITH HOLD outlive their transaction, which is committed.
func (s *cursorSet) keepCursors() {
	for _, c := range s.byName {
		c.held = c.held || c.is(cursorHold)
	}
}

// endCursors closes the cursors that end with a transaction.
func (s *cursorSet) endCursors() { s.closeCursors(func(c *cursor) bool { return !c.held }) }
