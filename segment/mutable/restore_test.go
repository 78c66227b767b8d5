package mutable

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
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
