package temporal

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/internal/vfs/vfstest"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
	"github.com/alluviumdb/alluvium/segment/mutable"
	"github.com/alluviumdb/alluvium/segment/temporal/offheap"
	"github.com/alluviumdb/alluvium/segment/temporal/temporaltest"
)

// programmes is the number of random histories that TestResolve checks.
var programmes = flag.Int("programmes", 40, "random histories that are compared with the model")

// historyCount returns the number of random histories to check, which is reduced in short test
// runs.
func historyCount() int { return testutil.ScaleFlag("programmes", 8, *programmes) }

// Column IDs of the test tables.
const (
	colKey = iota + 1
	colField
	colFrom
	colTo
	colEvent
	colOp
	colNote // NULL in every other event
)

// layouts lists the PARTITION BY clauses under test.
var layouts = [][]schema.PartitionTerm{
	{{Column: "vf"}},
	{{Column: "vf", Unit: schema.GranularityWeek}},
	{{Column: "k"}, {Column: "vf", Unit: schema.GranularityWeek}},
}

// history is a random event history stored in consuming and sealed segments.
type history struct {
	*temporaltest.Model
	keys   int
	pair   bool // the key has two columns
	table  *Table
	def    *schema.Table
	sorted bool
	segs   []segment.Segment
	open   *mutable.Segment // the consuming segment
	stored int              // number of events already appended to segments
	fs     *vfs.MemFS
	files  []string // names of the sealed segments
	names  int
}

func newHistory(r *rand.Rand) *history {
	h := &history{Model: &temporaltest.Model{Forward: r.IntN(2) == 0}, keys: 1 + r.IntN(5), pair: r.IntN(2) == 0, fs: vfs.NewMem()}
	date := schema.Type{ID: schema.TypeDate}
	cols := Columns{Key: []uint32{colKey}, From: colFrom, To: colTo, Op: colOp, Time: date}
	if h.Forward {
		cols.To = 0
	}
	if h.pair {
		cols.Key = append(cols.Key, colField)
	}
	h.table = NewTable(nil, "", cols)
	if r.IntN(2) == 0 { // favor incremental updates and index lookups
		h.table.share, h.table.few = 1, 1
	}
	s := &schema.Schema{Name: "t", Fields: []schema.Field{
		{ID: colKey, Name: "k", Type: schema.Int32}, {ID: colField, Name: "f", Type: schema.Text}, {ID: colFrom, Name: "vf", Type: date},
		{ID: colTo, Name: "vt", Type: date}, {ID: colEvent, Name: "event", Type: schema.Int64}, {ID: colOp, Name: "_op", Type: schema.Int32},
		{ID: colNote, Name: "note", Type: schema.Int32},
	}}
	cfg := &schema.TableConfig{}
	for _, f := range s.Fields {
		switch r.IntN(4) {
		case 0:
			cfg.Indexing.NoDictionary = append(cfg.Indexing.NoDictionary, f.Name)
		case 1:
			cfg.Indexing.Dictionary = append(cfg.Indexing.Dictionary, f.Name)
		}
	}
	if h.sorted = r.IntN(3) == 0; h.sorted {
		cfg.Temporal = &schema.Temporal{PartitionBy: layouts[r.IntN(len(layouts))]}
	}
	h.def = &schema.Table{ID: 1, Name: "t", Schema: s, Config: cfg}
	return h
}

// flush appends pending events to the consuming segment and optionally seals it.
func (h *history) flush(t *testing.T, seal bool) {
	t.Helper()
	if h.open == nil {
		h.begin(t, h.stored)
	}
	h.store(t, h.stored)
	if seal {
		h.seal(t, nil)
	}
}

// begin creates a consuming segment that starts at event first.
func (h *history) begin(t *testing.T, first int) {
	t.Helper()
	var err error
	if h.open, err = mutable.New(mutable.Config{Name: fmt.Sprint("open", first), Table: h.def, FirstSeq: uint64(first)}); err != nil {
		t.Fatal(err)
	}
	h.segs = append(h.segs, nil)
}

