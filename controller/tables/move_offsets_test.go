package tables

import (
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
)

// The stream retains offsets 2 to 8, and the consumer is at 5.
func TestPlanMove(t *testing.T) {
	for _, tc := range []struct {
		to                    byte
		action, transactional string
		outOfRange            bool
	}{
		{1, moveNone, moveNone, true},
		{4, moveReread, moveRecommit, false},
		{5, moveNone, moveNone, false},
		{8, moveSkip, moveSkip, false},
		{9, moveNone, moveNone, true},
	} {
		t.Run(fmt.Sprint(tc.to), func(t *testing.T) {
			o := &pb.PartitionOffsets{Earliest: []byte{2}, Position: []byte{5}, Latest: []byte{8}, At: []byte{tc.to}}
			m, _ := planMove(state.New(), &pb.Segment{Name: "open", StartOffset: []byte{3}}, o, 2)
			if got, want := m.Action, tc.action; got != want {
				t.Errorf("got %v, want %v", got, want)
			}
			if got, want := m.Problem != "", tc.outOfRange; got != want {
				t.Errorf("got %v, want %v", got, want)
			}
			m, commit := planTransactionalMove(&pb.StreamPosition{Offset: o.Position}, nil, o)
			if got, want := m.Action, tc.transactional; got != want {
				t.Errorf("got %v, want %v", got, want)
			}
			if got, want := len(commit.GetGaps()) == 1, tc.transactional == moveSkip; got != want {
				t.Errorf("got %v, want %v", got, want)
			}
		})
	}
}
