package scatter

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/broker/snapshot"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/lru"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// tableSource is the table version that a leaf reads: the current one or a snapshot. Retries of its
// parts read the same version.
type tableSource struct {
	st          *clusterview.State // cluster state for routing; for a snapshot, it has only this table
	router      *routing.Router
	index       uint64 // Raft log index of this version; later deletes are not visible
	deleteIndex uint64 // Raft log index of the latest row deletion in this version
	// at is the snapshot to read, or nil for the latest rows. cut holds the position at which to
	// stop reading each partition that may have grown since the snapshot.
	at  *snapshot.Table
	cut []plan.SnapshotMark
	// explicit is true if the statement or session specified the snapshot, which then excludes
	// uncommitted writes. A snapshot that the transaction has imported does not count.
	explicit bool
}

// source resolves the table version that a leaf reads, and checks that it has the leaf's columns.
func (r *runner) source(ctx *fn.Context, leaf *plan.Leaf, st *clusterview.State) (*tableSource, error) {
	src, err := r.tableVersion(ctx, leaf, st)
	if err != nil {
		return nil, err
	}
	return src, r.checkColumns(leaf, src)
}

// checkColumns fails if a leaf reads a column that some of its rows were stored without. ALTER TABLE
// gives a rewritten column a new ID, and servers read a missing column as NULL, so the scan would
// otherwise lose the column's values. The committed rows have the columns of the version src, and
// the transaction's own rows have the current ones.
func (r *runner) checkColumns(leaf *plan.Leaf, src *tableSource) error {
	t := r.s.view.State().Tables[leaf.Table.ID]
	if t == nil || t.SchemaVersionAsOf(0) == t.SchemaVersionAsOf(math.MaxUint64) {
		return nil // the schema has never changed
	}
	if r.opt.Writes.SchemaOvertaken(t.Record()) { // the leaf could read another session's column as its own
		return sqlerr.New(sqlerr.SerializationFailure, "could not serialize access: table %q was altered concurrently", leaf.Table.Name).
			WithHint("The transaction might succeed if retried.")
	}
	if src.st.Tables[leaf.Table.ID].Record().GetTemporal() && !leaf.Table.Model().KeepsHistory() { // the leaf would return raw events
		return sqlerr.New(sqlerr.SerializationFailure, "could not serialize access: table %q became system-versioned concurrently", leaf.Table.Name).
			WithHint("The transaction might succeed if retried.")
	}
	if leaf.Table.Model().KeepsHistory() && (src.at == nil || leaf.Temporal == nil || leaf.Temporal.Clauses.System != nil) {
		return nil // reads of a temporal table's history choose the columns by commit
	}
	if err := checkSchemaVersion(leaf, t, t.SchemaVersionAsOf(src.index), src.explicit); err != nil {
		return err
	}
	if src.at == nil || src.explicit || len(r.opt.Writes.Of(leaf.Table.ID).Blocks) == 0 {
		return nil
	}
	return checkSchemaVersion(leaf, t, t.SchemaVersionAsOf(math.MaxUint64), false)
}

// checkSchemaVersion fails if a version of t's schema lacks one of the leaf's columns. explicit is
// true if the statement chose its snapshot, so that a retry would fail too.
func checkSchemaVersion(leaf *plan.Leaf, t *clusterview.Table, version uint32, explicit bool) error {
	if version == leaf.Table.Schema.Version {
		return nil
	}
	for _, c := range leaf.Cols {
		i := leaf.Table.Schema.IndexID(c.ID)
		if i < 0 || schema.ReservedName(leaf.Table.Schema.Fields[i].Name) || !t.LacksColumn(version, c.ID) {
			continue
		}
		name := leaf.Table.Schema.Fields[i].Name
		if explicit {
			return sqlerr.New(sqlerr.SnapshotTooOld, "snapshot too old: column %q of table %q was added or rewritten after the snapshot", name, leaf.Table.Name)
		}
		return sqlerr.New(sqlerr.SerializationFailure, "could not serialize access due to concurrent change of column %q of table %q", name, leaf.Table.Name).
			WithHint("The transaction might succeed if retried.")
	}
	return nil
}

