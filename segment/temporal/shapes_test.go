package temporal

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

const (
	shapeDays  = 7 // days per period
	shapeFiles = 4 // number of segments, not counting those with corrections
)

// prices generates consecutive periods for all instruments, followed by 10% randomly scattered
// corrections.
type prices struct {
	keys, periods int
	// files is the number of correction segments. Zero means one.
	files int
	// end, if set, overrides the end time of row i.
	end func(i, key int, corrects bool, to int32) int32
	// byKey groups the periods by instrument.
	byKey bool
	// stale gives 1% of the instruments only their first period.
	stale bool
	// merged merges all segments into one, ordered by layout.
	merged bool
	layout []schema.PartitionTerm
}

// shapes lists the data distributions under test.
var shapes = []struct {
	name string
	with func(p *prices)
}{
	{"plain", func(*prices) {}},
	{"corrections in 200 files", func(p *prices) { p.files = 200 }},
	{"some keys without ends", func(p *prices) {
		p.end = endless(func(_, key int, corrects bool) bool { return !corrects && key%100 == 0 })
	}},
	{"some corrections without ends", func(p *prices) { p.end = endless(func(i, _ int, corrects bool) bool { return corrects && i%10 == 0 }) }},
	{"periods without ends", func(p *prices) { p.end = endless(func(_, _ int, corrects bool) bool { return !corrects }) }},
	{"stale keys among periods without ends", func(p *prices) {
		p.stale, p.end = true, endless(func(_, _ int, corrects bool) bool { return !corrects })
	}},
	{"key by key", func(p *prices) { p.byKey = true }},
	{"merged", func(p *prices) { p.merged = true }},
	{"merged by months", func(p *prices) {
		p.merged, p.layout = true, []schema.PartitionTerm{{Column: "vf", Unit: schema.GranularityMonth}}
	}},
}

// endless makes the selected events open-ended.
func endless(is func(i, key int, corrects bool) bool) func(i, key int, corrects bool, to int32) int32 {
	return func(i, key int, corrects bool, to int32) int32 {
		if is(i, key, corrects) {
			return math.MaxInt32
		}
		return to
	}
}

var priceSchema = &schema.Schema{Name: "px", Fields: []schema.Field{
	{ID: 1, Name: "instrument", Type: schema.Int32},
	{ID: 2, Name: "vf", Type: schema.Date},
	{ID: 3, Name: "vt", Type: schema.Date},
	{ID: 4, Name: "price", Type: schema.Float64},
}}

// segments builds the files, and returns them with the number of their rows and bytes.
func (p *prices) segments(tb testing.TB) (segs []segment.Segment, rows int, bytes uint64) {
	tb.Helper()
	fs, r, all := vfs.NewMem(), rand.New(rand.NewPCG(1, 1)), p.keys*p.periods
	for len(segs) < shapeFiles+max(p.files, 1) {
		n := all / shapeFiles
		if rows >= all {
			n = all / 10 / max(p.files, 1)
		}
		batch := &column.Batch{N: n}
		for _, f := range priceSchema.Fields {
			v := column.New(f.Type, n)
			v.Resize(n)
			batch.Cols = append(batch.Cols, v)
		}
		for i := range n {
			key, from, to := p.event(r, rows+i)
			batch.Cols[0].Int32s[i], batch.Cols[1].Int32s[i], batch.Cols[2].Int32s[i] = int32(key), int32(from), to
			batch.Cols[3].Float64s[i] = float64(r.IntN(10_000)) / 100
		}
		cfg := p.config(fmt.Sprint("px", len(segs)), rows)
		res, err := build.FromBatches(context.Background(), fs, cfg.Meta.Name, []*column.Batch{batch}, cfg)
		segs, rows, bytes = append(segs, openBuilt(tb, fs, res, err)), rows+n, bytes+res.Bytes
	}
	if !p.merged {
		return segs, rows, bytes
	}
	var pieces []build.MergeInput
	for _, seg := range segs {
		pieces = append(pieces, build.MergeInput{Segment: seg})
	}
	res, err := build.Merge(context.Background(), fs, "merged", pieces, p.config("merged", 0))
	return []segment.Segment{openBuilt(tb, fs, res, err)}, rows, res.Bytes
}

// config returns the build config of a segment that starts at the given row.
func (p *prices) config(name string, first int) build.Config {
	table := &schema.Table{ID: 1, Name: "px", Schema: priceSchema, Config: &schema.TableConfig{Temporal: &schema.Temporal{PartitionBy: p.layout}}}
	return build.Config{Table: table, Meta: &segment.Metadata{Name: name, FirstSeq: uint64(first), Streamed: true}}
}

