package snapshot

import (
	"cmp"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/clusterview"
)

// Reading is what statements read that are to see the same: those of a transaction, or the
// parts of a single one. Tables come to it as they are read. It is safe for concurrent use.
type Reading struct {
	// Whole tells that a table is fixed before it is read, so that also those who read it only
	// in part, or at the same time, see the same as the next.
	Whole bool

	mu     sync.Mutex // guards the fields below
	state  *clusterview.State
	behind error // why state may lack what statements are to see
	tables map[uint32]*Table
	fixing map[uint32]*sync.Mutex
	names  map[uint32]string // by which tables were first read
}

// State returns the state of the cluster at the first call. An error of now tells why it may lack what the
// statement is to see: see Behind.
func (r *Reading) State(now func() (*clusterview.State, error)) *clusterview.State {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.state == nil {
		r.state, r.behind = now()
	}
	return r.state
}

// Version returns the log index at which the state was fixed, and how many rows SQL had committed
// to a table by then. ok is false if the state is not fixed yet.
func (r *Reading) Version(table uint32) (index, written uint64, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.state == nil {
		return 0, 0, false
	}
	return r.state.Index, r.state.Tables[table].Written(), true
}

// Behind returns the error that came with the state.
func (r *Reading) Behind() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.behind
}

// Again has the next statement ask for a state once more if there was an error.
func (r *Reading) Again() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.behind != nil {
		r.state, r.behind = nil, nil
	}
}

// Table returns what is read of a table, nil if that is open.
func (r *Reading) Table(id uint32) *Table {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.tables[id]
}

// Note keeps what was read of a table, unless that is known.
func (r *Reading) Note(t *Table) {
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

// NoteName records the name by which a table is read. It returns false if the name referred to
// another table earlier, which no longer has that name in the state now.
func (r *Reading) NoteName(id uint32, name string, now *clusterview.State) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for other, earlier := range r.names {
		// The halves of a hybrid table share their name.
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
func (r *Reading) Name(id uint32) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.names[id]
}

// Fix returns what is read of a table. The first who asks finds it out, and the others wait.
func (r *Reading) Fix(id uint32, find func() (*Table, error)) (*Table, error) {
	r.mu.Lock()
	if r.fixing == nil {
		r.fixing = map[uint32]*sync.Mutex{}
	}
	one := r.fixing[id]
	if one == nil {
		one = &sync.Mutex{}
		r.fixing[id] = one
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

// Snapshot returns what was read so far, nil for nothing.
func (r *Reading) Snapshot() *Snapshot {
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
