package visibility

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/temporal"
	"github.com/alluviumdb/alluvium/server/expiry"
	"github.com/alluviumdb/alluvium/server/instance"
)

// temporalFilter computes the visible row versions of a temporal table from its stored events. It
// caches a key index per bucket, which may be evicted at any time and is then rebuilt.
type temporalFilter struct {
	env   *instance.Env
	cache *TemporalCache
	// spilling has the turns of the queries that spill, by user. Dozens at once would evict each other's pages.
	spilling resource.KeyedSlots

	mu sync.Mutex
	m  map[bucketKey]*temporalTable
}

type bucketKey struct {
	table  uint32
	bucket schema.Bucket
	layout schema.BucketLayout
	// hasPeriod changes with ADD PERIOD. Rows that were rolled back may have left an index before that.
	hasPeriod bool
}

type temporalTable struct {
	*temporalIndex
	cols temporal.Columns
}

// find returns a bucket's index, creating it if necessary. The caller must release it.
func (f *temporalFilter) find(def *schema.Table, bucket schema.Bucket) *temporalTable {
	id := bucketKey{def.ID, bucket, def.BucketLayout, !def.Temporal().SystemOnly()}
	f.mu.Lock()
	defer f.mu.Unlock()
	x := f.m[id]
	if x == nil || !x.Retain() {
		x = &temporalTable{cols: temporal.ColumnsOf(def)}
		x.temporalIndex = f.cache.add(id, f.env.ArenaUser(def.ID), x.cols, f.env.View.State().Head(), func() { f.drop(id, x) })
		if f.m == nil {
			f.m = map[bucketKey]*temporalTable{}
		}
		f.m[id] = x
	}
	return x
}

func (f *temporalFilter) drop(id bucketKey, x *temporalTable) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.m[id] == x {
		delete(f.m, id)
	}
}

// extraColumns maps the names of temporal pseudo-columns, which are computed, to their kinds.
var extraColumns = map[string]temporal.ExtraKind{
	"_valid_from": temporal.ValidFrom, "_valid_to": temporal.ValidTo, "_sys_from": temporal.SystemFrom, "_sys_to": temporal.SystemTo,
	"_asserted_at": temporal.AssertedAt, "_commit": temporal.Commit,
}

func (f *temporalFilter) Apply(_ context.Context, in Scan) (_ Scan, err error) {
	in.Leaf, in.Segments, err = f.resolveTimes(in)
	return in, spillError(err)
}

// resolveTimes turns a temporal table's event segments into segments with the row versions at the
// requested valid and system times. It returns them with an ordinary, non-temporal leaf to run over
// them.
func (f *temporalFilter) resolveTimes(in Scan) (*plan.Leaf, []segment.Segment, error) {
	fctx, leaf, segs := in.Eval, in.Leaf, in.Segments
	var layout schema.BucketLayout // the broker may have routed the query before or after a rewrite
	if len(segs) > 0 {
		layout = schema.LayoutOfPartition(segs[0].Metadata().Partition)
	}
	table, err := f.awaitCommits(fctx, leaf, layout)
	if err != nil {
		return nil, nil, err
	}
	if leaf.Temporal.System.Expired {
		return f.expirableRows(fctx, leaf, table, segs)
	}
	r, out, err := f.newRead(in, table)
	if err != nil {
		return nil, nil, err
	}
	for _, b := range r.buckets {
		b.index = f.find(table.Def, b.ID)
	}
	defer f.releaseIndexes(r)
	if err := r.restrictKeys(out); err != nil {
		return nil, nil, err
	}
	if len(leaf.Joins) > 0 && slices.ContainsFunc(r.buckets, func(b *bucketRead) bool { return b.query.Keys == nil }) {
		if joined, err := r.resolveAsOfJoin(); err != nil || joined != nil {
			return joined, r.visible(), err
		}
		if err := r.restrictToProbes(); err != nil {
			return nil, nil, err
		}
	}
	err = r.eachBucket(func(b *bucketRead) (err error) {
		b.visible, err = b.index.Resolve(b.events, &b.query)
		return err
	})
	if err != nil {
		return nil, nil, fmt.Errorf("table %s: %w", leaf.Table.Name, err)
	}
	return out, r.visible(), nil
}