// tableVersion returns the current version of a leaf's table, or the version in its snapshot.
func (r *runner) tableVersion(ctx *fn.Context, leaf *plan.Leaf, st *clusterview.State) (*tableSource, error) {
	at, named, err := r.tableSnapshot(ctx, leaf, st)
	if err != nil {
		return nil, err
	}
	if at == nil {
		return &tableSource{st: st, router: r.s.router, index: st.Index, deleteIndex: st.Tables[leaf.Table.ID].DeleteIndex()}, nil
	}
	if now := r.s.view.State(); (named || r.opt.Reading != nil) && now.Index > st.Index {
		// Use the latest state to locate the snapshot's segments, which may have been moved or
		// purged since the query pinned st.
		st = now
	}
	if st, err = r.awaitIndex(ctx, st, at.Index); err != nil {
		return nil, err
	}
	src, err := r.s.snapshots.of(r.s.router, st, leaf.Table, at)
	if src != nil {
		src.explicit = named && (leaf.AsOf != "" || !r.opt.Imported)
	}
	return src, err
}

// awaitIndex waits until the state reaches the index of a snapshot, which may come from another
// broker.
func (r *runner) awaitIndex(ctx context.Context, st *clusterview.State, index uint64) (*clusterview.State, error) {
	if st.Index >= index {
		return st, nil
	}
	wctx, cancel := context.WithTimeout(ctx, retryTimeout)
	defer cancel()
	st, err := r.s.view.WaitFor(wctx, func(s *clusterview.State) bool { return s.Index >= index })
	switch {
	case err == nil:
		return st, nil
	case ctx.Err() != nil:
		return nil, ctx.Err()
	}
	return nil, sqlerr.New(sqlerr.ObjectNotInState,
		"this broker is too far behind to read the snapshot: it needs cluster log entry %d, but has only reached entry %d",
		index, st.Index)
}

// tableSnapshot returns the snapshot that a leaf must read, or nil for the latest rows.
func (r *runner) tableSnapshot(ctx *fn.Context, leaf *plan.Leaf, st *clusterview.State) (at *snapshot.Table, named bool, err error) {
	snap, err := r.explicitSnapshot(leaf)
	if err != nil {
		return nil, true, err
	}
	if snap != nil {
		at, err := r.tableOf(ctx, snap, st, leaf.Table)
		if err == nil && leaf.AsOf == "" {
			r.reading.Note(at)
		}
		return at, true, err
	}
	id := leaf.Table.ID
	if r.reading.PinBeforeRead && !r.opt.Writes.Renames(id) &&
		(!r.reading.RecordName(id, leaf.Table.Name, r.s.view.State()) || replacedSince(r.pinned(), leaf.Table)) {
		return nil, false, sqlerr.New(sqlerr.SerializationFailure, "could not serialize access due to concurrent replacement of table %q", leaf.Table.Name).
			WithHint("The transaction might succeed if retried.")
	}
	if at := r.reading.Table(id); at != nil {
		return at, false, nil
	}
	if !r.reading.PinBeforeRead && !slices.Contains(r.repeated, id) && !r.writtenSincePinned(leaf, st) && !frozenBetween(r.pinned(), st, id) {
		return nil, false, nil
	}
	at, err = r.reading.Pin(id, func() (*snapshot.Table, error) { return r.positions(ctx, leaf.Table) })
	return at, false, err
}

// PinStreams implements leaf.Runner. It makes the requests that the first scans would otherwise make.
func (r *runner) PinStreams(ctx *fn.Context, root plan.Node) error {
	var leaves []*plan.Leaf
	plan.EachLeaf(root, map[*plan.CTE]bool{}, func(l *plan.Leaf) { leaves = append(leaves, l) })
	st := r.pinned()
	for _, l := range leaves {
		// The leaf of a hybrid table names the REALTIME part, which has the stream.
		if !hasStreamPartitions(st.Tables[l.Table.ID]) {
			continue
		}
		parts, err := r.splitHybrid(l)
		if err != nil {
			return err
		}
		for _, part := range parts {
			if _, _, err := r.tableSnapshot(ctx, part, st); err != nil {
				return err
			}
		}
	}
	return nil
}

// replacedSince reports whether t was created after the state then, in which another table had its
// name.
func replacedSince(then *clusterview.State, t *schema.Table) bool {
	known := then.Tables[t.ID]
	return (known == nil || known.Pending() != nil) && then.TableByName(t.NameWithType()) != nil
}

