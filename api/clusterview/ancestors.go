package clusterview

import (
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// A cloned or restored temporal table inherits the commits of its ancestors (the tables that it was
// copied from), each up to the point of the copy. Commit records survive when their table is
// dropped, so they are referenced instead of copied.

// ancestor holds the commits of a table from which another table was cloned or restored. The copy
// inherits the commits numbered up to last.
type ancestor struct {
	tableCommits
	last uint64
}

// commitHistory holds the commits of one write bucket of a table, including those inherited from
// the tables that it was cloned or restored from.
type commitHistory struct {
	parts []ancestor // oldest ancestor first; the final element is the table itself
	commitEvents
}

// link rebuilds the commit history of t, including inherited commits. t must be the builder's
// mutable copy.
func (b *builder) link(t *Table) {
	buckets := clusterstate.Buckets(t.msg)
	for _, l := range t.msg.GetLayouts() {
		buckets = max(buckets, schema.Bucket(l.Buckets))
	}
	t.past = make([]commitHistory, buckets)
	for bucket := range buckets {
		past := &t.past[bucket]
		for _, a := range t.msg.GetAncestors() {
			past.add(ofBucket(b.commits.of[a.TableId], bucket), a.Last)
			b.commits.inherited = max(b.commits.inherited, a.Last)
		}
		past.add(ofBucket(b.commits.of[t.msg.GetId()], bucket), math.MaxUint64)
	}
}

func (h *commitHistory) add(c tableCommits, last uint64) {
	h.parts = append(h.parts, ancestor{c, last})
	h.rollbacks = appendUpTo(h.rollbacks, c.rollbacks, func(r Rollback) bool { return r.Commit > last })
	h.schemas = appendUpTo(h.schemas, c.schemas, func(s schemaCommit) bool { return s.commit > last })
	h.imports = appendUpTo(h.imports, c.imports, func(i importedCommit) bool { return i.commit > last })
	h.erasures = appendUpTo(h.erasures, c.erasures, func(n uint64) bool { return n > last })
}

// appendUpTo appends the elements of list up to the first for which beyond is true. It modifies
// neither argument.
func appendUpTo[T any](to, list []T, beyond func(T) bool) []T {
	for len(list) > 0 && beyond(list[len(list)-1]) {
		list = list[:len(list)-1]
	}
	if len(to) == 0 {
		return list
	}
	return append(slices.Clip(to), list...)
}

// relink rebuilds the commit histories of all cloned or restored tables. This is necessary if
// inherited commits have been archived, or have arrived after the table, as they do in a snapshot.
func (b *builder) relink() {
	for id, t := range b.Tables {
		if len(t.msg.GetAncestors()) > 0 {
			b.link(b.table(id))
		}
	}
}

// OwnCommit reports whether a commit to table id is part of t's history: either id is t itself, or
// t was copied from that table after the commit.
func (t *Table) OwnCommit(id uint32, commit uint64) bool {
	return clusterstate.OwnCommit(t.msg, id, commit)
}
