package feed

import (
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
)

func TestOnlyRecentConnectorsHaveMarks(t *testing.T) {
	s := newSequencer(&feeder{})
	s.marks = &pb.ChangeMarks{}
	send := func(source uint32, at int) {
		s.admit(&changeEvent{
			Change: ingest.Change{WAL: ingest.WALPosition{Source: source, LSN: int64(at)}}, order: eventOrder{sent: time.UnixMicro(int64(at))}, n: 1,
		})
	}
	for i := range 2 * maxSources {
		send(1, 2*i+1)
		send(uint32(i+2), 2*i+2)
	}
	if got := s.marks.Sources; len(got) != maxSources || got[0].Source != 1 {
		t.Errorf("%d connectors have marks, and the first is %d", len(got), got[0].Source)
	}
}

func TestLongKeysAreTrackedByTheirHash(t *testing.T) {
	s, long := newSequencer(&feeder{}), strings.Repeat("k", 1000)
	s.marks = &pb.ChangeMarks{}
	applies := func(key, position string) bool {
		e := &changeEvent{Change: ingest.Change{Position: position}, order: eventOrder{position: position}, key: key, n: 1}
		s.admit(e)
		return e.n > 0
	}
	if !applies(long+"a", "2") || !applies(long+"b", "1") || applies(long+"a", "1") {
		t.Error("only an event that a later one of the same key has overtaken must be dropped")
	}
	for key := range s.recent {
		if len(key) >= len(long) {
			t.Errorf("the sequencer keeps a key of %d bytes", len(key))
		}
	}
}
