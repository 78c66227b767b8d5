package snapshot

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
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
	staleness  time.Duration // see Staleness
	catchUpErr error         // failure to catch up with the controllers, so state may be stale
	tables     map[uint32]*Table
	exported   map[uint32]*Table // versions that were fixed for an export, whether or not they were read
	pinning    map[uint32]*sync.Mutex
	names      map[uint32]string // table ID to the name that the table had when it was first read
}

// NewTracker returns a Tracker whose reads all see the cluster state st, which has the given Staleness.
func NewTracker(st *clusterview.State, staleness time.Duration) *Tracker {
	return &Tracker{PinBeforeRead: true, state: st, staleness: staleness}
}

// Pinned returns the pinned cluster state, or nil if there is none yet. tr may be nil.
func (tr *Tracker) Pinned() *clusterview.State {
	if tr == nil {
		return nil
	}
	tr.mu.Lock()
	defer tr.mu.Unlock()
	return tr.state
}

// State returns the pinned cluster state. The first call obtains the state from the callback now.
// If the callback returns an error, the state may be stale, and CatchUpError reports that error.
func (tr *Tracker) State(now func() (_ *clusterview.State, staleness time.Duration, _ error)) *clusterview.State {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if tr.state == nil {
		tr.state, tr.staleness, tr.catchUpErr = now()
	}
	return tr.state
}

// Version returns the log index of the pinned cluster state, and how many rows SQL statements had
// committed to a table in that state. ok is false if no state has been pinned yet.
func (tr *Tracker) Version(table uint32) (index, written uint64, ok bool) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if tr.state == nil {
		return 0, 0, false
	}
	return tr.state.Index, tr.state.Tables[table].Written(), true
}

// CatchUpError returns the error that occurred when the state was pinned.
func (tr *Tracker) CatchUpError() error {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	return tr.catchUpErr
}

// Staleness returns 0 if the state was current when it was pinned. If the controllers could not confirm
// that, it returns the age of the oldest commit that the state may lack.
func (tr *Tracker) Staleness() time.Duration {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	return tr.staleness
}

// ResetIfStale unpins the state if pinning reported an error, so that the next statement retries.
func (tr *Tracker) ResetIfStale() {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if tr.catchUpErr != nil {
		tr.state, tr.catchUpErr = nil, nil
	}
}

// Table returns the pinned version of a table, or nil.
func (tr *Tracker) Table(id uint32) *Table {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	return tr.tables[id]
}

// Note records t as the version of its table that later reads must see, unless a version has
// already been recorded.
func (tr *Tracker) Note(t *Table) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if tr.tables[t.ID] != nil {
		return
	}
	if tr.tables == nil {
		tr.tables = map[uint32]*Table{}
	}
	tr.tables[t.ID] = t
}

// RecordName records the name by which a table is read. It returns false if the transaction has
// already read a different table by that name, and that table has since been dropped or renamed.
// now is the current cluster state.
func (tr *Tracker) RecordName(id uint32, name string, now *clusterview.State) bool {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	for other, earlier := range tr.names {
		// Two existing tables with the same name are not a conflict: they are the OFFLINE and
		// REALTIME parts of a hybrid table.
		if t := now.Tables[other]; other != id && earlier == name && (t == nil || t.Name != name) {
			return false
		}
	}
	if tr.names == nil {
		tr.names = map[uint32]string{}
	}
	tr.names[id] = cmp.Or(tr.names[id], name)
	return true
}

// Name returns the name by which a table was first read, or "" if none was recorded.
func (tr *Tracker) Name(id uint32) string {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	return tr.names[id]
}

// Pin returns the pinned version of a table, calling find if there is none. Concurrent calls for
// the same table wait for the first.
func (tr *Tracker) Pin(id uint32, find func() (*Table, error)) (*Table, error) {
	return tr.pin(id, find, tr.Note)
}

// PinForExport is like Pin, but the table does not count as read. An export covers all tables, and
// must not make a serializable transaction conflict with writes to those that it never reads.
func (tr *Tracker) PinForExport(id uint32, find func() (*Table, error)) (*Table, error) {
	return tr.pin(id, find, func(t *Table) {
		tr.mu.Lock()
		defer tr.mu.Unlock()
		if tr.exported == nil {
			tr.exported = map[uint32]*Table{}
		}
		tr.exported[id] = t
	})
}

// pin finds the version of a table, and passes it to record before a concurrent call can proceed.
func (tr *Tracker) pin(id uint32, find func() (*Table, error), record func(*Table)) (*Table, error) {
	tr.mu.Lock()
	if tr.pinning == nil {
		tr.pinning = map[uint32]*sync.Mutex{}
	}
	one := tr.pinning[id]
	if one == nil {
		one = &sync.Mutex{}
		tr.pinning[id] = one
	}
	tr.mu.Unlock()
	one.Lock()
	defer one.Unlock()
	tr.mu.Lock()
	t := cmp.Or(tr.tables[id], tr.exported[id])
	tr.mu.Unlock()
	if t == nil {
		var err error
		if t, err = find(); err != nil {
			return nil, err
		}
	}
	record(t)
	return t, nil
}

// Snapshot returns the tables pinned so far, or nil if there are none.
func (tr *Tracker) Snapshot() *Snapshot {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if len(tr.tables) == 0 || tr.state == nil {
		return nil
	}
	list := make([]Table, 0, len(tr.tables))
	for _, t := range tr.tables {
		list = append(list, *t)
	}
	slices.SortFunc(list, func(a, b Table) int { return cmp.Compare(a.ID, b.ID) })
	return New(tr.state.ClusterID, list...)
}