// writtenSincePinned reports whether a table scan that is retried in the newer cluster state st
// must read from a snapshot, in order to see the same rows as the statement's other scans. That is
// the case if the table has been written since the statement's first read, and a snapshot can
// exclude those writes. A temporal table needs no snapshot, because it is read as of a commit
// number.
func (r *runner) writtenSincePinned(leaf *plan.Leaf, st *clusterview.State) bool {
	pinned := r.pinned()
	then, now := pinned.Tables[leaf.Table.ID], st.Tables[leaf.Table.ID]
	if then == now || then == nil || now == nil || leaf.Temporal != nil || hasStreamPartitions(now) || now.History().GetFromIndex() > pinned.Index {
		return false
	}
	return now.Written() != then.Written() || now.DeleteIndex() != then.DeleteIndex()
}

// frozenBetween reports whether rows have moved from a base table to the frozen groups of its view between
// two states, and table is one of the two. A scan that is retried in the later state must then read a
// snapshot, or the view would lose those rows or count them twice.
func frozenBetween(then, now *clusterview.State, table uint32) bool {
	if then == now {
		return false
	}
	for id, t := range now.Tables {
		base, old := t.StoredView().GetBaseTable(), then.Tables[id]
		if base != 0 && (table == base || table == id) && old != nil && old.Written() != t.Written() {
			return true
		}
	}
	return false
}

// namedSnapshot is a snapshot that a statement or session has specified. All leaves of the statement share it,
// because copies would not be charged to the statement's memory, and decoding can take milliseconds.
type namedSnapshot struct {
	*snapshot.Identifier

	mu     sync.Mutex // guards tables
	tables map[uint32]*snapshot.Table
}

// explicitSnapshot returns the snapshot that the statement or session specified for a leaf, or nil.
func (r *runner) explicitSnapshot(leaf *plan.Leaf) (*namedSnapshot, error) {
	name := cmp.Or(leaf.AsOf, r.opt.Snapshot)
	if name == "" {
		return nil, nil
	}
	cluster := r.pinned().ClusterID
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.named[name] == nil {
		id, err := snapshot.Parse(name)
		if err != nil {
			return nil, err
		}
		if r.named == nil {
			r.named = map[string]*namedSnapshot{}
		}
		r.named[name] = &namedSnapshot{Identifier: id, tables: map[uint32]*snapshot.Table{}}
	}
	return r.named[name], r.named[name].Check(cluster)
}

// tableOf returns a table's entry in a snapshot. A table without an entry is readable only if it
// has no ingestion partitions, because the snapshot's Raft log index alone then determines its
// rows.
func (r *runner) tableOf(ctx context.Context, snap *namedSnapshot, st *clusterview.State, t *schema.Table) (*snapshot.Table, error) {
	if at := snap.Table(t.ID, nil); at != nil {
		now, err := r.awaitIndex(ctx, r.s.view.State(), at.Index)
		if err != nil || now.Tables[t.ID] == nil {
			return at, err
		}
		return snap.withEnds(t.ID, now.Tables[t.ID]), nil
	}
	if tab := st.Tables[t.ID]; tab != nil && len(tab.Partitions) == 0 {
		return &snapshot.Table{ID: t.ID, Index: snap.Index()}, nil
	}
	return nil, sqlerr.New(sqlerr.ObjectNotInState, "the snapshot does not cover table %q: the table was not read when the snapshot was taken", t.Name).
		WithHint("Use pg_export_snapshot(), or a snapshot from a statement that read all of the required tables.")
}

// withEnds returns a table's entry with its end positions. t must be at least as new as the entry.
// Transactions, cursors and caches keep the entry, so it omits the partitions that t does not have,
// of which a forged identifier can list hundreds of thousands.
func (s *namedSnapshot) withEnds(id uint32, t *clusterview.Table) *snapshot.Table {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tables[id] == nil {
		s.tables[id] = s.Table(id, t.HasPartition)
	}
	return s.tables[id]
}