// store appends h.Events[from:] to the consuming segment.
func (h *history) store(t *testing.T, from int) {
	t.Helper()
	b := &column.Batch{N: len(h.Events) - from}
	for _, f := range h.def.Schema.Fields {
		b.Cols = append(b.Cols, column.New(f.Type, b.N))
	}
	for i, e := range h.Events[from:] {
		b.Cols[0].Append(column.IntValue(schema.Int32, int64(e.Key)))
		b.Cols[1].AppendString("same")
		if h.pair {
			b.Cols[0].Int32s[i] /= 2
			b.Cols[1] = appended(b.Cols[1], i, e.Key)
		}
		b.Cols[2].Append(column.IntValue(b.Cols[2].Type, e.From))
		b.Cols[3].Append(column.IntValue(b.Cols[3].Type, e.To))
		b.Cols[4].Append(column.IntValue(schema.Int64, int64(from+i)))
		b.Cols[5].Append(column.IntValue(schema.Int32, int64(e.Op)))
		if (from+i)%2 == 0 {
			b.Cols[6].AppendNull()
		} else {
			b.Cols[6].Append(column.IntValue(schema.Int32, 1))
		}
	}
	h.stored = len(h.Events)
	if err := h.open.Append(b); err != nil {
		t.Fatal(err)
	}
	if err := h.open.Commit(mutable.Commit{}); err != nil {
		t.Fatal(err)
	}
	h.segs[len(h.segs)-1] = h.open.Snapshot()
}

func (h *history) seal(t *testing.T, r *rand.Rand) {
	t.Helper()
	if h.open == nil {
		return
	}
	name := h.write(t, r, func(fs vfs.FS, name string) error {
		_, err := build.Segment(t.Context(), fs, name, h.segs[len(h.segs)-1], build.Config{Table: h.def})
		return err
	})
	h.files, h.open = append(h.files, name), nil
	h.segs[len(h.segs)-1] = h.opened(t, name)
}

// merge merges two adjacent sealed segments.
func (h *history) merge(t *testing.T, r *rand.Rand) {
	t.Helper()
	if len(h.files) < 2 {
		return
	}
	i := r.IntN(len(h.files) - 1)
	name := h.write(t, r, func(fs vfs.FS, name string) error {
		pieces := []build.MergeInput{{Segment: h.segs[i]}, {Segment: h.segs[i+1]}}
		meta := &segment.Metadata{Name: name, Streamed: true, FirstSeq: h.segs[i].Metadata().FirstSeq}
		_, err := build.Merge(t.Context(), fs, name, pieces, build.Config{Table: h.def, Meta: meta})
		return err
	})
	h.files = slices.Replace(h.files, i, i+2, name)
	h.segs = slices.Replace(h.segs, i, i+2, segment.Segment(h.opened(t, name)))
}

// write builds a segment file. If r is not nil, it may first inject a disk failure and restart.
func (h *history) write(t *testing.T, r *rand.Rand, build func(fs vfs.FS, name string) error) string {
	t.Helper()
	h.names++
	name := fmt.Sprint("seg", h.names)
	if r != nil && r.IntN(3) == 0 {
		if err := build(&vfstest.ErrorFS{FS: h.fs, FailAt: 1 + r.Int64N(30), Sticky: true}, name); err == nil {
			return name
		}
		h.restart(t)
	}
	if err := build(h.fs, name); err != nil {
		t.Fatal(err)
	}
	return name
}

func (h *history) opened(t *testing.T, name string) *immutable.Segment {
	t.Helper()
	s, err := immutable.Open(h.fs, name, immutable.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Release)
	return s
}

// resetTable replaces the Table with an empty one in m.
func (h *history) resetTable(m *offheap.Memory) {
	old := h.table
	h.table = NewTable(m, "", old.cols)
	h.table.share, h.table.few, h.table.batch = old.share, old.few, old.batch
	old.Release()
}

// restart simulates a crash and re-ingests the unsealed events.
func (h *history) restart(t *testing.T) {
	t.Helper()
	h.fs = h.fs.CrashClone()
	h.resetTable(h.table.alloc.Memory)
	for i, name := range h.files {
		h.segs[i] = h.opened(t, name)
	}
	if h.open != nil {
		h.segs = h.segs[:len(h.files)]
		first := int(h.open.Metadata().FirstSeq)
		h.begin(t, first)
		h.store(t, first)
	}
}

// appended returns the first i rows of v, followed by "bid" for an even key or "ask" for an odd
// one.
func appended(v *column.Vector, i, key int) *column.Vector {
	out := column.New(v.Type, i+1)
	for j := range i {
		out.AppendFrom(v, j)
	}
	out.AppendString([]string{"bid", "ask"}[key%2])
	return out
}

