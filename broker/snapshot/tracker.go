package snapshot

import (
	"cmp"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/clusterview"
)

// Tracker builds the snapshot of a statement or transaction. It pins each table at its first read,
// so that later reads see the same rows. It is safe for concurrent use.
type Tracker struct {
	// PinBeforeRead takes each table's snapshot before the first scan, instead of deriving it from
	// what that scan has read. Reads are then repeatable even if the scan stops early or runs
	// concurrently with another scan.
	PinBeforeRead bool

	mu         sync.Mutex // guards the fields below
	state      *clusterview.State
	catchUpErr error // failure to catch up with the controllers, so state may be stale
	tables     map[uint32]*Table
	pinning    map[uint32]*sync.Mutex
	names      map[uint32]string // table ID to the name that the table had when it was first read
}

// State returns the pinned cluster state. The first call obtains the state from the callback now.
// If the callback returns an error, the state may be stale, and CatchUpError reports that error.
func (r *Tracker) State(now func() (*clusterview.State, error)) *clusterview.State {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.state == nil {
		r.state, r.catchUpErr = now()
	}
	return r.state
}

// Version returns the log index of the pinned cluster state, and how many rows SQL statements had
// committed to a table in that state. ok is false if no state has been pinned yet.
func (r *Tracker) Version(table uint32) (index, written uint64, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.state == nil {
		return 0, 0, false
	}
	return r.state.Index, r.state.Tables[table].Written(), true
}

// CatchUpError returns the error that occurred when the state was pinned.
func (r *Tracker) CatchUpError() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.catchUpErr
}

// ResetIfStale unpins the state if pinning reported an error, so that the next statement retries.
func (r *Tracker) ResetIfStale() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.catchUpErr != nil {
		r.state, r.catchUpErr = nil, nil
	}
}

// Table returns the pinned version of a table, or nil.
func (r *Tracker) Table(id uint32) *Table {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.tables[id]
}

// Note records t as the version of its table that later reads must see, unless a version has
// already been recorded.
func (r *Tracker) Note(t *Table) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.tables[t.ID] != nil {
		return
	}
	if r.tables == nil {
		r.tables = map[uint32]*Table{}
	}
	r.tables[t.ID] = t
}

// RecordName records the name by which a table is read. It returns false if the transaction has
// already read a different table by that name, and that table has since been dropped or renamed.
// now is the current cluster state.
func (r *Tracker) RecordName(id uint32, name string, now *clusterview.State) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for other, earlier := range r.names {
		// Two existing tables with the same name are not a conflict: they are the OFFLINE and
		// REALTIME parts of a hybrid table.
		if t := now.Tables[other]; other != id && earlier == name && (t == nil || t.Name != name) {
			return false
		}
	}
	if r.names == nil {
		r.names = map[uint32]string{}
	}
	r.names[id] = cmp.Or(r.names[id], name)
	return true
}

// Name returns the name by which a table was first read, or "" if none was recorded.
func (r *Tracker) Name(id uint32) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.names[id]
}

// Pin returns the pinned version of a table, calling find if there is none. Concurrent calls for
// the same table wait for the first.
func (r *Tracker) Pin(id uint32, find func() (*Table, error)) (*Table, error) {
	r.mu.Lock()
	if r.pinning == nil {
		r.pinning = map[uint32]*sync.Mutex{}
	}
	one := r.pinning[id]
	if one == nil {
		one = &sync.Mutex{}
		r.pinning[id] = one
	}
	r.mu.Unlock()
	one.Lock()
	defer one.Unlock()
	if t := r.Table(id); t != nil {
		return t, nil
	}
	t, err := find()
	if err == nil {
		r.Note(t)
	}
	return t, err
}

// Snapshot returns the tables pinned so far, or nil if there are none.
func (r *Tracker) Snapshot() *Snapshot {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.tables) == 0 || r.state == nil {
		return nil
	}
	list := make([]Table, 0, len(r.tables))
	for _, t := range r.tables {
		list = append(list, *t)
	}
	slices.SortFunc(list, func(a, b Table) int { return cmp.Compare(a.ID, b.ID) })
	return New(r.state.ClusterID, list...)
}