// positions takes a snapshot of a table by determining the end position of each partition. For
// partitions written by SQL, it uses the cluster state as of the transaction's first statement. For
// stream partitions, it fetches the current positions from the servers.
func (r *runner) positions(ctx *fn.Context, t *schema.Table) (*snapshot.Table, error) {
	base, st := r.pinned(), r.s.view.State()
	run := &leafRun{}
	if hasStreamPartitions(st.Tables[t.ID]) {
		var err error
		leaf := &plan.Leaf{Table: t}
		run, err = r.attempt(ctx, st, false, func() *leafRun {
			return &leafRun{leaf: leaf, emit: func(*column.Batch, bool) error { return nil }, positions: true}
		})
		if err != nil {
			return nil, err
		}
	}
	for b := range base.Tables[t.ID].Buckets() {
		if p := b.Partition(); p != nil {
			run.recordReadPosition(p.Id, b.NextSeq())
		}
	}
	for b := range st.Tables[t.ID].Buckets() {
		// A bucket or table that was created after the snapshot is empty in it.
		if p := b.Partition(); p != nil {
			run.recordReadPosition(p.Id, b.ID.FirstSeq())
		}
	}
	at := run.buildSnapshot(t.ID, base.Index)
	if t.Type == schema.Realtime {
		if b := base.TableByName(t.Name + "_" + string(schema.Offline)).Boundary(); b != nil {
			at.Boundary = &b.Time
		}
	}
	return at, nil
}

// exportConcurrency limits the stream tables whose positions an export fetches at a time.
const exportConcurrency = 16

// ExportSnapshot implements leaf.Runner. It leaves out a stream table whose positions are
// unavailable, so that an outage of one table fails only the reads of that table.
func (r *runner) ExportSnapshot(ctx *fn.Context, include func(table uint32) bool) (*snapshot.Snapshot, error) {
	st := r.pinned()
	if err := r.reading.CatchUpError(); err != nil {
		return nil, err
	}
	if err := r.checkStateStaleness(); err != nil {
		return nil, err
	}
	ids := slices.DeleteFunc(slices.Sorted(maps.Keys(st.Tables)), func(id uint32) bool { return st.Tables[id].Def == nil || !include(id) })
	versions := make([]*snapshot.Table, len(ids))
	err := parallel(ctx, exportConcurrency, func(ctx *fn.Context, worker int) error {
		for i := worker; i < len(ids) && ctx.Err() == nil; i += exportConcurrency {
			versions[i], _ = r.reading.PinForExport(ids[i], func() (*snapshot.Table, error) { return r.positions(ctx, st.Tables[ids[i]].Def) })
		}
		return ctx.Canceled()
	})
	if err != nil {
		return nil, err
	}
	// Leave out both tables of a hybrid table, or the other would pass for the whole.
	unavailable := map[string]bool{}
	for i, t := range versions {
		if t == nil {
			unavailable[st.Tables[ids[i]].Name] = true
		}
	}
	var tables []snapshot.Table
	for i, t := range versions {
		if !unavailable[st.Tables[ids[i]].Name] {
			tables = append(tables, *t)
		}
	}
	return snapshot.New(st.ClusterID, tables...), nil
}

// recordReadPosition records that the leaf has read a partition up to row position seq.
func (l *leafRun) recordReadPosition(partition uint32, seq uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ends == nil {
		l.ends = map[uint32]uint64{}
	}
	l.ends[partition] = max(l.ends[partition], seq)
}

func (l *leafRun) hasReadPosition(partition uint32) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, known := l.ends[partition]
	return known
}

// buildSnapshot returns a table's snapshot entry, which consists of the given Raft log index and
// the row position up to which this scan has read each partition.
func (l *leafRun) buildSnapshot(table uint32, index uint64) *snapshot.Table {
	out := &snapshot.Table{ID: table, Index: index}
	for _, partition := range slices.Sorted(maps.Keys(l.ends)) {
		out.Ends = append(out.Ends, snapshot.End{Partition: partition, Seq: l.ends[partition]})
	}
	return out
}

// recordSnapshot adds the table version that the scan l has read to the query's snapshot.
func (r *runner) recordSnapshot(of *plan.Leaf, l *leafRun) {
	if l.src.at != nil || l.positionsUnknown.Load() {
		return
	}
	for b := range l.src.st.Tables[l.leaf.Table.ID].Buckets() {
		// Take the end position of each bucket (hash partition) from the cluster state. The
		// servers' responses are not enough, because they omit the buckets that were pruned.
		if p := b.Partition(); p != nil {
			l.recordReadPosition(p.Id, b.NextSeq())
		}
	}
	t := l.buildSnapshot(l.leaf.Table.ID, l.src.index)
	if of.Offline != nil {
		if b := r.pinned().Tables[of.Offline.ID].Boundary(); b != nil {
			t.Boundary = &b.Time
		}
	}
	r.reading.Note(t)
}