// row is a result row.
type row struct {
	event        int
	from, to     int64 // valid-time interval; -1 if the query did not request it
	since, until uint64
}

func (r row) String() string {
	return fmt.Sprintf("event %d [%d, %d) commits [%d, %d)", r.event, r.from, r.to, r.since, r.until)
}

func compareRows(a, b row) int {
	return cmp.Or(cmp.Compare(a.event, b.event), cmp.Compare(a.from, b.from), cmp.Compare(a.since, b.since))
}

// rows returns the model's rows at commit that overlap span.
func (h *history) rows(commit uint64, span Span, clip bool) (out []row) {
	for _, x := range h.True(commit, h.keys, span.From, span.To) {
		r := row{event: x.Event, from: -1, to: -1}
		if clip {
			r.from, r.to = x.From, x.To
		}
		out = append(out, r)
	}
	return out
}

// seen returns Query.Seen for a commit.
func (h *history) seen(commit uint64) (out []Rows) {
	for i := range h.Events {
		n := uint64(i)
		switch {
		case !h.Sees(commit, i):
		case len(out) > 0 && out[len(out)-1].To == n:
			out[len(out)-1].To++
		default:
			out = append(out, Rows{n, n + 1})
		}
	}
	return out
}

func (h *history) epochs() []Epoch {
	out := []Epoch{{}}
	for i, c := range h.Commits {
		if c.Back > 0 {
			out = append(out, Epoch{Commit: uint64(i + 1), Seen: h.seen(uint64(i + 1)), Next: uint64(c.End)})
		}
	}
	return out
}

// CommitOf implements Commits.
func (h *history) CommitOf(seq uint64) uint64 { return h.Events[seq].Commit }

// Micros implements Commits.
func (h *history) Micros(commit uint64) int64 { return int64(commit) * 1000 }

// query resolves q and checks the invariants of the output segments.
func (h *history) query(t *testing.T, q *Query, extra bool) []row {
	t.Helper()
	q.UnderPressure = alwaysSpill
	segs, err := h.table.Resolve(h.segs, q)
	if err != nil {
		t.Fatal(err)
	}
	var out []row
	for _, seg := range segs {
		n := int(seg.NumDocs())
		read := func(id uint32) *column.Vector {
			t.Helper()
			c, err := seg.Column(id)
			if err != nil {
				t.Fatal(err)
			}
			v := &column.Vector{}
			if c == nil {
				v = column.NewConst(column.NullValue(schema.Int64), n).Flatten()
			} else if err := c.Read(0, n, v); err != nil {
				t.Fatal(err)
			}
			checkColumn(t, seg, c, v.Flatten())
			return v.Flatten()
		}
		event, from, to := read(colEvent), read(colFrom), read(colTo)
		read(colNote)
		var since, until, begins, ends, asserted *column.Vector
		if extra {
			since, until, asserted = read(SystemFrom.ID()), read(SystemTo.ID()), read(AssertedAt.ID())
			begins, ends = read(ValidFrom.ID()), read(ValidTo.ID())
		}
		visible := segment.VisibleDocs(seg)
		for i := range n {
			if visible != nil && !visible.Contains(uint32(i)) {
				continue
			}
			r := row{event: int(event.Int64s[i]), from: -1, to: -1}
			if q.Clip {
				r.from = int64(from.Int32s[i])
				if !h.Forward {
					r.to = int64(to.Int32s[i])
				}
			}
			if extra {
				r.from, r.to = int64(begins.Int32s[i]), int64(ends.Int32s[i])
				r.since = uint64(since.Int64s[i])
				if !until.IsNull(i) {
					r.until = uint64(until.Int64s[i])
				}
				if got, want := asserted.Int64s[i], h.Micros(h.Events[r.event].Commit); got != want {
					t.Errorf("%v was asserted at %d, want %d", r, got, want)
				}
			}
			out = append(out, r)
		}
	}
	slices.SortFunc(out, compareRows)
	return out
}

