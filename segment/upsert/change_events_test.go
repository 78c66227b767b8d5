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

// changeLog is a partition of a partial upsert table with the columns key, comparison value, body and deleted.
type changeLog struct {
	t    *testing.T
	def  *schema.Table
	live *mutable.Segment
	x    *Index
}

func newChangeLog(t *testing.T) *changeLog {
	l := &changeLog{t: t, def: &schema.Table{Name: "t", Schema: &schema.Schema{PrimaryKey: []string{"k"}, Fields: []schema.Field{
		{ID: 1, Name: "k", Type: schema.Int64, NotNull: true}, {ID: 2, Name: "at", Type: schema.Int64},
		{ID: 3, Name: "body", Type: schema.Text}, {ID: 4, Name: "gone", Type: schema.Bool},
	}}, Config: &schema.TableConfig{Stream: &schema.StreamConfig{Decoder: "debezium"}}}}
	l.def.Config.Upsert = &schema.UpsertConfig{Compare: "at", Deleted: "gone", Partial: true, Default: schema.Overwrite}
	var err error
	if l.live, err = mutable.New(mutable.Config{Name: "s", Table: l.def}); err != nil {
		t.Fatal(err)
	}
	l.x = New(*RuleOf(l.def), 0, l.find, nil)
	t.Cleanup(l.x.Close)
	return l
}

func (l *changeLog) find(uint64) segment.Segment { return l.live.Snapshot() }

// add appends events: an operation and the cells of a row.
func (l *changeLog) add(events ...string) {
	l.t.Helper()
	b := column.Batch{N: len(events)}
	for col, f := range l.def.Schema.Fields {
		b.Cols = append(b.Cols, column.New(f.Type, 0))
		for _, event := range events {
			b.Cols[col].Append(cellOf(l.t, f.Type, strings.Fields(event)[col+1]))
		}
	}
	b, err := NewMerger(l.def).Merge(l.x, b)
	if err == nil {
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

// TestDeletesAndTruncates checks that the result does not depend on how events are batched.
func TestDeletesAndTruncates(t *testing.T) {
	f := func(want string, events ...string) {
		t.Helper()
		for size := 1; size <= len(events); size++ {
			l := newChangeLog(t)
			for batch := range slices.Chunk(events, size) {
				l.add(batch...)
			}
			if got := l.visible(l.x, l.x.Next()); got != want {
				t.Errorf("%q in batches of %d: %q, want %q", events, size, got, want)
			}
		}
	}
	f("1a", "c 1 5 a 0", "d 1 4 - 1")
	// A tombstone without a comparison value deletes any row, and gives way to any row.
	f("", "c 1 5 a 0", "d 1 - - 1", "d 7 - - 1")
	f("1b", "c 1 5 a 0", "d 1 - - 1", "c 1 4 b 0", "u 1 4 - 0")
	f("1-", "c 1 5 a 0", "d 1 - - 1", "u 1 6 - 0")
	// A TRUNCATE event (t) deletes all earlier rows.
	f("1c 2-", "c 1 9 a 0", "c 2 9 b 0", "t - - - 1", "c 1 1 c 0", "u 2 9 - 0")
	f("", "t - - - 1", "c 1 9 a 0", "t - - - 1")
}

// Without the tombstone, a newer row in an earlier segment would supersede the last row.
func TestCompactionKeepsUnconditionalTombstones(t *testing.T) {
	l := newChangeLog(t)
	l.add("c 1 7 a 0", "d 1 - - 1", "c 1 2 b 0", "d 1 3 - 1", "c 1 4 c 0")
	if dropped, err := Replaced(*RuleOf(l.def), []segment.Segment{l.live.Snapshot()}, nil); err != nil || fmt.Sprint(dropped[0]) != "{0,2,3}" {
		t.Errorf("compaction drops %v (error %v)", dropped, err)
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
	l := newChangeLog(t)
	l.add("c 1 9 a 0", "c 2 9 b 0", "t - - - 1", "c 1 1 c 0")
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
