package filemem

import (
	"errors"
	"testing"

	"github.com/alluviumdb/alluvium/ingest/file/fileerr"
)

func TestBudgetLimitsPagesButNotChunks(t *testing.T) {
	r := NewReservation(t.Context(), nil)
	defer r.Release()
	b := r.NewBudget(100)
	if err := errors.Join(b.ReserveChunk(1000), b.Reserve(60)); err != nil {
		t.Fatal(err)
	}
	if err := b.Reserve(41); !errors.Is(err, fileerr.ErrTooLarge) {
		t.Errorf("above the limit: %v", err)
	}
	b.Release(60)
	if err := b.Reserve(41); err != nil || r.peaks != [numUses]int{Input: 1000, Page: 60} {
		t.Errorf("after Release: peaks %v, error %v", r.peaks, err)
	}
}
