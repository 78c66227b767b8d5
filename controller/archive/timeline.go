package archive

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/internal/objstore"
)

// Position identifies a Raft log entry. The index and the term alone do not, because a cluster that
// returns to older disks uses both again.
type Position struct {
	Index uint64
	// Term is 0 if the entry was compacted before it was looked up.
	Term uint64
	// Time is the timestamp of the command, or zero if it is unknown. A command is stamped before it
	// is appended, so the state at Index includes every commit that was acknowledged before Time.
	// Without a Term, Time may be that of an earlier command.
	Time time.Time
}

// maxClockSkew is how much later than a subsequent command a command may have been stamped.
const maxClockSkew = 10 * time.Second

// After reports whether p is more recent than q. As in a Raft election, the term takes precedence:
// a deposed leader can have a long log whose last entries were never committed.
func (p Position) After(q Position) bool {
	if p.Term != q.Term && p.Term != 0 && q.Term != 0 {
		return p.Term > q.Term
	}
	return p.Index > q.Index
}

// Contradicts reports whether p and q evidently belong to different histories, because the order of
// their log entries disagrees with their timestamps.
func (p Position) Contradicts(q Position) bool {
	if p.After(q) {
		p, q = q, p
	}
	switch {
	case !p.exact() || !q.exact():
		return false
	case p.Index == q.Index && p.Term == q.Term:
		return !p.Time.Equal(q.Time)
	}
	return p.Time.Sub(q.Time) > maxClockSkew
}

// Disproves reports whether p, the entry that a log has at the index of q, shows that the log has
// never had q.
func (p Position) Disproves(q Position) bool {
	return p.Term != 0 && q.exact() && (p.Term != q.Term || !p.Time.Equal(q.Time))
}

// exact reports whether p has all that it takes to identify a log entry.
func (p Position) exact() bool { return p.Term != 0 && !p.Time.IsZero() }

func (p Position) micros() int64 {
	if p.Time.IsZero() {
		return 0
	}
	return p.Time.UnixMicro()
}

// String describes the position for an operator.
func (p Position) String() string {
	text := fmt.Sprintf("log index %d", p.Index)
	if p.Term != 0 {
		text += fmt.Sprintf(" of term %d", p.Term)
	}
	if !p.Time.IsZero() {
		text += " at " + p.Time.UTC().Format(time.RFC3339)
	}
	return text
}

// timeline holds the objects of one cluster, by hash.
type timeline map[string]*object

func list(ctx context.Context, store objstore.Store, cluster string) (timeline, error) {
	t := timeline{}
	return t, t.update(ctx, store, cluster, 0)
}

// update lists the objects from a log index on again.
func (t timeline) update(ctx context.Context, store objstore.Store, cluster string, from uint64) error {
	maps.DeleteFunc(t, func(_ string, o *object) bool { return o.Index >= from })
	dir := prefix + cluster + "/"
	return store.ListAfter(ctx, dir, fmt.Sprintf("%s%016x", dir, from), func(info objstore.Info) error {
		if o, ok := parseKey(info); ok {
			t[o.hash] = o
		}
		return nil
	})
}

// newestSnapshot returns the newest snapshot for which ok is true, or nil.
func (t timeline) newestSnapshot(ok func(*object) bool) (newest *object) {
	for _, o := range t {
		if o.snapshot && (newest == nil || o.Index > newest.Index) && ok(o) {
			newest = o
		}
	}
	return newest
}

// fallbackIndex returns the log index of the second newest snapshot, or 0. The objects from there on
// are kept even without a restore window, for the case that the newest snapshot is damaged.
func (t timeline) fallbackIndex() uint64 {
	newest := t.newestSnapshot(func(*object) bool { return true })
	if second := t.newestSnapshot(func(o *object) bool { return o.Index < newest.Index }); second != nil {
		return second.Index
	}
	return 0
}

// newestFirst returns the objects in descending order of their log index. At the same index, snapshots
// come first.
func (t timeline) newestFirst() []*object {
	return slices.SortedFunc(maps.Values(t), func(a, b *object) int {
		return cmp.Or(cmp.Compare(b.Index, a.Index), cmp.Compare(b.suffix(), a.suffix()), cmp.Compare(a.hash, b.hash))
	})
}

// oldestFirst returns the objects in ascending order of their log index.
func (t timeline) oldestFirst() []*object {
	objects := t.newestFirst()
	slices.Reverse(objects)
	return objects
}

// tips returns the objects that have no child, newest first.
func (t timeline) tips() []*object {
	parents := map[string]bool{}
	for _, o := range t {
		parents[o.parent] = true
	}
	return slices.DeleteFunc(t.newestFirst(), func(o *object) bool { return parents[o.hash] })
}

// head returns the object with the latest state, or nil if there is none. If several writers have
// archived that state, it prefers an object whose chain is complete.
func (t timeline) head() *object {
	tips := t.tips()
	if len(tips) == 0 {
		return nil
	}
	for _, o := range tips {
		if _, err := t.completeChain(o); err == nil && o.Index == tips[0].Index {
			return o
		}
	}
	return tips[0]
}

// chain returns the objects that restore the state of o: a snapshot and the journals from there to
// o. It returns ErrDamaged if there is a hole.
func (t timeline) chain(o *object) ([]*object, error) {
	links := []*object{o}
	for !o.snapshot {
		parent := t[o.parent]
		// The comparison of the indexes also keeps forged keys from forming a cycle.
		if parent == nil || parent.Index >= o.Index {
			return nil, fmt.Errorf("%w: the object that precedes %s is missing", ErrDamaged, o.key())
		}
		o, links = parent, append(links, parent)
	}
	slices.Reverse(links)
	return links, nil
}

// completeChain is like chain, but also returns ErrDamaged if an object was listed with a wrong size.
func (t timeline) completeChain(o *object) ([]*object, error) {
	links, err := t.chain(o)
	for _, o := range links {
		if !HasSize(o.stored, o.bytes) {
			return nil, fmt.Errorf("%w: %s has %d bytes instead of %d", ErrDamaged, o.key(), o.stored.Bytes, o.bytes)
		}
	}
	return links, err
}