// releaseIndexes returns the key indexes that r used to the cache. It drops an index if r read
// segments that were retired by the time of the bucket's last ERASE, as a query routed before the
// ERASE can. Such a query may have added the erased keys to the index again.
func (f *temporalFilter) releaseIndexes(r *temporalRead) {
	st := f.env.View.State()
	table := st.Tables[r.Leaf.Table.ID]
	for _, b := range r.buckets {
		if erasure := table.Bucket(b.ID).LastErasure(); erasure > 0 && anyRetiredBy(table, b.events, st.CommitMicros(erasure)) {
			f.cache.drop(b.index.temporalIndex)
		}
		f.cache.release(b.index.temporalIndex, r.Leaf.Table.Name)
	}
}

// anyRetiredBy reports whether one of segs was retired at or before a time in µs.
func anyRetiredBy(t *clusterview.Table, segs []segment.Segment, micros int64) bool {
	return slices.ContainsFunc(segs, func(seg segment.Segment) bool {
		retired := t.Segment(seg.Metadata().Name).GetRetiredMicros()
		return 0 < retired && retired <= micros
	})
}

// temporalRead holds the state for computing the row versions that one scan of a temporal table
// sees.
type temporalRead struct {
	Scan
	st      *clusterview.State
	def     *schema.Table // has the layout of the segments
	cols    temporal.Columns
	buckets []*bucketRead // only the buckets that have events
}

// bucketRead is the part of a temporalRead for one bucket. Buckets have no keys in common, so they are
// resolved independently.
type bucketRead struct {
	clusterview.Bucket
	index           *temporalTable
	query           temporal.Query
	events, visible []segment.Segment
}

// newRead prepares one temporal.Query for each hash bucket that has rows in the scan. It also
// returns a non-temporal copy of the scan's leaf plan, to run over the row versions that those
// queries produce.
func (f *temporalFilter) newRead(in Scan, table *clusterview.Table) (*temporalRead, *plan.Leaf, error) {
	r := &temporalRead{Scan: in, st: f.env.View.State(), def: table.Def, cols: temporal.ColumnsOf(in.Leaf.Table)}
	asked, out := in.Leaf.Temporal, *in.Leaf
	q := temporal.Query{Valid: validSpan(asked.Valid), Known: temporal.Span{From: asked.Known.From, To: asked.Known.To}, Own: uncommittedSeq,
		Canceled: in.Eval.Canceled, Reserve: in.Eval.Memory.Reserve, UnderPressure: in.Eval.Memory.UnderPressure,
		AwaitSpillTurn: func() (func(), error) { return f.spilling.Acquire(in.Eval, in.Eval.Memory.User(), 1) }}
	out.Temporal, out.Cols = nil, r.bindColumns(&q, in.Leaf.Cols)
	byBucket := make([][]segment.Segment, r.def.Buckets())
	for _, seg := range in.Segments {
		b := schema.BucketOfPartition(seg.Metadata().Partition)
		byBucket[b] = append(byBucket[b], seg)
	}
	for bucket := range table.Buckets() {
		if rowsIn(byBucket[bucket.ID]) == 0 {
			continue
		}
		b := &bucketRead{Bucket: bucket, query: q, events: byBucket[bucket.ID]}
		if err := b.setSystemTime(asked.System, asked.Base); err != nil {
			return nil, nil, err
		}
		if slices.ContainsFunc(b.events, isUncommitted) {
			b.query.Seen = append(b.query.Seen, temporal.Rows{From: uncommittedSeq, To: math.MaxInt64})
		}
		if len(q.Extra) > 0 || b.query.System != nil {
			b.query.Commits = newCommitTimes(r.st, bucket, in.Eval.NowMicros)
		}
		r.buckets = append(r.buckets, b)
	}
	return r, &out, nil
}

// timePerEvent is roughly what indexing or resolving one event costs.
const timePerEvent = 5 * time.Nanosecond

