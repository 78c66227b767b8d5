package upsert

import (
	"errors"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
	"github.com/alluviumdb/alluvium/segment/mutable"
)

var (
	runs = flag.Int("runs", 20, "random partitions")
	seed = flag.Uint64("seed", 0, "run this one alone")
)

// event is a row of the model.
type event struct {
	key     string
	value   int64 // comparison value; nullValue for NULL
	deleted bool
	// cause is the row that superseded this row. It is the row's own number if the row was never
	// visible, and the constant never if the row is still visible.
	cause uint64
}

const never = math.MaxUint64

// model is a naive reference implementation of Index.
type model struct {
	cfg    *schema.TableConfig
	rows   []event
	latest map[string]int
	high   int64 // TTL watermark, from which key expiry is measured
	begin  int   // first remaining row; earlier segments were deleted
}

func (m *model) add(e event) {
	at := len(m.rows)
	e.cause = never
	ttl, gone, first := 0.0, 0.0, m.cfg.Dedup != nil
	compared := !first || m.cfg.Dedup.TTL > 0
	if first {
		ttl = m.cfg.Dedup.TTL
	} else {
		ttl, gone, compared = m.cfg.Upsert.TTL, m.cfg.Upsert.DeletedTTL, m.cfg.Upsert.Compare != ""
	}
	old, had := m.latest[e.key]
	had = had && old >= m.begin
	if at == 0 {
		m.high = nullValue
	} else if at%watermarkRows == 0 {
		var window []int64
		for _, r := range m.rows[at-watermarkRows:] {
			window = append(window, r.value)
		}
		slices.Sort(window)
		m.high = max(m.high, window[watermarkRows/2-1])
	}
	if compared && m.high != nullValue {
		had = had && !(ttl > 0 && m.rows[old].value < m.high-int64(ttl))
		had = had && !(gone > 0 && m.rows[old].deleted && m.rows[old].value < m.high-int64(gone))
	}
	switch {
	case had && (first || compared && e.value < m.rows[old].value && !(e.deleted && e.value == nullValue)):
		e.cause = uint64(at)
	default:
		if had && m.rows[old].cause == never {
			m.rows[old].cause = uint64(at)
		}
		if e.deleted {
			e.cause = uint64(at)
		}
		m.latest[e.key] = at
	}
	m.rows = append(m.rows, e)
}

// visible reports whether a reader of the rows before end sees row.
func (m *model) visible(row, end uint64) bool {
	return row >= uint64(m.begin) && row < end && m.rows[row].cause >= end
}

// partition is a test partition whose segments are sealed and merged as rows arrive.
type partition struct {
	t     *testing.T
	rng   *rand.Rand
	def   *schema.Table
	fs    *vfs.MemFS
	model *model
	files []*immutable.Segment
	live  *mutable.Segment
	names int
	late  roaring.Bitmap // rows recorded as having lost to a row of a deleted segment
	// lost is the oldest sequence number at which the partition can still be read. Compaction has
	// removed rows that an earlier reader would see.
	lost uint64
}

func tableOf(rng *rand.Rand) *schema.Table {
	key := []schema.Type{schema.Int64, schema.Text, schema.Float64}[rng.IntN(3)]
	cfg := &schema.TableConfig{Upsert: &schema.UpsertConfig{}}
	switch rng.IntN(6) {
	case 0:
	case 1:
		cfg.Upsert, cfg.Dedup = nil, &schema.DedupConfig{}
	case 2:
		cfg.Upsert, cfg.Dedup = nil, &schema.DedupConfig{Time: "v", TTL: 300}
	case 3:
		cfg.Upsert.Compare, cfg.Upsert.TTL, cfg.Upsert.DeletedTTL, cfg.Upsert.Deleted = "v", 400, 100, "gone"
	case 4:
		cfg.Upsert.Compare, cfg.Upsert.Deleted = "v", "gone"
	default:
		cfg.Upsert.Compare = "v"
	}
	return &schema.Table{Name: "t", ID: 1, Config: cfg, Schema: &schema.Schema{PrimaryKey: []string{"k", "part"}, Fields: []schema.Field{
		{ID: 1, Name: "k", Type: key},
		{ID: 2, Name: "part", Type: schema.Int32},
		{ID: 3, Name: "v", Type: schema.Int64},
		{ID: 4, Name: "gone", Type: schema.Bool},
	}}}
}

