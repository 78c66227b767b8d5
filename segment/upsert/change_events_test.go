package upsert

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/mutable"
)

// changeLog is a partition of a table with the columns key, comparison value, body and deleted.
type changeLog struct {
	t        *testing.T
	def      *schema.Table
	live     *mutable.Segment
	x        *Index
	rejected int
}

func newChangeLog(t *testing.T, ttl float64) *changeLog {
	l := &changeLog{t: t, def: &schema.Table{Name: "t", Schema: &schema.Schema{PrimaryKey: []string{"k"}, Fields: []schema.Field{
		{ID: 1, Name: "k", Type: schema.Int64, NotNull: true}, {ID: 2, Name: "at", Type: schema.Int64},
		{ID: 3, Name: "body", Type: schema.Text}, {ID: 4, Name: "gone", Type: schema.Bool},
	}}, Config: &schema.TableConfig{Stream: &schema.StreamConfig{Decoder: "debezium"}, Upsert: &schema.UpsertConfig{Compare: "at", Deleted: "gone", TTL: ttl}}}}
	var err error
	if l.live, err = mutable.New(mutable.Config{Name: "s", Table: l.def}); err != nil {
		t.Fatal(err)
	}
	l.x = New(*RuleOf(l.def), 0, l.find, nil)
	t.Cleanup(l.x.Close)
	return l
}

func (l *changeLog) find(uint64) segment.Segment { return l.live.Snapshot() }

// add appends events: an operation and the cells of a row, with ? for an omitted value.
func (l *changeLog) add(sole bool, events ...string) {
	l.t.Helper()
	b, changes := column.Batch{N: len(events)}, Changes{Omissions: map[int]Omission{}, SolePartition: sole}
	for col, f := range l.def.Schema.Fields {
		b.Cols = append(b.Cols, column.New(f.Type, 0))
		for row, event := range events {
			cell := strings.Fields(event)[col+1]
			if cell == "?" {
				cell, changes.Omissions[row] = "-", Omission{Columns: []int{col}, Insert: event[0] == 'c'}
			}
			b.Cols[col].Append(cellOf(l.t, f.Type, cell))
		}
	}
	b, rejected, err := NewMerger(l.def).MergeChanges(l.x, b, changes)
	if l.rejected += len(rejected); err == nil {
		err = l.live.Append(&b)
	}
	if err == nil {
		err = l.live.Commit(mutable.Commit{})
	}
	if err == nil {
		err = l.x.IndexRows(l.live.Snapshot(), time.Now())
	}
	if err != nil {
		l.t.Fatal(err)
	}
}

// visible returns key and body of the rows that a reader of the first end rows sees.
func (l *changeLog) visible(x *Index, end uint64) string {
	l.t.Helper()
	view := l.live.Snapshot()
	seen, err := x.Visible(view, end)
	if err != nil {
		l.t.Fatal(err)
	}
	var cols [2]column.Vector
	for i, id := range []uint32{1, 3} {
		c, err := view.Column(id)
		if err == nil {
			cols[i].Reset(c.Meta().Type)
			err = c.Read(0, int(end), &cols[i])
		}
		if err != nil {
			l.t.Fatal(err)
		}
	}
	var rows []string
	for doc := range int(end) {
		if docs := segment.VisibleDocs(seen); docs == nil || docs.Contains(uint32(doc)) {
			rows = append(rows, textOf(cols[0].Value(doc))+textOf(cols[1].Value(doc)))
		}
	}
	return strings.Join(rows, " ")
}

