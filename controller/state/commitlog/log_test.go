package commitlog

import (
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state/logentry"
)

func TestTimeAdvancesDespiteClock(t *testing.T) {
	l, e := &Log{}, logentry.Entry{Index: 1, Command: &pb.Command{}, Emit: func(*pb.Change) {}}
	for _, now := range []int64{100, 50, 200} {
		e.Command.TimeMicros = now
		l.Append(e, &pb.Commit{Tables: []*pb.TableCommit{{TableId: 7}}})
	}
	if l.CommitMicros(2) != 101 || l.CommitAt(199) != 2 || l.Head() != 3 || l.LastChange(7) != 3 {
		t.Errorf("commits: %v", slices.Collect(l.All()))
	}
}
