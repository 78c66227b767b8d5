package scatter

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/broker/snapshot"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// source is the form of its table that a leaf reads: as it is, or as of a snapshot. Attempts at
// parts that come later read the same, whatever has changed meanwhile.
type source struct {
	st     *clusterview.State // for a snapshot with that table alone
	router *routing.Router
	index  uint64 // of the log: rows that later entries took away are there
	dead   uint64 // the last entry up to index that took rows away
	// at is what is read of the table, nil for all that is there; cut are its partitions that
	// may have more.
	at  *snapshot.Table
	cut []plan.SnapshotMark
	// named tells that a statement or the session named the snapshot: what its transaction has
	// written is not in it.
	named bool
}

// source finds out what a leaf reads.
func (r *runner) source(ctx *fn.Context, leaf *plan.Leaf, st *clusterview.State) (*source, error) {
	at, named, err := r.fixed(ctx, leaf, st)
	if err != nil {
		return nil, err
	}
	if at == nil {
		return &source{st: st, router: r.s.router, index: st.Index, dead: st.Tables[leaf.Table.ID].DeadIndex()}, nil
	}
	if now := r.s.view.State(); (named || r.opt.Reading != nil) && now.Index > st.Index {
		st = now // which knows where the segments are, and what was purged since
	}
	if st, err = r.reach(ctx, st, at.Index); err != nil {
		return nil, err
	}
	src, err := r.s.pasts.of(r.s.router, st, leaf.Table, at)
	if src != nil {
		src.named = named
	}
	return src, err
}

// reach waits until this broker knows the state of a snapshot that another one has given.
func (r *runner) reach(ctx context.Context, st *clusterview.State, index uint64) (*clusterview.State, error) {
	if st.Index >= index {
		return st, nil
	}
	wctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	st, err := r.s.view.WaitFor(wctx, func(s *clusterview.State) bool { return s.Index >= index })
	switch {
	case err == nil:
		return st, nil
	case ctx.Err() != nil:
		return nil, ctx.Err()
	}
	return nil, sqlerr.New(sqlerr.ObjectNotInState, "this broker is too far behind to read the snapshot: it needs cluster log entry %d, but has only reached entry %d", index, st.Index)
}

// fixed returns what a leaf is to read of its table, nil for all that is there.
func (r *runner) fixed(ctx *fn.Context, leaf *plan.Leaf, st *clusterview.State) (at *snapshot.Table, named bool, err error) {
	snap, err := r.named(leaf)
	if err != nil {
		return nil, true, err
	}
	if snap != nil {
		at, err := tableOf(snap, st, leaf.Table)
		if err == nil && leaf.AsOf == "" {
			r.reading.Note(at)
		}
		return at, true, err
	}
	id := leaf.Table.ID
	if r.reading.Whole && !r.opt.Writes.Renames(id) && !r.reading.NoteName(id, leaf.Table.Name, r.s.view.State()) {
		return nil, false, sqlerr.New(sqlerr.SerializationFailure, "could not serialize access due to concurrent replacement of table %q", leaf.Table.Name).
			WithHint("The transaction might succeed if retried.")
	}
	if at := r.reading.Table(id); at != nil {
		return at, false, nil
	}
	if !r.reading.Whole && !slices.Contains(r.repeated, id) {
		return nil, false, nil
	}
	at, err = r.reading.Fix(id, func() (*snapshot.Table, error) { return r.positions(ctx, leaf.Table) })
	return at, false, err
}

// named returns the snapshot that a statement or the session named for a leaf, nil for none.
func (r *runner) named(leaf *plan.Leaf) (*snapshot.Snapshot, error) {
	name := cmp.Or(leaf.AsOf, r.opt.Snapshot)
	if name == "" {
		return nil, nil
	}
	snap, err := snapshot.Parse(name)
	if err == nil {
		err = snap.Check(r.pinned().ClusterID)
	}
	return snap, err
}

// tableOf returns what a snapshot says of a table. One that it does not name can be read if no
// rows arrive in it but by batch loads.
func tableOf(snap *snapshot.Snapshot, st *clusterview.State, t *schema.Table) (*snapshot.Table, error) {
	if at := snap.Of(t.ID); at != nil {
		return at, nil
	}
	if tab := st.Tables[t.ID]; tab != nil && len(tab.Partitions) == 0 {
		return &snapshot.Table{ID: t.ID, Index: snap.Index()}, nil
	}
	return nil, sqlerr.New(sqlerr.ObjectNotInState, "the snapshot does not cover table %q: the statement that took the snapshot did not read that table", t.Name).
		WithHint("Use a snapshot from a statement or REPEATABLE READ transaction that read all of the required tables.")
}

// positions finds out how far a table goes now. Tables of a transaction are as of its first
// statement, but for streams, whose rows are told as they are first read.
func (r *runner) positions(ctx *fn.Context, t *schema.Table) (*snapshot.Table, error) {
	base, st := r.pinned(), r.s.view.State()
	if base.Tables[t.ID] == nil {
		base = st // it was made since
	}
	run := &leafRun{}
	if streams(st.Tables[t.ID]) {
		var err error
		leaf := &plan.Leaf{Table: t}
		run, err = r.attempt(ctx, st, false, func() *leafRun {
			return &leafRun{leaf: leaf, emit: func(*column.Batch, bool) error { return nil }, positions: true}
		})
		if err != nil {
			return nil, err
		}
	}
	if p := base.Tables[t.ID]; p != nil && p.Partitions[api.WritePartition] != nil {
		run.reached(api.WritePartition, p.Written())
	}
	return run.read(t.ID, base.Index), nil
}