// TestMergeChanges checks that the result does not depend on how events are batched.
func TestMergeChanges(t *testing.T) {
	ttl := 0.0
	f := func(sole bool, want string, rejected int, events ...string) {
		t.Helper()
		for size := 1; size <= len(events); size++ {
			if size > 8 && size < len(events)-8 {
				continue
			}
			l := newChangeLog(t, ttl)
			for batch := range slices.Chunk(events, size) {
				l.add(sole, batch...)
			}
			if got := l.visible(l.x, l.x.Next()); got != want || l.rejected != rejected {
				t.Errorf("%q in batches of %d: %q with %d rejected, want %q with %d", events, size, got, l.rejected, want, rejected)
			}
		}
	}
	f(true, "1a 2-", 0, "c 1 1 a 0", "u 1 2 ? 0", "u 1 3 ? 0", "c 2 1 b 0", "u 2 2 - 0")
	f(true, "", 2, "u 1 1 ? 0", "u 1 2 ? 0")
	f(true, "", 1, "c 1 1 a 0", "d 1 ? - 1", "u 1 2 ? 0")
	f(true, "1b", 0, "c 1 5 a 0", "d 1 ? - 1", "c 1 4 late 0", "c 1 5 b 0", "d 7 ? - 1")
	// A primary key change arrives as a delete followed by an insert, which inherits omitted values
	// from the deleted row.
	f(true, "3a", 0, "c 1 1 a 0", "d 1 ? - 1", "c 2 1 ? 0", "d 2 ? - 1", "c 3 1 ? 0")
	f(true, "3c", 1, "c 1 1 a 0", "d 1 ? - 1", "c 3 1 c 0", "c 2 1 ? 0")
	f(false, "", 1, "c 1 1 a 0", "d 1 ? - 1", "c 2 1 ? 0")
	// A TRUNCATE event (t) deletes all earlier rows. It is rejected if the stream has several
	// partitions.
	f(true, "1c", 1, "c 1 9 a 0", "c 2 9 b 0", "t - - - 1", "c 1 1 c 0", "u 2 9 ? 0")
	f(true, "", 0, "t - - - 1", "c 1 9 a 0", "t - - - 1")
	f(false, "1a", 1, "c 1 9 a 0", "t - - - 1")
	// Only stored rows advance the TTL watermark that expires keys. Rejected events must not.
	ttl = 10
	repeat := func(n int, event string) []string { return slices.Repeat([]string{event}, n) }
	insert, rejected, update := repeat(1, "c 1 1 a 0"), repeat(3, "u 3 99 ? 0"), repeat(1, "u 1 2 ? 0")
	f(true, "2b 1a", 3, slices.Concat(insert, rejected, repeat(watermarkRows-2, "c 2 99 b 0"), update)...)
	f(true, "1a 2b", 4, slices.Concat(insert, rejected, repeat(watermarkRows-1, "c 2 99 b 0"), update)...)
	f(true, "1a", 1, slices.Concat(repeat(watermarkRows-1, "t - 99 - 1"), insert, update)...)
}

// A segment can end between the delete and the insert of a primary key change.
func TestKeyChangeAcrossSegments(t *testing.T) {
	l := newChangeLog(t, 0)
	l.add(true, "c 1 1 a 0", "u 1 2 b 0", "d 1 ? - 1")
	rule := *RuleOf(l.def)
	if dropped, err := Replaced(rule, []segment.Segment{l.live.Snapshot()}, nil); err != nil || fmt.Sprint(dropped[0]) != "{0}" {
		t.Errorf("compaction drops %v (error %v), want it to keep the deleted row", dropped, err)
	}
	var saved bytes.Buffer
	err := l.x.Save(&saved, 3)
	if err == nil {
		l.x, err = Restore(&saved, rule, l.find, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	defer l.x.Close()
	l.add(true, "c 2 2 ? 0")
	if got := l.visible(l.x, l.x.Next()); got != "2b" {
		t.Errorf("the restored index shows %q", got)
	}
}

// Checkpoints store the rule's id. The id must not change between releases, or existing checkpoints
// would be rejected.
func TestRuleIDIsStable(t *testing.T) {
	rule := Rule{Key: []uint32{1, 2}, Compare: 3, Deleted: 4, ttl: 1e9}
	const text = "{Key:[1 2] First:false Compare:3 Deleted:4 float:false ttl:1e+09 deletedTTL:0}"
	if got, want := rule.id(), uint64(crc32c.Sum([]byte(text))); got != want {
		t.Errorf("id is %x, want %x", got, want)
	}
}

func TestTruncateMarker(t *testing.T) {
	l := newChangeLog(t, 0)
	l.add(true, "c 1 9 a 0", "c 2 9 b 0", "t - - - 1", "c 1 1 c 0")
	if got := l.visible(l.x, 2); got != "1a 2b" {
		t.Errorf("a snapshot from before the TRUNCATE sees %q", got)
	}
	var saved bytes.Buffer
	if err := l.x.Save(&saved, 4); err != nil {
		t.Fatal(err)
	}
	rule := *RuleOf(l.def)
	restored, err := Restore(&saved, rule, l.find, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer restored.Close()
	if got := l.visible(restored, 4); got != "1c" {
		t.Errorf("the restored index shows %q", got)
	}
	segs := []segment.Segment{l.live.Snapshot()}
	if dropped, err := Replaced(rule, segs, nil); err != nil || fmt.Sprint(dropped[0]) != "{0,1}" {
		t.Errorf("compaction drops %v (error %v), want the rows before the marker", dropped, err)
	}
	gone := []*roaring.Bitmap{roaring.BitmapOf(2)}
	if err := Purged(rule, segs, nil, gone); err != nil || fmt.Sprint(gone[0]) != "{0,1,2}" {
		t.Errorf("a purge of the marker removes %v (error %v)", gone, err)
	}
}
