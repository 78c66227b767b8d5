package objstore

import (
	"context"
	"fmt"
	"slices"
	"testing"
)

// listingStore has a sorted list of keys, and counts how many of them it has listed.
type listingStore struct {
	Store
	keys   []string
	listed int
}

func (s *listingStore) ListAfter(_ context.Context, _, after string, f func(Info) error) error {
	for _, key := range s.keys {
		if key <= after {
			continue
		}
		s.listed++
		if err := f(Info{Key: key}); err != nil {
			return err
		}
	}
	return nil
}

func TestScanSkipsDirectory(t *testing.T) {
	store := &listingStore{}
	for i := range 10 * pageKeys {
		store.keys = append(store.keys, fmt.Sprintf("a/%05d", i))
	}
	store.keys = append(store.keys, "b/1", "b/2", "c/1")
	var got []string
	err := Scan(t.Context(), store, "", "", func(info Info) string {
		got = append(got, info.Key)
		return EndOf(info.Key[:2])
	})
	if err != nil || !slices.Equal(got, []string{"a/00000", "b/1", "c/1"}) || store.listed > 2*pageKeys {
		t.Errorf("visited %v after listing %d keys: %v", got, store.listed, err)
	}
}