// checkColumn checks that a column's read methods and metadata agree with its values.
func checkColumn(t *testing.T, seg segment.Segment, c segment.Column, v *column.Vector) {
	t.Helper()
	if c == nil {
		return
	}
	m := c.Meta()
	if in := seg.Metadata().Column(m.ID); in == nil || in.HasRange != m.HasRange || in.HasRange && (in.Min.I != m.Min.I || in.Max.I != m.Max.I) {
		t.Errorf("column %d: segment metadata and column metadata disagree", m.ID)
	}
	nulls := uint32(0)
	for i := range v.N {
		nulls += uint32(b2i(v.IsNull(i)))
	}
	if in := seg.Metadata().Column(m.ID); in != nil && (!in.NullsInexact && in.Nulls != nulls || in.Nulls == 0 && nulls > 0) {
		t.Errorf("column %d has %d NULLs, but its metadata says %d", m.ID, nulls, in.Nulls)
	}
	for i := range v.N {
		if x := v.Value(i); !x.Null && m.HasRange && x.Type.Kind() != schema.KindBytes && (x.I < m.Min.I || x.I > m.Max.I) {
			t.Errorf("column %d: %d lies outside of [%d, %d]", m.ID, x.I, m.Min.I, m.Max.I)
		}
		if (c.Nulls() != nil && c.Nulls().Contains(uint32(i))) != v.IsNull(i) {
			t.Errorf("column %d, document %d: Nulls and the value differ", m.ID, i)
		}
	}
	if v.N == 0 {
		return
	}
	docs, some := []uint32{0, 0, uint32(v.N - 1)}, &column.Vector{}
	if err := c.Gather(docs, some); err != nil {
		t.Fatal(err)
	}
	some = some.Flatten()
	for i, d := range docs {
		if a, b := some.Value(i), v.Value(int(d)); a.Null != b.Null || !a.Null && segment.Compare(a, b) != 0 {
			t.Errorf("column %d, document %d: Gather gives %v, Read %v", m.ID, d, a, b)
		}
	}
	if d := c.Dictionary(); d != nil && c.Nulls() == nil {
		ids, hit := make([]uint32, v.N), column.NewBitmap(v.N)
		c.ReadIDs(0, ids)
		c.MatchIDs(0, v.N, segment.IDSet{Lo: ids[0], Hi: ids[0]}, hit)
		for i, id := range ids {
			if segment.Compare(d.Values().Value(int(id)), v.Value(i)) != 0 || hit.Get(i) != (id == ids[0]) {
				t.Errorf("column %d, document %d: dictionary id does not match the value", m.ID, i)
			}
		}
	}
}

// TestResolve checks all query forms against the model on random histories, interleaved with seals,
// merges and crashes.
func TestResolve(t *testing.T) { testResolve(t, nil) }

// TestResolveSpilled maps every array, so that a use after free faults. The budget is so small that
// most arrays are in files.
func TestResolveSpilled(t *testing.T) { testResolve(t, tinyMemory(t, 300)) }

func testResolve(t *testing.T, m *offheap.Memory) {
	for seed := range uint64(historyCount()) {
		r := rand.New(rand.NewPCG(seed, 17))
		h := newHistory(r)
		if m != nil {
			h.table.batch = 1 + r.IntN(20)
			h.resetTable(m)
		}
		for range 2 + r.IntN(5) {
			if len(h.Commits) > 1 && r.IntN(5) == 0 {
				to := 1 + r.Uint64N(uint64(len(h.Commits)))
				if r.IntN(4) == 0 {
					to = temporaltest.Nothing
				}
				h.Rollback(to)
				continue
			}
			h.Write(r, h.keys)
			h.flush(t, false)
			h.maintain(t, r)
			if r.IntN(3) == 0 { // populate the caches before the segments grow
				h.checkCommit(t, r, uint64(len(h.Commits)))
			}
		}
		for c := range len(h.Commits) + 1 {
			h.checkCommit(t, r, uint64(c))
		}
		h.checkSystem(t, r)
		h.checkShadowed(t)
		h.checkPerCommit(t)
		h.checkChanged(t, r.Uint64N(uint64(len(h.Commits)+1)), r.Uint64N(uint64(len(h.Commits)+1)))
		h.table.Release()
		if t.Failed() {
			t.Fatalf("seed %d: forward %v, %d keys, events %+v, commits %+v", seed, h.Forward, h.keys, h.Events, h.Commits)
		}
	}
}

