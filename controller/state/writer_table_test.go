package state

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
)

func TestDeduplicateOutOfOrder(t *testing.T) {
	var ws writerTable
	for i, c := range []struct {
		number, settled uint64
		duplicate       bool
	}{{3, 0, false}, {2, 0, false}, {3, 0, true}, {4, 3, false}, {1, 0, true}} {
		commit := &pb.CommitWrites{Writer: "w", Number: c.number, Acknowledged: c.settled}
		if got := ws.Deduplicate(logEntry{Command: &pb.Command{}}, commit); got != c.duplicate {
			t.Errorf("step %d: duplicate = %v", i, got)
		}
	}
}