func newPartition(t *testing.T, rng *rand.Rand) *partition {
	p := &partition{t: t, rng: rng, def: tableOf(rng), fs: vfs.NewMem()}
	p.model = &model{cfg: p.def.Config, latest: map[string]int{}}
	p.open()
	return p
}

func (p *partition) name() string {
	p.names++
	return fmt.Sprint("s", p.names)
}

func (p *partition) open() {
	var err error
	if p.live, err = mutable.New(mutable.Config{Name: p.name(), Table: p.def, FirstSeq: uint64(len(p.model.rows))}); err != nil {
		p.t.Fatal(err)
	}
}

// grow appends n rows with mostly increasing comparison values, some of them out of order.
func (p *partition) grow(n, keys int) {
	b := &column.Batch{N: n}
	for i := range p.def.Schema.Fields {
		b.Cols = append(b.Cols, column.New(p.def.Schema.Fields[i].Type, n))
	}
	for range n {
		k, part := int64(p.rng.IntN(keys)), int64(p.rng.IntN(2))
		e := event{key: fmt.Sprint(k, "/", part), value: int64(len(p.model.rows) - p.rng.IntN(1+p.rng.IntN(500))), deleted: p.rng.IntN(8) == 0}
		if p.rng.IntN(200) == 0 { // from a producer with a wrong clock
			e.value += 1 << 40
		}
		cell := column.IntValue(p.def.Schema.Fields[0].Type, k)
		switch cell.Type.Kind() {
		case schema.KindBytes:
			cell = column.BytesValue(cell.Type, fmt.Append(nil, "key ", k))
		case schema.KindFloat64:
			cell = column.FloatValue(cell.Type, float64(k)/3)
		}
		if k == 0 {
			cell = column.NullValue(cell.Type)
		}
		b.Cols[0].Append(cell)
		b.Cols[1].Append(column.IntValue(schema.Int32, part))
		if p.rng.IntN(50) == 0 {
			e.value = nullValue
			b.Cols[2].AppendNull()
		} else {
			b.Cols[2].Append(column.IntValue(schema.Int64, e.value))
		}
		b.Cols[3].Append(column.BoolValue(e.deleted))
		if u := p.def.Config.Upsert; u == nil || u.Deleted == "" {
			e.deleted = false
		}
		p.model.add(e)
	}
	if err := errors.Join(p.live.Append(b), p.live.Commit(mutable.Commit{})); err != nil {
		p.t.Fatal(err)
	}
}

func (p *partition) config(name string, first uint64) build.Config {
	return build.Config{Table: p.def, Meta: &segment.Metadata{Name: name, Streamed: true, FirstSeq: first}}
}

func (p *partition) opened(name string) *immutable.Segment {
	s, err := immutable.Open(p.fs, "/"+name, immutable.Options{})
	if err != nil {
		p.t.Fatal(err)
	}
	return s
}

func (p *partition) seal() {
	if p.live.Rows() == 0 {
		return
	}
	name := p.live.Metadata().Name
	if _, err := build.Segment(p.t.Context(), p.fs, "/"+name, p.live.Snapshot(), p.config(name, p.live.Metadata().FirstSeq)); err != nil {
		p.t.Fatal(err)
	}
	p.files = append(p.files, p.opened(name))
	p.open()
}

func (p *partition) merge() {
	if len(p.files) < 2 {
		return
	}
	p.join(p.rng.IntN(len(p.files)-1), p.rng.IntN(3) == 0)
}