// checkPerCommit checks that the rows of each commit have the intervals of a query as of that commit.
func (h *history) checkPerCommit(t *testing.T) {
	t.Helper()
	head := uint64(len(h.Commits))
	sys := &System{To: head + 1, Epochs: h.epochs(), PerCommit: true}
	all := h.query(t, &Query{Seen: []Rows{{0, uint64(len(h.Events))}}, System: sys, Valid: Always, Commits: h, Extra: extraColumns(h.def)}, true)
	for commit := range head + 1 {
		var got []row
		for _, r := range all {
			if r.since <= commit && (r.until == 0 || commit < r.until) {
				got = append(got, row{event: r.event, from: r.from, to: r.to})
			}
		}
		h.same(t, fmt.Sprint("per-commit rows of commit ", commit), got, h.rows(commit, Always, true))
	}
}

// maintain randomly seals, merges or restarts, none of which may change results.
func (h *history) maintain(t *testing.T, r *rand.Rand) {
	t.Helper()
	if r.IntN(2) == 0 {
		h.seal(t, r)
	}
	if h.sorted && r.IntN(4) == 0 {
		h.def.Config.Temporal.PartitionBy = layouts[r.IntN(len(layouts))]
	}
	switch r.IntN(5) {
	case 0, 1:
		h.merge(t, r)
	case 2:
		h.restart(t)
	}
}

func (h *history) checkCommit(t *testing.T, r *rand.Rand, commit uint64) {
	t.Helper()
	spans := []Span{
		Always, At(r.Int64N(temporaltest.Days + 2)), At(r.Int64N(temporaltest.Days + 2)),
		{r.Int64N(temporaltest.Days), temporaltest.Days}, {-5, r.Int64N(temporaltest.Days)},
	}
	for _, span := range spans {
		if span.From >= span.To {
			continue
		}
		for _, clip := range []bool{false, true} {
			q := &Query{Seen: h.seen(commit), Valid: span, Clip: clip}
			want := h.rows(commit, span, clip)
			if h.Forward && clip {
				for i := range want { // FORWARD tables store only the start time
					want[i].to = -1
				}
			}
			h.same(t, fmt.Sprintf("commit %d, valid %v, clip %v", commit, span, clip), h.query(t, q, false), want)
		}
		q := &Query{Seen: h.seen(commit), Valid: span, Clip: true, Commits: h, Extra: extraColumns(h.def)}
		want := h.rows(commit, span, true)
		for i := range want {
			want[i].since = h.Events[want[i].event].Commit
		}
		h.same(t, fmt.Sprintf("commit %d, valid %v with all columns", commit, span), h.query(t, q, true), want)
		h.checkKey(t, r, commit, span)
	}
	h.checkLookUp(t, r, commit)
}

// checkChanged checks that Changed returns every key that differs between two commits.
func (h *history) checkChanged(t *testing.T, a, b uint64) {
	t.Helper()
	keys, parts, err := h.table.Changed(h.segs, &Query{}, h.seen(a), h.seen(b))
	if err != nil {
		t.Fatal(err)
	}
	for i, commit := range []uint64{a, b} {
		all := h.query(t, &Query{Seen: h.seen(commit), Valid: Always}, false)
		some := h.query(t, &Query{Seen: h.seen(commit), Valid: Always, Keys: keys}, false)
		for k := range h.keys {
			if slices.Equal(h.of(k, all), h.of(k, some)) {
				continue
			}
			for day := range int64(temporaltest.Days + 1) {
				if x, y := h.At(a, k, day), h.At(b, k, day); x != y {
					t.Errorf("commits %d and %d: day %d of key %d is event %d, and then %d, but %v are the keys that changed", a, b, day, k, x, y, keys)
				}
			}
		}
		h.checkExcept(t, commit, []uint64{b, a}[i], keys, parts)
	}
	h.checkChanges(t, min(a, b), max(a, b))
}

