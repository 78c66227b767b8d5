package temporal

import (
	"cmp"
	"slices"
	"sort"
)

// event is a row as it counts for its key.
type event struct {
	key      uint32
	source   uint32
	doc      uint32
	op       uint8
	seq      int64
	from, to int64
	commit   uint64 // 0 if nobody asked for it
}

// cell is an interval of valid time in which one event of a key is true, since a commit.
type cell struct {
	from, to int64
	event    int
	since    uint64
}

// fold replays the events of a key in their order. cells are what is true at the moment:
// disjoint and ascending. An event takes the place of what its interval covers; what sticks
// out on both sides stays with the old event. The place is found by binary search, so that
// writing the same years over and over costs no more than writing them once.
type fold struct {
	forward bool
	forever int64
	// perCommit is System.PerCommit. INVARIANT: if it is set, adjacent cells have different events.
	perCommit bool
	events    []event
	cells     []cell
	// facts are, in FORWARD tables, what begins when, whether it is still true or not.
	facts []fact
	// ended is told of cells that an event took away, and of the commit.
	ended func(c cell, until uint64)
	buf   []cell
}

// fact is the event that decides from a moment on; -1 ends what was true.
type fact struct {
	from  int64
	event int
}

func (f *fold) reset(events []event) {
	f.events, f.cells, f.facts = events, f.cells[:0], f.facts[:0]
}

// apply lets event i happen.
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
		return // there is nothing to take back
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

// assign gives an interval to an event, -1 for none.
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

// extendBack returns the start of the cell of an event that ends at from, or from if there is none.
// In a FORWARD table, deleting an observation extends the previous one.
func (f *fold) extendBack(from int64, event int) int64 {
	i := sort.Search(len(f.cells), func(i int) bool { return f.cells[i].to >= from })
	if i < len(f.cells) && f.cells[i].to == from && f.cells[i].event == event {
		return f.cells[i].from
	}
	return from
}

// back takes the key to what other events say, which were folded by old: cells that stay as
// they are go on, all others end, or begin, with the commit.
func (f *fold) back(to *fold, commit uint64) {
	was := slices.Clone(f.cells)
	f.cells, f.facts = append(f.cells[:0], to.cells...), append(f.facts[:0], to.facts...)
	for i := range f.cells {
		f.cells[i].since = commit
	}
	for _, c := range was {
		if f.perCommit {
			f.keepIfUnchanged(c, commit)
		} else {
			f.goOn(c, commit)
		}
	}
}

// keepIfUnchanged ends a cell at a commit unless its event has the same interval afterwards.
func (f *fold) keepIfUnchanged(c cell, commit uint64) {
	i := sort.Search(len(f.cells), func(i int) bool { return f.cells[i].from >= c.from })
	if i < len(f.cells) && f.cells[i] == (cell{c.from, c.to, c.event, commit}) {
		f.cells[i].since = c.since
		return
	}
	f.ended(c, commit)
}

// goOn ends a cell with a commit, but for the parts that the same event has after it.
func (f *fold) goOn(c cell, commit uint64) {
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