// openBuilt opens the file of a build.
func openBuilt(tb testing.TB, fs vfs.FS, res build.Result, err error) segment.Segment {
	tb.Helper()
	if err != nil {
		tb.Fatal(err)
	}
	seg, err := immutable.Open(fs, res.Metadata.Name, immutable.Options{})
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(seg.Release)
	return seg
}

// event returns the event of row i.
func (p *prices) event(r *rand.Rand, i int) (key, from int, to int32) {
	corrects := i >= p.keys*p.periods
	switch {
	case corrects:
		key, from = r.IntN(p.keys), r.IntN(p.periods*shapeDays)
		to = int32(from + 1 + r.IntN(3))
	case p.byKey:
		key, from = i/p.periods, i%p.periods*shapeDays
		to = int32(from + shapeDays)
	default:
		key, from = i%p.keys, i/p.keys*shapeDays
		to = int32(from + shapeDays)
	}
	if p.stale && key%100 == 0 && from > 0 {
		key++
	}
	if p.end != nil {
		to = p.end(i, key, corrects, to)
	}
	return key, from, to
}

func newPrices() *Table {
	return NewTable(nil, "", Columns{Key: []uint32{1}, From: 2, To: 3, Time: schema.Date})
}

// counting wraps a segment and counts the values read from its valid-time columns.
type counting struct {
	segment.Segment
	values *int
}

func (cnt counting) Column(id uint32) (segment.Column, error) {
	c, err := cnt.Segment.Column(id)
	if id != 2 && id != 3 {
		return c, err
	}
	return countingColumn{c, cnt.values}, err
}

type countingColumn struct {
	segment.Column
	values *int
}

func (c countingColumn) Gather(docs []uint32, dst *column.Vector) error {
	*c.values += len(docs)
	return c.Column.Gather(docs, dst)
}

func (c countingColumn) MatchIDs(from uint32, n int, set segment.IDSet, dst column.Bitmap) {
	*c.values += n
	c.Column.MatchIDs(from, n, set, dst)
}

func (c countingColumn) MatchRange(from uint32, n int, r segment.ValueRange, dst column.Bitmap) (bool, error) {
	*c.values += n
	return c.Column.MatchRange(from, n, r, dst)
}

// Open-ended events and stale keys must not make an instant query scan the whole history.
func TestInstantQueryAvoidsFullScan(t *testing.T) {
	for _, shape := range shapes[2:testutil.Scale(3, 6)] {
		p, values, asked := &prices{keys: 5000, periods: 50}, 0, 0
		shape.with(p)
		segs, rows, _ := p.segments(t)
		for i := range segs {
			segs[i] = counting{segs[i], &values}
		}
		table := newPrices()
		if err := table.Index(segs, &Query{}); err != nil {
			t.Fatal(err)
		}
		values = 0
		for day := int64(10); day < 350; day += 30 {
			out, err := table.Resolve(segs, &Query{Seen: []Rows{{0, uint64(rows)}}, Valid: At(day), Clip: true})
			if err != nil {
				t.Fatal(err)
			}
			if n := shownRows(out); n != p.keys {
				t.Errorf("%s: on day %d %d prices are shown", shape.name, day, n)
			}
			asked++
		}
		if all := 2 * rows * asked; values > all/2 {
			t.Errorf("%s: %d of %d values of valid time are read", shape.name, values, all)
		}
	}
}

func shownRows(segs []segment.Segment) (n int) {
	for _, s := range segs {
		if docs := segment.VisibleDocs(s); docs != nil {
			n += int(docs.GetCardinality())
		} else {
			n += int(s.NumDocs())
		}
	}
	return n
}

// An instant query must not index segments whose valid time excludes the instant.
func TestInstantQueryPrunesSegments(t *testing.T) {
	p := &prices{keys: 100, periods: 40}
	segs, rows, _ := p.segments(t)
	table := newPrices()
	if _, err := table.Resolve(segs, &Query{Seen: []Rows{{0, uint64(rows)}}, Valid: At(3)}); err != nil {
		t.Fatal(err)
	}
	// Only two segments can contain day 3: the one with the earliest periods, and the one with
	// corrections scattered over all periods.
	if got := len(table.indexes); got != 2 {
		t.Errorf("%d of %d files are read", got, len(segs))
	}
}