// eachBucket calls f for the buckets, in parallel if they are large enough.
func (r *temporalRead) eachBucket(f func(*bucketRead) error) error {
	work := time.Duration(rowsIn(r.Segments)) * timePerEvent
	return r.RunTasks(r.Eval, len(r.buckets), work, func(i int) error { return f(r.buckets[i]) })
}

// visible returns the segments of visible row versions that were computed for all hash buckets.
func (r *temporalRead) visible() (out []segment.Segment) {
	for _, b := range r.buckets {
		out = append(out, b.visible...)
	}
	return out
}

// restrictKeys limits each bucket's query to the primary keys that satisfy bound.Filter. For a DIFF
// query, it also limits them to the keys that changed between the two commits. bound is the leaf
// plan that newRead returned.
func (r *temporalRead) restrictKeys(bound *plan.Leaf) error {
	sys := r.Leaf.Temporal.System
	diff := sys.Changes || sys.AsOf && sys.To > 0
	if bound.Filter == nil && !diff {
		return nil
	}
	return r.eachBucket(func(b *bucketRead) (err error) {
		if bound.Filter != nil {
			if err = b.index.Index(b.events, &b.query); err == nil {
				b.query.Keys, err = matchingKeys(r.Eval, bound, b.index)
			}
		}
		if err != nil || !diff {
			return err
		}
		return b.restrictToChanges(sys)
	})
}

// restrictToChanges limits the query to the keys that differ between the two commits of sys.
func (b *bucketRead) restrictToChanges(sys plan.TimeSpan) error {
	q := &b.query
	other, err := b.visibleAt(uint64(sys.To - 1))
	if err != nil {
		return err
	}
	first := q.Seen
	if sys.Changes {
		if first, err = b.visibleAt(uint64(sys.From)); err != nil {
			return err
		}
	}
	changed, parts, err := b.index.Changed(b.events, q, first, other)
	if err != nil {
		return err
	}
	if sys.AsOf {
		q.Except = other
	}
	q.Keys, q.Parts = intersectKeys(changed, parts, q.Keys)
	return nil
}

func rowsIn(segs []segment.Segment) (n int) {
	for _, seg := range segs {
		n += int(seg.NumDocs())
	}
	return n
}

// intersectKeys removes, in place, the keys that are not in the sorted list wanted. parts, unless
// nil, holds the valid-time spans of each key and is filtered along with keys. A nil wanted keeps
// all keys.
func intersectKeys(keys []uint32, parts [][]temporal.Span, wanted []uint32) ([]uint32, [][]temporal.Span) {
	if wanted == nil {
		return keys, parts
	}
	n := 0
	for i, k := range keys {
		if _, ok := slices.BinarySearch(wanted, k); !ok {
			continue
		}
		if keys[n] = k; parts != nil {
			parts[n] = parts[i]
		}
		n++
	}
	return keys[:n], parts[:min(n, len(parts))]
}

// bindColumns makes q compute the temporal pseudo-columns among cols, and returns a copy of cols
// that refers to them by column ID. If there are no pseudo-columns it returns cols itself, so that
// the executor can recognize the slice as unchanged.
func (r *temporalRead) bindColumns(q *temporal.Query, cols []plan.LeafCol) []plan.LeafCol {
	out := cols
	for i, c := range cols {
		kind, extra := extraColumns[c.Pseudo]
		switch {
		case extra:
			e := temporal.Extra{Kind: kind, Type: c.Type}
			q.Extra = append(q.Extra, e)
			c.ID, c.Pseudo = e.ID(), ""
		case c.Pseudo == schema.OpColumn:
			c.ID, c.Pseudo = schema.OpColumnID, ""
		default:
			q.Clip = q.Clip || c.ID != 0 && (c.ID == r.cols.From || c.ID == r.cols.To)
			continue
		}
		if &out[0] == &cols[0] {
			out = slices.Clone(cols)
		}
		out[i] = c
	}
	return out
}

func validSpan(r plan.TimeSpan) temporal.Span {
	if r.AsOf {
		return temporal.At(r.From)
	}
	return temporal.Span{From: r.From, To: r.To}
}