// join merges two adjacent segments, dropping superseded rows if leave is true.
func (p *partition) join(at int, leave bool) {
	name := p.name()
	pieces := []build.MergeInput{{Segment: p.files[at]}, {Segment: p.files[at+1]}}
	if leave {
		a, b := p.files[at], p.files[at+1]
		gone, err := Replaced(*RuleOf(p.def), []segment.Segment{a, b}, []*roaring.Bitmap{p.lateIn(a), p.lateIn(b)})
		if err != nil {
			p.t.Fatal(err)
		}
		pieces[0].Drop, pieces[1].Drop = gone[0], gone[1]
		end, err := End(p.files[at+1])
		if p.lost = max(p.lost, end); err != nil {
			p.t.Fatal(err)
		}
	}
	if _, err := build.Merge(p.t.Context(), p.fs, "/"+name, pieces, p.config(name, p.files[at].Metadata().FirstSeq)); err != nil {
		p.t.Fatal(err)
	}
	p.files[at] = p.opened(name)
	p.files = append(p.files[:at+1], p.files[at+2:]...)
}

func (p *partition) segments() (out []segment.Segment) {
	for _, f := range p.files {
		out = append(out, f)
	}
	return append(out, p.live.Snapshot())
}

func (p *partition) index() *Index {
	x := p.newIndex()
	x.keys.splitSlots = 1 << 7 // many small shards
	return x
}

func (p *partition) newIndex() *Index {
	return New(*RuleOf(p.def), uint64(p.model.begin), func(row uint64) segment.Segment {
		for _, s := range p.segments() {
			if end, err := End(s); err == nil && row >= s.Metadata().FirstSeq && row < end {
				s.Retain()
				return s
			}
		}
		return nil
	}, nil)
}

func (p *partition) follow(x *Index) {
	for _, s := range p.segments() {
		if err := x.IndexRowsExcept(s, time.Now(), p.lateIn(s)); err != nil {
			p.t.Fatal(err)
		}
	}
}

// lateIn returns p.late, the rows that must stay invisible because they lost to a row that has
// since been deleted, as offsets from the first row of s. IndexRowsExcept expects this form.
func (p *partition) lateIn(s segment.Segment) *roaring.Bitmap {
	return roaring.AddOffset64(&p.late, -int64(s.Metadata().FirstSeq))
}

// deleteOldest deletes the first segment, as retention does. It records in p.late the rows that are
// invisible because they lost to a row of that segment.
func (p *partition) deleteOldest(x *Index) {
	// Skip tables with a TTL, because the model's TTL watermark would still include the deleted
	// rows.
	if len(p.files) == 0 || x.rule.expires() {
		return
	}
	p.files = p.files[1:]
	first := p.segments()[0].Metadata().FirstSeq
	p.model.begin = int(first)
	x.Begin(first)
	rows := x.Late(first, math.MaxInt)
	for _, row := range rows {
		p.late.Add(uint32(row))
	}
	if x.UntrackLate(rows); len(x.Late(first, 1)) > 0 {
		p.t.Fatal("late rows are still tracked after UntrackLate")
	}
}

// check compares what a reader of the rows before end sees with the model.
func (p *partition) check(x *Index, end uint64) {
	if end < p.lost {
		return
	}
	shown := 0
	for _, s := range p.segments() {
		r, err := newReader(s, &Rule{})
		if err != nil {
			p.t.Fatal(err)
		}
		seen, err := x.Visible(s, end)
		if err != nil {
			p.t.Fatalf("segment %s before %d: %v", s.Metadata().Name, end, err)
		}
		docs := segment.VisibleDocs(seen)
		for doc := range s.NumDocs() {
			row, err := r.seq(doc)
			if err != nil {
				p.t.Fatal(err)
			}
			got, want := docs == nil || docs.Contains(doc), p.model.visible(row, end)
			if row < end && got != want {
				p.t.Fatalf("config %+v %+v: row %d %+v before %d: visible %v", p.def.Config.Upsert, p.def.Config.Dedup, row, p.model.rows[row], end, got)
			}
			if row < end && got {
				shown++
			}
		}
	}
	all := 0
	for row := range end {
		if p.model.visible(row, end) {
			all++
		}
	}
	if shown != all {
		p.t.Fatalf("config %+v %+v: %d rows before %d, want %d", p.def.Config.Upsert, p.def.Config.Dedup, shown, end, all)
	}
}

