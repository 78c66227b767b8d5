package file

import (
	"errors"
	"testing"
)

func TestBudgetLimitsPagesButNotChunks(t *testing.T) {
	r := newReservation(t.Context(), nil)
	defer r.Release()
	b := r.NewBudget(100)
	if err := errors.Join(b.ReserveChunk(1000), b.Reserve(60)); err != nil {
		t.Fatal(err)
	}
	if err := b.Reserve(41); !errors.Is(err, ErrTooLarge) {
		t.Errorf("above the limit: %v", err)
	}
	b.Release(60)
	if err := b.Reserve(41); err != nil || r.peaks != [numUses]int{useInput: 1000, usePage: 60} {
		t.Errorf("after Release: peaks %v, error %v", r.peaks, err)
	}
}