// expirableRows implements EXPIRE ... DRY RUN. It returns the stored rows that would be removed if
// the table stopped retaining history before the system time and valid time in leaf.Temporal.
func (f *temporalFilter) expirableRows(ctx *fn.Context, leaf *plan.Leaf, t *clusterview.Table, segs []segment.Segment) (*plan.Leaf, []segment.Segment, error) {
	st, asked := f.env.View.State(), leaf.Temporal
	to := &pb.Horizon{Commit: uint64(asked.System.From), HasValid: asked.Valid != plan.Always, Valid: asked.Valid.From}
	next := clusterstate.NextHorizon(t.Horizon(), to, leaf.Table.ID, st.ObjectsAndTags())
	if next == nil {
		next = t.Horizon()
	}
	gone, err := expiry.Expired(ctx, st, t, next, segs, nil, ctx.Memory.Reserve)
	if err != nil {
		return nil, nil, err
	}
	out := *leaf
	out.Temporal = nil
	seen := make([]segment.Segment, 0, len(segs))
	for i, seg := range segs {
		if !gone[i].IsEmpty() {
			if m, ok := seg.(*segment.Masked); ok {
				seg = m.Segment
			}
			seen = append(seen, segment.Mask(seg, gone[i], nil))
		}
	}
	return &out, seen, nil
}

// setSystemTime translates r, a single commit or a range of commits, into the rows that the query
// may see. base is the oldest commit whose history is retained.
func (b *bucketRead) setSystemTime(r plan.TimeSpan, base uint64) (err error) {
	q := &b.query
	if r.AsOf {
		q.Seen, err = b.visibleAt(uint64(r.From))
		return err
	}
	sys := &temporal.System{From: uint64(r.From), To: uint64(r.To), Shadowed: r.Shadowed, Changes: r.Changes, PerCommit: r.PerCommit}
	first := temporal.Epoch{Commit: base}
	if base > 0 {
		first.Next = b.RowsAt(base)
		if first.Seen, err = b.visibleAt(base); err != nil {
			return err
		}
	}
	sys.Epochs = []temporal.Epoch{first}
	for _, back := range b.Rollbacks() {
		if base < back.Commit && back.Commit < sys.To {
			seen, err := b.visibleAt(back.Commit)
			if err != nil {
				return err
			}
			sys.Epochs = append(sys.Epochs, temporal.Epoch{Commit: back.Commit, Next: back.FirstSeq, Seen: seen})
		}
	}
	q.System = sys
	q.Seen = []temporal.Rows{{To: b.RowsAt(sys.To - 1)}}
	return nil
}

// visibleAt returns the rows that are visible at a commit, and charges the query for the list.
func (b *bucketRead) visibleAt(commit uint64) ([]temporal.Rows, error) {
	if err := b.query.Canceled(); err != nil {
		return nil, err
	}
	return temporal.RowsOf(b.VisibleAt(commit), b.query.Reserve)
}

// awaitCommits waits until the view includes the commits and the layout that a leaf reads.
func (f *temporalFilter) awaitCommits(ctx context.Context, leaf *plan.Leaf, layout schema.BucketLayout) (*clusterview.Table, error) {
	want := uint64(max(leaf.Temporal.System.From, leaf.Temporal.System.To-1))
	st := f.env.View.State()
	ready := func(st *clusterview.State) bool {
		t := st.Tables[leaf.Table.ID]
		return st.Head() >= want && (t == nil || t.LayoutID() >= layout)
	}
	if !ready(st) {
		wait, cancel := context.WithTimeout(ctx, f.env.WaitForSegments)
		defer cancel()
		var err error
		if st, err = f.env.View.WaitFor(wait, ready); err != nil {
			if ctx.Err() != nil {
				return nil, sqlerr.Canceled(ctx)
			}
			return nil, sqlerr.New(sqlerr.IOError, "%w: server %s is at commit %d, but table %q is being read as of commit %d",
				plan.ErrFenced, f.env.Instance.Id, st.Head(), leaf.Table.Name, want)
		}
	}
	t := st.Tables[leaf.Table.ID]
	if t == nil {
		return nil, sqlerr.New(sqlerr.UndefinedTable, "table %q is not known to this server", leaf.Table.Name)
	}
	return t.InLayout(layout), nil
}
