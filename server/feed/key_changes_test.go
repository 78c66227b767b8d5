package feed

import (
	"errors"
	"log/slog"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/instance"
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
	pool := resource.NewPool(3 * minBufferedBytes)
	env := &instance.Env{Config: instance.Config{Memory: pool, View: clusterview.New("server", slog.Default())}}
	f := &feeder{session: &session{svc: svc, env: env, ctx: t.Context(), cancel: func(error) {}}, table: &schema.Table{}}
	s := &sequencer{f: f, loan: loan{f: f}, lanes: map[uint32]*lane{0: l}, ordered: []*lane{l}}
	if !s.isFull(l) {
		t.Error("the lane may exceed its share although nothing waits")
	}
	if !s.awaitsOtherHalf(&l.queue[0]) {
		t.Error("the delete is released alone")
	}
	if f.waits.update(waitForOtherHalf, errors.New("waiting")); s.isFull(l) {
		t.Error("the reader cannot fetch the events that would end the wait")
	}
	if l.bytes *= 2; !s.isFull(l) || !s.awaitsOtherHalf(&l.queue[0]) {
		t.Error("without free memory, both the reader and the delete must wait")
	}
	if s.stopAwaitingHalf(); pool.Used() != 0 {
		t.Errorf("the feeder keeps %d bytes after its wait", pool.Used())
	}
}
