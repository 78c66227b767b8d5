package segment

import "testing"

func TestMemo(t *testing.T) {
	var s Memo
	keys := make([]int, 3*memoSlots)
	for i := range keys {
		if s.Put(&keys[i], i); s.Get(&keys[i]) != i {
			t.Fatalf("entry %d is missing", i)
		}
		s.Put(&keys[i], -i)
	}
	for i := range keys {
		want := any(-i)
		if i < len(keys)-memoSlots {
			want = nil
		}
		if got := s.Get(&keys[i]); got != want {
			t.Errorf("%d: %v, want %v", i, got, want)
		}
	}
}
