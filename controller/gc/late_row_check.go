package gc

import (
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/state"
)

// lateRowCheck finds the deleted segments of upsert and dedup tables that must stay. A row of such a segment can be
// the only evidence that a row of a later segment arrived out of order, until a server marks that row as deleted.
// See server/pkindex.
type lateRowCheck struct {
	st           *state.State
	recorded     map[partitionID]uint64 // the highest pb.KeySample.LateRowsRecorded
	firstVisible map[partitionID]uint64 // cache of firstVisibleKeyedRow
}

type partitionID struct{ table, partition uint32 }

func newLateRowCheck(st *state.State, observed map[string]members.Observation) *lateRowCheck {
	c := &lateRowCheck{st: st, recorded: map[partitionID]uint64{}, firstVisible: map[partitionID]uint64{}}
	for _, o := range observed {
		for _, s := range o.Heartbeat.GetKeySamples() {
			id := partitionID{s.TableId, s.Partition}
			c.recorded[id] = max(c.recorded[id], s.LateRowsRecorded)
		}
	}
	return c
}

// needs reports whether the retired segment seg must stay.
func (c *lateRowCheck) needs(seg *pb.Segment) bool {
	id := partitionID{seg.TableId, seg.Partition}
	if _, known := c.firstVisible[id]; !known {
		c.firstVisible[id] = c.firstVisibleKeyedRow(id)
	}
	return c.recorded[id] <= seg.FirstSeq && seg.FirstSeq < c.firstVisible[id]
}

// firstVisibleKeyedRow returns the first sequence number of a partition's oldest visible segment, or 0 if the
// partition cannot have out-of-order rows.
func (c *lateRowCheck) firstVisibleKeyedRow(id partitionID) uint64 {
	if !c.st.HasKeyIndex(id.table) {
		return 0
	}
	for seg := range c.st.PartitionSegments(id.table, id.partition) {
		if clusterstate.Visible(seg) {
			return seg.FirstSeq
		}
	}
	return 0
}
