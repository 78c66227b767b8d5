package state

import (
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

// Two servers both take their listing for the table's first, and the stream is resharded between the listings.
// The second server's children would start at its "latest" and skip their first records.
func TestOutdatedProposalAddsNoPartitions(t *testing.T) {
	m := newMachine(t)
	tab := m.table() // has partition 0
	late := func(id uint32, parents ...uint32) *pb.Partition {
		return &pb.Partition{Id: id, Parents: parents, StartOffset: []byte("now")}
	}
	m.rejected(api.ErrConflict, "concurrently", propose(tab, late(0), late(1, 0), late(2, 0)))
	m.must(propose(tab, late(0))) // losing the race for the same partitions is no error
	m.must(propose(tab, partition(1, 0), partition(2, 0)))
	if got := string(m.st.Partition(tab, 1).GetStartOffset()); got != "000" {
		t.Errorf("the child starts at %q", got)
	}
}
