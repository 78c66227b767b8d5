package feed

import (
	"errors"
	"testing"

	"github.com/alluviumdb/alluvium/ingest"
)

// One fetch can exceed a feeder's share of the memory. That must not end the wait for the other half of a key change.
func TestKeyChangeWaitsBeyondTheFeedersShare(t *testing.T) {
	svc := &Service{MaxBufferedBytes: maxBufferedBytes}
	svc.sharers.Store(1 << 20)
	half := changeEvent{order: eventOrder{deletes: true, changesKey: true}}
	half.Op, half.WAL.LSN = ingest.ChangeDelete, 1
	l := &lane{bytes: 2 * minBufferedBytes}
	half.lane = l
	l.queue = []changeEvent{half}
	f := &feeder{session: &session{}}
	f.svc = svc
	s := &sequencer{f: f, lanes: map[uint32]*lane{0: l}, ordered: []*lane{l}}
	if !s.isFull(l) {
		t.Error("the lane may exceed its share although nothing waits")
	}
	if !s.awaitsOtherHalf(&l.queue[0]) {
		t.Error("the delete is released alone")
	}
	if f.waits.update(waitForOtherHalf, errors.New("waiting")); s.isFull(l) {
		t.Error("the reader cannot fetch the events that would end the wait")
	}
}