// hasStreamPartitions reports whether a table has stream partitions.
func hasStreamPartitions(t *clusterview.Table) bool {
	if t == nil {
		return false
	}
	for id := range t.Partitions {
		if !schema.IsWritePartition(id) {
			return true
		}
	}
	return false
}

const maxCachedSnapshots = 64

// snapshotCache caches tables as of snapshots, because reconstructing one visits the
// segments that have changed since. It is safe for concurrent use.
type snapshotCache struct {
	byKey *lru.Cache[string, *cachedSnapshot]
}

func newSnapshotCache() snapshotCache {
	return snapshotCache{lru.New[string, *cachedSnapshot](maxCachedSnapshots, 0)}
}

type cachedSnapshot struct {
	id     uint32
	of     *clusterview.Table // table state from which the entry was built
	table  *clusterview.Past
	router *routing.Router
	cut    []plan.SnapshotMark
}

// of returns the segments and read positions of a table as of a snapshot, from the cache if
// possible.
func (c *snapshotCache) of(router *routing.Router, st *clusterview.State, t *schema.Table, at *snapshot.Table) (*tableSource, error) {
	now := st.Tables[t.ID]
	switch {
	case now == nil:
		return nil, sqlerr.New(sqlerr.UndefinedTable, "relation %q does not exist", t.Name)
	case now.History().GetFromIndex() > at.Index:
		return nil, snapshotTooOldError(st, t, at)
	}
	key := at.Key()
	p := c.byKey.Get(key)
	if p == nil || !p.of.SameLayout(now) {
		p = &cachedSnapshot{id: t.ID, of: now, table: now.AsOf(at.Index, at.EndsByPartition()), router: router.Fork(st, t.ID)}
		ends := p.table.Cut
		if t.Model().HasKeyIndex() {
			// In an upsert table, rows in pruned segments still supersede rows in other segments.
			// Servers therefore need the snapshot's end position for every partition, even where it
			// falls on a segment boundary.
			ends = at.EndsByPartition()
		}
		for _, partition := range slices.Sorted(maps.Keys(ends)) {
			p.cut = append(p.cut, plan.SnapshotMark{Partition: partition, Seq: ends[partition]})
		}
		c.byKey.Put(key, p, 0)
	}
	return &tableSource{st: st.Only(t.ID, p.table.Table), router: p.router, index: at.Index, deleteIndex: p.table.DeleteIndex, at: at, cut: p.cut}, nil
}

// retain evicts the entries whose table has changed in st. They would keep deleted segments alive.
func (c *snapshotCache) retain(st *clusterview.State) {
	c.byKey.DeleteFunc(func(p *cachedSnapshot) bool {
		return st.Tables[p.id] == nil || !p.of.SameLayout(st.Tables[p.id])
	})
}

// snapshotTooOldError returns the error for an expired snapshot, which names the oldest readable one if it is known.
func snapshotTooOldError(st *clusterview.State, t *schema.Table, at *snapshot.Table) error {
	h := st.Tables[t.ID].History()
	since := time.UnixMicro(h.FromMicros).UTC().Format("2006-01-02 15:04:05.000Z07:00")
	err := sqlerr.New(sqlerr.SnapshotTooOld, "snapshot too old: versions of table %q before %s are no longer retained", t.Name, since).
		WithHint("Query the current data. To retain future snapshots longer, raise the table option snapshot_retention.")
	if t.Buckets() > 1 || t.BucketLayout > 0 {
		// Do not suggest the oldest readable snapshot. Its ID would need the end position of each
		// bucket (hash partition), but the table's history records only the total row count.
		return err
	}
	return err.WithDetail("The oldest readable snapshot of the table is %s", snapshot.New(st.ClusterID, oldestOf(st.Tables[t.ID], h, at)))
}

// oldestOf returns the oldest retained snapshot of a table. How far each stream partition had been
// ingested at that time was not recorded, so the snapshot uses the start of the segment that was
// consuming then.
func oldestOf(t *clusterview.Table, h *pb.TableHistory, at *snapshot.Table) snapshot.Table {
	out := snapshot.Table{ID: at.ID, Index: h.FromIndex, Boundary: at.Boundary}
	for _, id := range slices.Sorted(maps.Keys(t.Partitions)) {
		if schema.IsWritePartition(id) {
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
