// Package temporaltest provides a naive reference model of bitemporal tables, and a driver that
// checks a SQL table against it.
package temporaltest

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
)

// Model is a bitemporal table stored as an event list. Valid time is in days, and nothing changes
// after day Days.
type Model struct {
	// Forward makes each event valid until the key's next event.
	Forward bool
	Events  []Event // in sequence order
	Commits []Commit
}

// Event is a row that was written.
type Event struct {
	Key int
	Op  Op
	// From and To are its interval; To is unused in FORWARD tables.
	From, To int64
	Commit   uint64
}

// Op is the operation of an event.
type Op int

// The operations, as in the column _op.
const (
	Put Op = iota
	Delete
	Close
)

// Commit is one commit of a Model. The entry at index i has commit number i+1.
type Commit struct {
	End int // number of events up to and including this commit
	// Back is the rollback target, or 0 for an ordinary commit.
	Back uint64
}

const (
	// Days is the number of days in which random events can start.
	Days = 12
	// Forever is the date +infinity.
	Forever = math.MaxInt32
	// Nothing is the rollback target that empties the table.
	Nothing = math.MaxUint64
)

// Sees reports whether an event is visible at a commit.
func (m *Model) Sees(commit uint64, event int) bool {
	if commit == Nothing {
		return false
	}
	for c := commit; c > 0; c-- {
		if back := m.Commits[c-1].Back; back > 0 && event < m.Commits[c-1].End {
			return m.Sees(back, event)
		} else if back > 0 {
			break
		}
	}
	return event < m.EndAt(commit)
}

// EndAt returns how many events there were at a commit.
func (m *Model) EndAt(commit uint64) int {
	if commit == 0 {
		return 0
	}
	return m.Commits[commit-1].End
}

// At returns the event in effect for a key at a commit and day, or -1.
func (m *Model) At(commit uint64, key int, day int64) int {
	best := -1
	if m.Forward {
		best = m.last(commit, key, day)
	} else {
		for i, e := range m.Events {
			if e.Key == key && e.From <= day && day < e.To && m.Sees(commit, i) {
				best = i
			}
		}
	}
	if best >= 0 && m.Events[best].Op != Put {
		return -1
	}
	return best
}

// last returns the index of the event that determines a key's value on a day in a FORWARD table, or
// -1. It searches backward for a day whose newest event is not a Delete.
func (m *Model) last(commit uint64, key int, day int64) int {
	for d := day; d >= 0; d-- {
		best := -1
		for i, e := range m.Events {
			if e.Key == key && e.From == d && m.Sees(commit, i) {
				best = i
			}
		}
		if best >= 0 && m.Events[best].Op != Delete {
			return best
		}
	}
	return -1
}

// Interval is a range of days in which one event is in effect.
type Interval struct {
	Event    int
	From, To int64
}

// True returns the intervals of keys [0, keys) at commit that overlap [from, to), sorted by event
// and start.
func (m *Model) True(commit uint64, keys int, from, to int64) (out []Interval) {
	for k := range keys {
		for day := int64(0); day <= Days; {
			e, end := m.At(commit, k, day), day+1
			for end <= Days && m.At(commit, k, end) == e {
				end++
			}
			if end > Days {
				end = Forever
			}
			if e >= 0 && day < to && from < end {
				out = append(out, Interval{e, day, end})
			}
			day = end
		}
	}
	slices.SortFunc(out, func(a, b Interval) int { return cmp.Or(cmp.Compare(a.Event, b.Event), cmp.Compare(a.From, b.From)) })
	return out
}

// Write adds a commit of random events, which may contradict each other.
func (m *Model) Write(r *rand.Rand, keys int) {
	number := uint64(len(m.Commits) + 1)
	for range 1 + r.IntN(6) {
		e := Event{Key: r.IntN(keys), Commit: number, From: r.Int64N(Days)}
		e.To = e.From + 1 + r.Int64N(Days-e.From)
		if r.IntN(4) == 0 {
			e.To = Forever
		}
		if r.IntN(5) == 0 {
			e.Op = Delete
			if m.Forward && r.IntN(2) == 0 {
				e.Op = Close
			}
		}
		m.Events = append(m.Events, e)
	}
	m.Commits = append(m.Commits, Commit{End: len(m.Events)})
}

// Rollback adds a commit that restores the state of commit to, which may be Nothing.
func (m *Model) Rollback(to uint64) {
	m.Commits = append(m.Commits, Commit{End: len(m.Events), Back: to})
}
