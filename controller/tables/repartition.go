package tables

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// PauseIfRepartitioned pauses an upsert or dedup table whose stream has gained partitions, before
// those partitions are opened. Keys are unique only within a partition, so a key that moves would be
// stored twice. The whole table is paused because keys also move between the old partitions.
func (om *OffsetMover) PauseIfRepartitioned(ctx context.Context, r *pb.ProposePartitionsRequest) error {
	tab := om.Cluster.State().Table(r.TableId)
	if tab == nil {
		return nil
	}
	def, err := clusterstate.DecodeTable(tab)
	if err != nil {
		return err
	}
	if def.Model() != schema.ModelUpsert || def.Source() != schema.SourceStream {
		return nil
	}
	// Catch up with the leader first. With stale state, this controller could overlook the table's
	// existing partitions, or pause a table that an operator has already resumed.
	if err := om.Cluster.CatchUp(ctx); err != nil {
		return err
	}
	var problem string
	st := om.Cluster.State()
	switch added := PartitionsWithKeyOverlap(st, def, r.Partitions); {
	case len(added) > 0:
		if len(added) > 5 {
			added = append(added[:5], "...")
		}
		problem = fmt.Sprintf("the stream has new partitions (%s)", strings.Join(added, ", "))
	case r.Repartitioned && len(slices.Collect(st.TablePartitions(def.ID))) == 0:
		problem = "the keys of the table's first records show that the stream has gained partitions since they were produced"
	default:
		return nil
	}
	reason := fmt.Sprintf("%s, and a key that moves to another partition would appear twice; "+
		"if no existing key has moved, call POST /tables/%s/resumeConsumption?force=true; otherwise replace the table with an upsert table "+
		"that has stream.writable = true and a comparison column (see \"Adding partitions\" in docs/ingestion/upsert-dedup-cdc.md)", problem, tab.Name)
	om.Log.Error("pausing table", "table", tab.Name, "reason", reason)
	pause := &pb.PauseTable{TableId: tab.Id, Paused: true, Code: clusterstate.TableRepartitioned, Reason: reason}
	_, err = om.Cluster.Propose(ctx, &pb.Command{Body: &pb.Command_PauseTable{PauseTable: pause}})
	return err
}

// PartitionsWithKeyOverlap returns the names of the proposed partitions that may share keys with
// another partition of the table.
func PartitionsWithKeyOverlap(st *state.State, def *schema.Table, proposed []*pb.Partition) (names []string) {
	started := len(slices.Collect(st.TablePartitions(def.ID))) > 0
	// A table that starts at the end of a resharded stream reads nothing from the parent shards.
	start := strings.ToLower(def.Config.Stream.Start)
	readsParents := start != "largest" && start != "latest"
	for _, p := range proposed {
		hasParent := slices.ContainsFunc(proposed, func(parent *pb.Partition) bool { return slices.Contains(p.Parents, parent.Id) })
		if st.Partition(def.ID, p.Id) == nil && (started || hasParent && readsParents) {
			names = append(names, p.Name)
		}
	}
	return names
}
