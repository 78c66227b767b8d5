package mutable

import (
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// A segment without rows has no encoding to keep, so it follows the table config.
func TestRestoredEmptySegmentFollowsConfig(t *testing.T) {
	table := demoTable()
	table.Config.Indexing = schema.IndexingConfig{NoDictionary: []string{"word"}}
	before, err := New(Config{Table: table})
	if err != nil {
		t.Fatal(err)
	}
	s := newDemo(t)
	if err := s.Restore(nil, openRows(t, before, before.Snapshot())); err != nil {
		t.Fatal(err)
	}
	mustAppend(t, s, demoBatch(0, 100))
	mustCommit(t, s, Commit{})
	if s.Snapshot().st.column(0).Inverted() == nil {
		t.Error("the column lacks the inverted index that was added while the segment was empty")
	}
}

func TestRestoreLimitsAnAddedInvertedIndex(t *testing.T) {
	const rows = 8*segment.BlockRows + 10
	field := schema.Field{Type: schema.Int32}
	t.Cleanup(func() { SetLazyIndexLimit(0) })
	for _, distinct := range []int{32, 4096} { // posting lists and linked lists
		before := oneColumn(t, field, schema.IndexingConfig{})
		values := fill(t, before, field.Type, rows, func(i int) column.Value { return column.IntValue(field.Type, int64(i%distinct)) })
		for room, indexed := range map[int64]bool{segment.BlockRows: false, testIndexLimit: true} {
			s := oneColumn(t, field, schema.IndexingConfig{Inverted: []string{"c"}})
			blocks := images(t, s, before.Snapshot())
			SetLazyIndexLimit(room)
			if err := s.Restore(blocks, openRows(t, s, before.Snapshot())); err != nil {
				t.Fatal(err)
			}
			c, got := s.Snapshot().st.column(0), new(column.Vector)
			if (c.Inverted() != nil) != indexed {
				t.Errorf("%d values, a limit of %d bytes: the column is indexed: %t", distinct, room, !indexed)
			}
			if err := c.Read(0, rows, got); err != nil || !slices.Equal(got.Int32s[:got.N], values.Int32s) {
				t.Errorf("%d values: the rows differ; error: %v", distinct, err)
			}
		}
	}
}
