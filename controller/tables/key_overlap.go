package tables

import (
	"context"
	"errors"
	"fmt"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// PauseIfKeysOverlap pauses each upsert or dedup table for which servers report the same primary key
// in two stream partitions. PauseIfRepartitioned cannot prevent that if producers do not partition by
// the key, or if they have a custom partitioner and the topic grew before the table was created.
//
// The check compares stored keys, so it assumes nothing about the producers' partitioner. It sees
// only samples, so it can take many calls to find a rare key; see upsert.Index.SampleKeys.
func (om *OffsetMover) PauseIfKeysOverlap(ctx context.Context) (err error) {
	samples := map[uint32][]*pb.KeySample{} // by table ID
	for _, o := range om.Liveness.Observe(ctx) {
		if o.Alive {
			for _, s := range o.Heartbeat.GetKeySamples() {
				samples[s.TableId] = append(samples[s.TableId], s)
			}
		}
	}
	st := om.Cluster.State()
	for id, list := range samples {
		tab := st.Table(id)
		if tab == nil || tab.Pause != nil || tab.DuplicateKeysAccepted {
			continue
		}
		a, b, found := findKeyOverlap(list)
		if !found {
			continue
		}
		reason := fmt.Sprintf("partitions %s and %s have records with the same primary key, so queries can return duplicate or deleted rows; "+
			"recreate the table on records that are partitioned by the key or, for an upsert table, with stream.writable = true and a comparison column, "+
			"or call resumeConsumption?force=true to accept such rows", st.Partition(id, a).GetName(), st.Partition(id, b).GetName())
		om.Log.Error("pausing table", "table", tab.Name, "reason", reason)
		pause := &pb.PauseTable{TableId: id, Paused: true, Code: clusterstate.TableDuplicateKeys, Reason: reason}
		_, failure := om.Cluster.Propose(ctx, &pb.Command{Body: &pb.Command_PauseTable{PauseTable: pause}})
		err = errors.Join(err, failure)
	}
	return err
}

// findKeyOverlap returns two partitions, a < b, whose samples share a key. Each replica of a partition
// contributes its own sample.
func findKeyOverlap(samples []*pb.KeySample) (a, b uint32, found bool) {
	partitionOf := map[uint64]uint32{}
	for _, s := range samples {
		for _, h := range s.Hashes {
			if other, seen := partitionOf[h]; seen && other != s.Partition {
				return min(other, s.Partition), max(other, s.Partition), true
			}
			partitionOf[h] = s.Partition
		}
	}
	return 0, 0, false
}
