package feed

import (
	"math"
	"testing"

	"github.com/alluviumdb/alluvium/internal/resource"
)

func TestOnlyBusyFeedersShareTheBuffer(t *testing.T) {
	s := &session{svc: &Service{MaxBufferedBytes: math.MaxInt64}}
	busy, other := &feeder{session: s}, &feeder{session: s}
	large := resource.Process().Feeding / batchesPerFeeder / 4 * 3
	for range 300 {
		if quiet := (&feeder{session: s}); quiet.fillsBuffer(1000) {
			t.Fatal("a small batch fills the buffer")
		}
	}
	if busy.fillsBuffer(large) {
		t.Error("quiet feeders have reduced the share")
	}
	if other.fillsBuffer(minBufferedBytes); !busy.fillsBuffer(large) {
		t.Error("each of two busy feeders may use more than half")
	}
	if other.leaveBuffer(); busy.fillsBuffer(large) {
		t.Error("the share has not grown back")
	}
}

func TestWaitingPartsHoldBackOnlyTheirTable(t *testing.T) {
	s := &session{svc: &Service{}}
	slow, other := &feeder{session: s}, &feeder{session: s}
	if slow.addWaiting(1000); slow.admitBatch() != nil {
		t.Error("a small part holds back its table")
	}
	if slow.addWaiting(resource.Process().Feeding); slow.admitBatch() == nil || other.admitBatch() != nil {
		t.Errorf("got %v for the table with a large part, and %v for another", slow.admitBatch(), other.admitBatch())
	}
}