// checkChanges queries the changes between commits a and b. They must match the model, and must be
// the same whether or not the query is restricted to the valid-time spans that Table.Changed
// returns.
func (h *history) checkChanges(t *testing.T, a, b uint64) {
	t.Helper()
	keys, parts, err := h.table.Changed(h.segs, &Query{}, h.seen(a), h.seen(b))
	if err != nil {
		t.Fatal(err)
	}
	ask := func(parts [][]Span) []row {
		sys := &System{From: a, To: b + 1, Epochs: h.epochs(), Changes: true}
		sys.Epochs = slices.DeleteFunc(sys.Epochs, func(e Epoch) bool { return e.Commit > b })
		return h.query(t, &Query{
			Seen:    []Rows{{0, uint64(h.EndAt(b))}},
			System:  sys,
			Valid:   Always,
			Keys:    keys,
			Parts:   parts,
			Commits: h,
			Extra:   extraColumns(h.def),
		}, true)
	}
	changes := ask(parts)
	h.same(t, fmt.Sprintf("changes from %d to %d in %v", a, b, parts), changes, ask(nil))
	for key := range h.keys {
		for day := range int64(temporaltest.Days + 1) {
			was, is := -1, -1
			for _, r := range h.of(key, changes) {
				if in := r.from <= day && day < r.to; in && r.since == 0 {
					was = r.event
				} else if in && r.until == 0 {
					is = r.event
				}
			}
			if x, y := h.At(a, key, day), h.At(b, key, day); x != y && (was != x || is != y) || x == y && was != is {
				t.Errorf("changes from %d to %d: day %d of key %d was event %d and is %d, want %d and %d", a, b, day, key, was, is, x, y)
			}
		}
	}
}

// checkExcept checks that Query.Except omits the rows that are identical at both commits.
func (h *history) checkExcept(t *testing.T, commit, other uint64, keys []uint32, parts [][]Span) {
	t.Helper()
	ask := func(commit uint64, unlike []Rows) []row {
		q := &Query{Seen: h.seen(commit), Except: unlike, Valid: Always, Clip: true, Keys: keys, Commits: h, Extra: extraColumns(h.def)}
		if unlike != nil {
			q.Parts = parts
		}
		return h.query(t, q, true)
	}
	var want []row
	also := ask(other, nil)
	for _, r := range ask(commit, nil) {
		if !slices.Contains(also, r) {
			want = append(want, r)
		}
	}
	h.same(t, fmt.Sprintf("commit %d unlike %d", commit, other), ask(commit, append([]Rows{}, h.seen(other)...)), want)
}

// of returns the rows of a key.
func (h *history) of(key int, rows []row) []row {
	return slices.DeleteFunc(slices.Clone(rows), func(r row) bool { return h.Events[r.event].Key != key })
}

func extraColumns(def *schema.Table) []Extra {
	date := def.Schema.Fields[2].Type
	return []Extra{
		{ValidFrom, date}, {ValidTo, date}, {SystemFrom, schema.Int64}, {SystemTo, schema.Int64},
		{AssertedAt, schema.Type{ID: schema.TypeTimestampTZ}},
	}
}

// checkKey checks a single-key query.
func (h *history) checkKey(t *testing.T, r *rand.Rand, commit uint64, span Span) {
	t.Helper()
	if err := h.table.Index(h.segs, &Query{}); err != nil {
		t.Fatal(err)
	}
	key := r.IntN(h.keys)
	sets := [][]uint32{nil}
	first, text := int64(key), ""
	if h.pair {
		first, text = int64(key/2), []string{"bid", "ask"}[key%2]
		sets = append(sets, nil)
		code, ok := h.table.Keys().Code(1, column.TextValue(text))
		sets[1] = one(code, ok)
	}
	code, ok := h.table.Keys().Code(0, column.IntValue(schema.Int32, first))
	sets[0] = one(code, ok)
	keys := h.table.Keys().Select(sets, h.keys)
	if len(keys) > 1 {
		t.Errorf("key %d is %v", key, keys)
	}
	q := &Query{Seen: h.seen(commit), Valid: span, Clip: true, Keys: keys}
	want := slices.DeleteFunc(h.rows(commit, span, true), func(r row) bool { return h.Events[r.event].Key != key })
	if h.Forward {
		for i := range want {
			want[i].to = -1
		}
	}
	h.same(t, fmt.Sprintf("commit %d, valid %v, key %d", commit, span, key), h.query(t, q, false), want)
}

func one(code uint32, ok bool) []uint32 {
	if !ok {
		return []uint32{}
	}
	return []uint32{code}
}

func (h *history) same(t *testing.T, what string, got, want []row) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("%s:\n got %v\nwant %v", what, got, want)
	}
}

