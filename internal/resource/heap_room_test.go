package resource

import (
	"runtime"
	"runtime/debug"
	"testing"
	"weak"
)

func TestLargeReservationWaitsForGarbage(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(512 << 20))
	runtime.GC()
	garbage := weak.Make(new([256 << 20]byte))
	account := NewPool(256<<20).Open(nil, 0, nil)
	defer account.Close()
	if err := account.Reserve(2 << 20); err != nil || garbage.Value() == nil {
		t.Fatalf("a reservation that fits forced a collection (error: %v)", err)
	}
	if err := account.Reserve(220 << 20); err != nil || garbage.Value() != nil {
		t.Errorf("the garbage and the reservation together exceed the limit (error: %v)", err)
	}
}