// TestPartitions checks live, rebuilt and restored indexes against the model at random read
// positions, across appends, seals and merges.
func TestPartitions(t *testing.T) {
	for s := range uint64(*runs) {
		if *seed != 0 {
			s = *seed - 1
		}
		t.Run(fmt.Sprint("seed=", s+1), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(s+1, 7))
			p := newPartition(t, rng)
			x := p.index()
			defer x.Close()
			for range 12 {
				switch rng.IntN(8) {
				case 7:
					p.seal()
					p.grow(1+rng.IntN(200), 1+rng.IntN(300))
				case 6:
					p.deleteOldest(x)
				case 5:
					x = p.restored(x)
				case 0:
					p.seal()
				case 1:
					p.merge()
				case 2:
					x.Close()
					x = p.index()
				default:
					p.grow(1+rng.IntN(400), 1+rng.IntN(300))
				}
				p.follow(x)
				p.check(x, x.Next())
				if n := x.Next(); n > 0 {
					p.check(x, uint64(rng.Int64N(int64(n)))+1)
				}
			}
		})
		if *seed != 0 {
			return
		}
	}
}

// Row B loses on arrival to row A of the same key, and retention later deletes A. B must stay
// invisible and must not win against newer rows of the key, even after the index is rebuilt or the
// segments are merged.
func TestLateRowsOutliveTheirWinner(t *testing.T) {
	for _, cfg := range []*schema.TableConfig{{Upsert: &schema.UpsertConfig{Compare: "v"}}, {Dedup: &schema.DedupConfig{}}} {
		p := newPartition(t, rand.New(rand.NewPCG(5, 5)))
		p.def.Config, p.model.cfg = cfg, cfg
		x := p.index()
		for i := range 3 {
			if i == 2 {
				p.deleteOldest(x)
			}
			p.grow(100, 30)
			p.seal()
			p.follow(x)
		}
		x.Close()
		p.join(0, true)
		x = p.index()
		p.follow(x)
		p.check(x, x.Next())
		x.Close()
	}
}

func TestFutureDatedRowExpiresNoKeys(t *testing.T) {
	w := newWatermark()
	for row := range uint64(4 * watermarkRows) {
		value := int64(row)
		if row%10 == 0 {
			value = math.MaxInt64
		}
		if w.add(row, value); w.value > int64(row) {
			t.Fatalf("the watermark is %d at row %d", w.value, row)
		}
	}
	if w.value < 2*watermarkRows {
		t.Errorf("the watermark is stuck at %d", w.value)
	}
}

func TestSnapshotTooOld(t *testing.T) {
	p := newPartition(t, rand.New(rand.NewPCG(9, 9)))
	p.def.Config = &schema.TableConfig{Upsert: &schema.UpsertConfig{}}
	p.model.cfg = p.def.Config
	x := p.index()
	defer x.Close()
	p.grow(100, 5)
	if err := x.IndexRows(p.live.Snapshot(), time.Time{}); err != nil { // the zero time keeps no undo log
		t.Fatal(err)
	}
	p.grow(100, 5)
	p.follow(x)
	p.check(x, 150)
	if _, err := x.Visible(p.live.Snapshot(), 50); !errors.Is(err, ErrSnapshotTooOld) {
		t.Errorf("read position before the undo log: %v", err)
	}
	x.TrimUndoLog(time.Now(), 0)
	if _, err := x.Visible(p.live.Snapshot(), 149); !errors.Is(err, ErrSnapshotTooOld) {
		t.Errorf("read position trimmed from the undo log: %v", err)
	}
}
