package scatter

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/leaf"
)

// Every result reports a stopped partition until consumption resumes.
func TestStoppedPartitionIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, "a")
		g.place("s1", "a")
		f := func(stop *pb.PartitionStop, want string) {
			t.Helper()
			g.feed.events <- &pb.WatchEvent{Index: g.index.Add(1), Changes: []*pb.Change{{
				Entity: &pb.Change_Partition{Partition: &pb.Partition{TableId: 1, Id: 3, Name: "3", Stop: stop}}}}}
			synctest.Wait()
			_, st, err := g.run(t.Context(), leaf.Options{})
			if err != nil || strings.Join(st.Stopped, " ") != want {
				t.Errorf("stopped %q, %v", st.Stopped, err)
			}
		}
		f(nil, "")
		f(&pb.PartitionStop{Reason: "a gap"}, `table "t" is missing recent rows: partition 3 is stopped: a gap`)
		f(nil, "")
	})
}
