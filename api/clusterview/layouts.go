package clusterview

import (
	"context"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// layoutHistory holds what is derived on first use from the layouts of a rewritten table. States share it.
type layoutHistory struct {
	all []*pb.BucketLayout
	// definitions[i] returns a Table that has only the definition in the layout all[i].
	definitions []func() *Table
	moved       *movedCommits
}

// movedCommits lists the commits that wrote rows before the latest rewrite. Its ranges hold positions;
// see clusterstate.RowPositions.
type movedCommits struct {
	once sync.Once
	list []CommitSpan
}

// newLayoutHistory returns the history for a table's definition. old is that of the previous one, or nil.
func newLayoutHistory(p *pb.Table, old *layoutHistory) *layoutHistory {
	if len(p.Layouts) < 2 {
		return nil
	}
	h := &layoutHistory{all: p.Layouts, moved: &movedCommits{}}
	if old != nil && len(old.all) == len(h.all) {
		h.moved = old.moved
	}
	for _, l := range h.all {
		h.definitions = append(h.definitions, sync.OnceValue(func() *Table {
			t := &Table{}
			if t.msg, t.Err = clusterstate.WithLayout(p, l); t.Err == nil {
				t.Def, t.Err = clusterstate.DecodeTable(t.msg)
			}
			return t
		}))
	}
	return h
}

// Record returns the cluster state's record of t, or nil if t is nil. The caller must not modify it.
func (t *Table) Record() *pb.Table {
	if t == nil {
		return nil
	}
	return t.msg
}

func (t *Table) layout() *pb.BucketLayout { return clusterstate.CurrentLayout(t.Record()) }

// LayoutID returns the ID of the layout of t's buckets. t may be nil.
func (t *Table) LayoutID() schema.BucketLayout { return clusterstate.LayoutID(t.Record()) }

// LayoutAsOf returns the ID of the layout that t had at a Raft log index. t may be nil.
func (t *Table) LayoutAsOf(index uint64) schema.BucketLayout {
	for _, l := range slices.Backward(t.Record().GetLayouts()) {
		if l.Index <= index {
			return schema.BucketLayout(l.Id)
		}
	}
	return 0
}

// InLayout returns t with the buckets of an earlier layout, for snapshots and for queries that were
// routed before a rewrite ended. For any other layout, it returns t, which may be nil.
func (t *Table) InLayout(id schema.BucketLayout) *Table {
	if id >= t.LayoutID() {
		return t
	}
	i := slices.IndexFunc(t.layouts.all, func(l *pb.BucketLayout) bool { return l.Id == uint32(id) })
	if i < 0 {
		return t
	}
	out, then := *t, t.layouts.definitions[i]()
	out.msg, out.Def, out.Err, out.replacedBy = then.msg, then.Def, then.Err, t.layouts.all[i+1]
	out.blocks, out.writes = blocks{}, nil // a rewrite seals all rows
	return &out
}

// StreamState returns the record that holds the committed stream offsets, or nil. t may be nil.
func (t *Table) StreamState() *pb.Partition {
	if t == nil {
		return nil
	}
	return t.Partitions[schema.WritePartition]
}

// Moved reports whether a rewrite has moved the rows of a commit. t may be nil.
func (t *Table) Moved(commit uint64) bool { return clusterstate.Moved(t.Record(), commit) }

// replacedAt reports whether a later layout than t's is in effect at a commit.
func (t *Table) replacedAt(commit uint64) bool {
	return t.replacedBy != nil && commit >= t.replacedBy.Commit
}

// loggedBuckets iterates over the bucket numbers of all layouts of a temporal table. t may be nil.
func (t *Table) loggedBuckets(yield func(Bucket) bool) {
	for id := 0; t != nil && id < len(t.past) && yield(t.Bucket(schema.Bucket(id))); id++ {
	}
}

// movedCommits returns the commits that wrote rows before t's layout took effect, with the positions
// of those rows.
func (t *Table) movedCommits() []CommitSpan {
	if !t.Moved(0) {
		return nil
	}
	m := t.layouts.moved
	m.once.Do(func() { m.list = t.listMovedCommits() })
	return m.list[:sort.Search(len(m.list), func(i int) bool { return !t.Moved(m.list[i].Number) })]
}

func (t *Table) listMovedCommits() []CommitSpan {
	var list []CommitSpan // Rows.To holds the number of rows at first
	first, last := t.layouts.all[0], t.layouts.all[len(t.layouts.all)-1]
	for b := range t.loggedBuckets {
		merged := make([]CommitSpan, 0, len(list))
		for c := range b.loggedRows(0) {
			if c.Number >= last.Commit {
				break
			}
			c.Rows = SeqRange{To: c.Rows.To - c.Rows.From}
			for ; len(list) > 0 && list[0].Number <= c.Number; list = list[1:] {
				if list[0].Number == c.Number {
					c.Rows.To += list[0].Rows.To
				} else {
					merged = append(merged, list[0])
				}
			}
			merged = append(merged, c)
		}
		list = append(merged, list...)
	}
	position := first.Position
	for i := range list {
		list[i].Rows = SeqRange{position, position + list[i].Rows.To}
		position = list[i].Rows.To
	}
	return list
}

// positionAt returns the position of the first row after a commit that precedes t's layout.
func (t *Table) positionAt(commit uint64) uint64 {
	moved := t.movedCommits()
	if i := sort.Search(len(moved), func(i int) bool { return moved[i].Number > commit }); i < len(moved) {
		return moved[i].Rows.From
	}
	return t.layout().Position
}

// layoutPoll is how often AwaitLayoutSwitch checks. A blocked period can end without a change of the state.
const layoutPoll = 20 * time.Millisecond

// AwaitLayoutSwitch waits until no rewrite holds off the writers of the tables. It always waits a
// little, because the view may not know of the rewrite yet.
func (v *View) AwaitLayoutSwitch(ctx context.Context, tables ...uint32) error {
	blocked := func(id uint32) bool {
		st := v.State()
		r := st.Tables[id].Record().GetRewrite()
		return time.Now().UnixMicro() < clusterstate.WritesBlockedUntil(r, st.Jobs[r.GetJob()])
	}
	for retry.Sleep(ctx, layoutPoll) {
		if !slices.ContainsFunc(tables, blocked) {
			return nil
		}
	}
	return context.Cause(ctx)
}
