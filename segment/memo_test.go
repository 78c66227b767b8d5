package segment

import "testing"

func TestMemo(t *testing.T) {
	var m Memo
	keys := make([]int, 3*memoSlots)
	for i := range keys {
		if m.Put(&keys[i], i); m.Get(&keys[i]) != i {
			t.Fatalf("entry %d is missing", i)
		}
		m.Put(&keys[i], -i)
	}
	for i := range keys {
		want := any(-i)
		if i < len(keys)-memoSlots {
			want = nil
		}
		if got := m.Get(&keys[i]); got != want {
			t.Errorf("%d: %v, want %v", i, got, want)
		}
	}
}