// reached notes how far a partition was read.
func (l *leafRun) reached(partition uint32, seq uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ends == nil {
		l.ends = map[uint32]uint64{}
	}
	l.ends[partition] = max(l.ends[partition], seq)
}

// read returns what was read of a table, as of an entry of the log.
func (l *leafRun) read(table uint32, index uint64) *snapshot.Table {
	out := &snapshot.Table{ID: table, Index: index}
	for _, partition := range slices.Sorted(maps.Keys(l.ends)) {
		out.Ends = append(out.Ends, snapshot.End{Partition: partition, Seq: l.ends[partition]})
	}
	return out
}

// note keeps what a whole leaf, or a half of it, has read.
func (r *runner) note(of *plan.Leaf, l *leafRun) {
	if l.src.at != nil || l.unknown.Load() {
		return
	}
	t := l.read(l.leaf.Table.ID, l.src.index)
	if of.Offline != nil {
		if b := r.pinned().Tables[of.Offline.ID].Boundary(); b != nil {
			t.Boundary = &b.Time
		}
	}
	r.reading.Note(t)
}

// streams tells whether rows arrive in a table by a stream.
func streams(t *clusterview.Table) bool {
	if t == nil {
		return false
	}
	for id := range t.Partitions {
		if id != api.WritePartition {
			return true
		}
	}
	return false
}

// maxPasts is how many tables of snapshots are kept ready.
const maxPasts = 64

// pasts keeps the tables of snapshots that were read lately: their segments are found by a look
// at all that the table has. It is safe for concurrent use.
type pasts struct {
	mu sync.Mutex
	m  map[string]*past
}

type past struct {
	of     *clusterview.Table // that it was made of
	table  *clusterview.Past
	router *routing.Router
	cut    []plan.SnapshotMark
	used   time.Time
}

// of returns a table as of a snapshot.
func (c *pasts) of(router *routing.Router, st *clusterview.State, t *schema.Table, at *snapshot.Table) (*source, error) {
	now := st.Tables[t.ID]
	switch {
	case now == nil:
		return nil, sqlerr.New(sqlerr.UndefinedTable, "relation %q does not exist", t.Name)
	case now.History().GetFromIndex() > at.Index:
		return nil, tooOld(st, t, at)
	}
	key := at.Key()
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.m[key]
	if p == nil || p.of != now && !p.of.Alike(now) {
		p = &past{of: now, table: now.AsOf(at.Index, at.EndsByPartition()), router: router.Beside()}
		ends := p.table.Cut
		if t.Config != nil && t.Config.Replaces() {
			// Rows in pruned segments still supersede others, so servers need the end of every
			// partition, even if it coincides with the end of a segment.
			ends = at.EndsByPartition()
		}
		for _, partition := range slices.Sorted(maps.Keys(ends)) {
			p.cut = append(p.cut, plan.SnapshotMark{Partition: partition, Seq: ends[partition]})
		}
		c.keep(key, p)
	}
	p.used = time.Now()
	return &source{st: st.Only(t.ID, p.table.Table), router: p.router, index: at.Index, dead: p.table.Dead, at: at, cut: p.cut}, nil
}

// keep puts a table in the place of the one that rested longest; mu is held.
func (c *pasts) keep(key string, p *past) {
	if c.m == nil {
		c.m = map[string]*past{}
	}
	if len(c.m) >= maxPasts && c.m[key] == nil {
		oldest := ""
		for k, o := range c.m {
			if oldest == "" || o.used.Before(c.m[oldest].used) {
				oldest = k
			}
		}
		delete(c.m, oldest)
	}
	c.m[key] = p
}

// tooOld tells that rows of a snapshot are gone, and which is the oldest that can be read.
func tooOld(st *clusterview.State, t *schema.Table, at *snapshot.Table) error {
	h := st.Tables[t.ID].History()
	oldest := snapshot.New(st.ClusterID, oldestOf(st.Tables[t.ID], h, at))
	since := time.UnixMicro(h.FromMicros).UTC().Format("2006-01-02 15:04:05.000Z07:00")
	return sqlerr.New(sqlerr.SnapshotTooOld, "snapshot too old: versions of table %q before %s are no longer retained", t.Name, since).
		WithDetail("The oldest readable snapshot of the table is %s", oldest).
		WithHint("Query the current data. To retain future snapshots longer, raise the table option snapshot_retention.")
}

// oldestOf is the first snapshot of a table's history. Streams are in it up to the segment that
// took rows then: how far that one was, nobody noted.
func oldestOf(t *clusterview.Table, h *pb.TableHistory, at *snapshot.Table) snapshot.Table {
	out := snapshot.Table{ID: at.ID, Index: h.FromIndex, Boundary: at.Boundary}
	for _, id := range slices.Sorted(maps.Keys(t.Partitions)) {
		if id == api.WritePartition {
			out.Ends = append(out.Ends, snapshot.End{Partition: id, Seq: h.Written})
			continue
		}
		end, found := uint64(0), false
		for seg := range t.From(id, 0) {
			if seg.Load == 0 && seg.VisibleIndex <= h.FromIndex && (seg.RetiredIndex == 0 || seg.RetiredIndex > h.FromIndex) {
				end, found = max(end, seg.FirstSeq), true
			}
		}
		if found {
			out.Ends = append(out.Ends, snapshot.End{Partition: id, Seq: end})
		}
	}
	return out
}