// checkSystem checks queries over a range of commits. Each result row is a rectangle in system time
// and valid time, and each (commit, day) at which the model has a value for a key must be in
// exactly one rectangle.
func (h *history) checkSystem(t *testing.T, r *rand.Rand) {
	t.Helper()
	head := uint64(len(h.Commits))
	for range 4 {
		from := r.Uint64N(head + 1)
		sys := &System{From: from, To: from + 1 + r.Uint64N(head+1-from), Epochs: h.epochs()}
		last := min(sys.To-1, head)
		q := &Query{Seen: []Rows{{0, uint64(h.EndAt(last))}}, System: sys, Valid: Always, Commits: h, Extra: extraColumns(h.def)}
		got := h.query(t, q, true)
		for _, x := range got {
			if x.from >= x.to || x.until != 0 && x.since >= x.until || x.until != 0 && x.until <= from || x.since > last {
				t.Errorf("commits %d to %d show %v", from, last, x)
			}
		}
		for c := from; c <= last; c++ {
			for k := range h.keys {
				for day := range int64(temporaltest.Days + 1) {
					h.checkPoint(t, got, c, k, day)
				}
			}
		}
	}
}

// checkShadowed checks that events superseded within their commit appear with an empty system-time
// interval.
func (h *history) checkShadowed(t *testing.T) {
	t.Helper()
	sys := &System{To: uint64(len(h.Commits)) + 1, Epochs: h.epochs(), Shadowed: true}
	got := h.query(t, &Query{Seen: []Rows{{0, uint64(len(h.Events))}}, System: sys, Valid: Always, Commits: h, Extra: extraColumns(h.def)}, true)
	for i, e := range h.Events {
		if h.Forward {
			// In a FORWARD table, an event is superseded only by one with the same start time, so
			// check only its first day.
			e.To = e.From + 1
		}
		for day := e.From; day < min(e.To, temporaltest.Days+1) && e.Op == temporaltest.Put; day++ {
			gone := slices.ContainsFunc(h.Events[i+1:], func(f temporaltest.Event) bool {
				return f.Key == e.Key && f.Commit == e.Commit && (f.From == day || !h.Forward && f.From < day && day < f.To)
			})
			shown := slices.ContainsFunc(got, func(r row) bool {
				return r.event == i && r.from <= day && day < r.to && r.since == e.Commit && r.until == e.Commit
			})
			if gone != shown {
				t.Errorf("day %d of event %d: superseded within its commit: %v, reported as such: %v in %v", day, i, gone, shown, got)
			}
		}
	}
}

func (h *history) checkPoint(t *testing.T, got []row, commit uint64, key int, day int64) {
	t.Helper()
	var here []int
	for _, x := range got {
		if h.Events[x.event].Key == key && x.from <= day && day < x.to && x.since <= commit && (x.until == 0 || commit < x.until) {
			here = append(here, x.event)
		}
	}
	want := []int(nil)
	if e := h.At(commit, key, day); e >= 0 {
		want = []int{e}
	}
	if !slices.Equal(here, want) {
		t.Errorf("commit %d, key %d, day %d: events %v, want %v of %v", commit, key, day, here, want, got)
	}
}

// Masked rows must not supersede other rows.
func TestMaskedRowsDoNotCount(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	h := newHistory(r)
	for h.Forward || h.pair {
		h = newHistory(r)
	}
	h.Events = []temporaltest.Event{{From: 1, To: 9, Commit: 1}, {From: 2, To: 4, Commit: 1}}
	h.Commits = []temporaltest.Commit{{End: 2}}
	h.flush(t, true)
	dead := roaring.BitmapOf(1)
	h.segs[0] = segment.MaskDeleted(h.segs[0], dead, new(segment.Identity))
	want := []row{{event: 0, from: 1, to: 9}}
	for _, span := range []Span{Always, At(3)} {
		h.same(t, fmt.Sprint(span), h.query(t, &Query{Seen: []Rows{{0, 2}}, Valid: span, Clip: true}, false), want)
	}
}

