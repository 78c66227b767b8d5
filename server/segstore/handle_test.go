package segstore

import "testing"

func TestVisibleRowsAreStableBetweenCounts(t *testing.T) {
	h := &Handle{Keys: struct{ KeyIndex }{}}
	f := func(name string, stored, want uint64) {
		t.Helper()
		if got := stored - h.SupersededRows(stored); got != want {
			t.Errorf("%s: %d of %d rows are visible, want %d", name, got, stored, want)
		}
	}
	f("sealed, not counted", 500, 500)
	h.SetConsuming(nil, nil)
	f("consuming, not counted", 500, 0)
	counted := uint64(100)
	h.visibleRows.Store(&counted)
	f("counted", 500, 100)
	f("rows added since the count", 3000, 100)
	h.Keys = nil
	f("no primary key", 3000, 3000)
}
