package temporal

import (
	"cmp"
	"slices"
	"sort"
)

// event holds the temporal fields of one row.
type event struct {
	key      uint32
	source   uint32
	doc      uint32
	op       uint8
	seq      int64
	from, to int64
	commit   uint64 // set only for system-time queries
}

// cell is a valid-time interval in which one event has been in effect since a commit.
type cell struct {
	from, to int64
	event    int
	since    uint64
}

// fold applies the events of one key in sequence order. cells is the current timeline, sorted and
// disjoint. An event overwrites its interval, and the remainders on either side stay with the older
// events. Binary search keeps repeated rewrites of the same periods from taking quadratic time.
type fold struct {
	forward bool
	forever int64
	// perCommit is a copy of System.PerCommit. If it is set, overwriting part of a timeline
	// interval (cell) ends the whole cell in system time, and the parts that were not overwritten
	// become new cells.
	//
	// INVARIANT: if perCommit is set, adjacent cells have different events.
	perCommit bool
	events    []event
	cells     []cell
	// facts is used only for FORWARD tables, where a value holds until the key's next event. It
	// lists the key's current events, sorted by start time.
	facts []fact
	// ended is called with each superseded cell and the commit that superseded it.
	ended func(c cell, until uint64)
	buf   []cell
}

// fact records which event of a FORWARD table takes effect at a start time. event is -1 for a
// Close, after which the key has no value.
type fact struct {
	from  int64
	event int
}

func (f *fold) reset(events []event) {
	f.events, f.cells, f.facts = events, f.cells[:0], f.facts[:0]
}

// apply applies event i to the timeline.
func (f *fold) apply(i int) {
	e := &f.events[i]
	owner := i
	if e.op != Put {
		owner = -1
	}
	if !f.forward {
		if e.from < e.to {
			f.assign(e.from, e.to, owner, e.commit)
		}
		return
	}
	at, found := slices.BinarySearchFunc(f.facts, e.from, func(x fact, from int64) int { return cmp.Compare(x.from, from) })
	next := f.forever
	if after := at + b2i(found); after < len(f.facts) {
		next = f.facts[after].from
	}
	switch {
	case e.op != Delete && found:
		f.facts[at].event = owner
	case e.op != Delete:
		f.facts = slices.Insert(f.facts, at, fact{e.from, owner})
	case !found:
		return // nothing to delete
	default:
		f.facts = slices.Delete(f.facts, at, at+1)
		if at > 0 {
			owner = f.facts[at-1].event
		}
	}
	f.assign(e.from, next, owner, e.commit)
}

func b2i(b bool) int {
	if b {
		return 1
	}
	return 0
}

// assign sets the event in effect during [from, to). An owner of -1 clears the interval.
func (f *fold) assign(from, to int64, owner int, commit uint64) {
	if f.perCommit && owner >= 0 {
		from = f.extendBack(from, owner)
	}
	lo := sort.Search(len(f.cells), func(i int) bool { return f.cells[i].to > from })
	hi := lo
	f.buf = f.buf[:0]
	var right cell
	for ; hi < len(f.cells) && f.cells[hi].from < to; hi++ {
		c := f.cells[hi]
		ended := cell{max(c.from, from), min(c.to, to), c.event, c.since}
		if f.perCommit {
			ended, c.since = c, commit
		}
		if c.from < from {
			f.buf = append(f.buf, cell{c.from, from, c.event, c.since})
		}
		if c.to > to {
			right = cell{to, c.to, c.event, c.since}
		}
		if f.ended != nil {
			f.ended(ended, commit)
		}
	}
	if owner >= 0 {
		f.buf = append(f.buf, cell{from, to, owner, commit})
	}
	if right.from < right.to {
		f.buf = append(f.buf, right)
	}
	f.cells = slices.Replace(f.cells, lo, hi, f.buf...)
}

// extendBack returns the start of the timeline interval of event that ends exactly at from, or from
// if there is no such interval. It is needed in FORWARD tables, where deleting an event extends the
// interval of the key's previous event.
func (f *fold) extendBack(from int64, event int) int64 {
	i := sort.Search(len(f.cells), func(i int) bool { return f.cells[i].to >= from })
	if i < len(f.cells) && f.cells[i].to == from && f.cells[i].event == event {
		return f.cells[i].from
	}
	return from
}

// rollBack applies a table rollback made by commit: it replaces f's timeline with the timeline of
// the rollback target, to. Intervals that are the same in both keep their system-time start. The
// other old intervals end at commit, and the other new ones begin at commit.
func (f *fold) rollBack(to *fold, commit uint64) {
	was := slices.Clone(f.cells)
	f.cells, f.facts = append(f.cells[:0], to.cells...), append(f.facts[:0], to.facts...)
	for i := range f.cells {
		f.cells[i].since = commit
	}
	for _, c := range was {
		if f.perCommit {
			f.keepIfUnchanged(c, commit)
		} else {
			f.keepUnchangedParts(c, commit)
		}
	}
}

// keepIfUnchanged handles a timeline cell c from before a rollback. If the new timeline has the
// same event and interval, that cell keeps c's system-time start. Otherwise c ends at commit.
func (f *fold) keepIfUnchanged(c cell, commit uint64) {
	i := sort.Search(len(f.cells), func(i int) bool { return f.cells[i].from >= c.from })
	if i < len(f.cells) && f.cells[i] == (cell{c.from, c.to, c.event, commit}) {
		f.cells[i].since = c.since
		return
	}
	f.ended(c, commit)
}

// keepUnchangedParts compares c, an interval of the timeline before a rollback, with the timeline
// after it. Where the same event is still in effect, the new timeline inherits c's system-time
// start. The other parts of c are reported as superseded by commit.
func (f *fold) keepUnchangedParts(c cell, commit uint64) {
	at := c.from
	first := sort.Search(len(f.cells), func(i int) bool { return f.cells[i].to > c.from })
	for i := first; i < len(f.cells) && f.cells[i].from < c.to; i++ {
		n := f.cells[i]
		from, to := max(n.from, c.from), min(n.to, c.to)
		if n.event != c.event || n.since != commit {
			continue
		}
		if at < from {
			f.ended(cell{at, from, c.event, c.since}, commit)
		}
		at = to
		parts := f.buf[:0]
		if n.from < from {
			parts = append(parts, cell{n.from, from, n.event, commit})
		}
		parts = append(parts, cell{from, to, n.event, c.since})
		if to < n.to {
			parts = append(parts, cell{to, n.to, n.event, commit})
		}
		f.buf = parts
		f.cells = slices.Replace(f.cells, i, i+1, parts...)
		if n.from < from {
			i++
		}
	}
	if at < c.to {
		f.ended(cell{at, c.to, c.event, c.since}, commit)
	}
}