// Memory for fragments must be reserved, including during incremental updates.
func TestFragmentsReserveMemory(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	h := newHistory(r)
	for h.Forward || h.pair || h.sorted {
		h = newHistory(r)
	}
	const parts = 500
	h.Events = []temporaltest.Event{{From: 0, To: 2 * parts, Commit: 1}}
	for i := range parts - 1 {
		h.Events = append(h.Events, temporaltest.Event{From: int64(2*i + 1), To: int64(2*i + 2), Commit: 1})
	}
	h.flush(t, true)
	for n := range uint64(2) {
		taken := int64(0)
		q := &Query{Seen: []Rows{{0, parts - n}}, Valid: Always, Reserve: func(n int64) error { taken += n; return nil }}
		if _, err := h.table.Resolve(h.segs, q); err != nil {
			t.Fatal(err)
		}
		if least := int64(parts-1) * (fragmentBytes + viewBytes); taken < least {
			t.Errorf("%d parts take %d bytes, want at least %d", parts, taken, least)
		}
	}
}

// Repeatedly rewriting the same intervals must not take quadratic time.
func TestRewritingIntervalsIsNotQuadratic(t *testing.T) {
	if testutil.RaceEnabled {
		t.Skip("the race detector checks every byte of a copy onto itself, which makes the test quadratic")
	}
	const readings, rounds = 1 << 20, 3 // large enough that a linear search times out
	f := fold{events: make([]event, readings)}
	ended := 0
	f.ended = func(cell, uint64) { ended++ }
	for round := range rounds {
		for i := range f.events {
			f.events[i] = event{from: int64(i), to: int64(i + 1), commit: uint64(round + 1)}
			f.apply(i)
		}
	}
	if len(f.cells) != readings || ended != readings*(rounds-1) {
		t.Errorf("%d intervals are true and %d ended, want %d and %d", len(f.cells), ended, readings, readings*(rounds-1))
	}
}

// A block can take long if the query's state has spilled, so every scan must check for cancellation in each block.
func TestCancelInScansOfBlocks(t *testing.T) {
	cols, segs, seen := manyKeys(t, 100, 2, schema.Int32)
	table := NewTable(nil, "", cols)
	// Build the index and cache a result, because those steps check for cancellation too.
	if _, err := table.Resolve(segs, &Query{Seen: seen, Valid: Always}); err != nil {
		t.Fatal(err)
	}
	q := &Query{Seen: seen, Canceled: func() error { return io.EOF }}
	for _, q.Valid = range []Span{At(0), {0, 2}} {
		if _, err := table.Resolve(segs, q); !errors.Is(err, io.EOF) {
			t.Errorf("valid time %v: got %v", q.Valid, err)
		}
	}
	probes := &Probes{N: 1, Key: []*column.Vector{column.New(schema.Int32, 1)}, At: column.New(cols.Time, 1)}
	probes.Key[0].Append(column.IntValue(schema.Int32, 7))
	probes.At.Append(column.IntValue(cols.Time, 0))
	if _, _, err := table.LookUp(segs, q, probes); !errors.Is(err, io.EOF) {
		t.Errorf("ASOF JOIN: got %v", err)
	}
}

// One key can have any number of events, so a query must check for cancellation within a key.
func TestCancelWithinOneKey(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	h := newHistory(r)
	for h.Forward || h.pair || h.sorted {
		h = newHistory(r)
	}
	const events = 500
	for i := range int64(events) {
		h.Events = append(h.Events, temporaltest.Event{From: 2 * i, To: 2*i + 1, Commit: 1})
	}
	h.flush(t, true)
	// Indexing checks for cancellation too, so a first query builds the index.
	if _, err := h.table.Resolve(h.segs, &Query{Seen: []Rows{{0, events}}, Valid: Always, Keys: []uint32{0}}); err != nil {
		t.Fatal(err)
	}
	for _, keys := range [][]uint32{nil, {0}} { // a scan and a replay
		q := &Query{Seen: []Rows{{0, events}}, Valid: Always, Keys: keys, Canceled: func() error { return io.EOF }}
		if _, err := h.table.Resolve(h.segs, q); !errors.Is(err, io.EOF) {
			t.Errorf("keys %v: got %v", keys, err)
		}
	}
	// Each of these epochs passes over all events, and applies none.
	sys := &System{To: 1000}
	for commit := range sys.To - 1 {
		sys.Epochs = append(sys.Epochs, Epoch{Commit: commit + 1, Next: events})
	}
	q := &Query{Seen: []Rows{{0, events}}, System: sys, Valid: Always, Commits: h, Canceled: func() error { return io.EOF }}
	if _, err := h.table.Resolve(h.segs, q); !errors.Is(err, io.EOF) {
		t.Errorf("many epochs: got %v", err)
	}
}
