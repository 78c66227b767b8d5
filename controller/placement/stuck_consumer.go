package placement

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/assign"
)

// StateStuck is the state of a consumer that makes no progress despite available records and a
// reconnect.
const StateStuck = "STUCK"

// stuckCooldown is the minimum time between two moves of a partition whose consumer is stuck. If
// the consumer stalls again soon after a move, the server was not the cause.
const stuckCooldown = 15 * time.Minute

// stuckMoves records when each partition was last moved because its consumer was stuck.
type stuckMoves struct {
	mu sync.Mutex // guards at
	at map[[2]uint32]time.Time
}

// allow reports whether a partition may be moved now, and if so starts its cooldown.
func (m *stuckMoves) allow(table, partition uint32, now time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	key := [2]uint32{table, partition}
	if last, ok := m.at[key]; ok && now.Sub(last) < stuckCooldown {
		return false
	}
	if m.at == nil {
		m.at = map[[2]uint32]time.Time{}
	}
	m.at[key] = now
	return true
}

// MoveStuck reassigns partitions with stuck consumers to other servers.
func (mgr *Manager) MoveStuck(ctx context.Context) error {
	st := mgr.Cluster.State()
	var moves []*pb.Assignment
	for id, o := range mgr.Liveness.Observe(ctx) {
		for _, r := range o.Heartbeat.GetConsumers() {
			seg, tab := st.Segment(r.Segment), st.Table(r.TableId)
			if r.State != StateStuck || !o.Alive || tab == nil || seg.GetStatus() != pb.SegmentStatus_SEGMENT_CONSUMING || !slices.Contains(seg.Replicas, id) {
				continue
			}
			rules, err := assign.RulesOf(tab)
			if err != nil {
				continue
			}
			cluster := mgr.Survey(ctx, st)
			next := cluster.PickNewReplica(rules, seg, mgr.Now().UnixMicro())
			if next == "" || !mgr.stuck.allow(tab.Id, seg.Partition, mgr.Now()) {
				continue
			}
			replicas := slices.Clone(seg.Replicas)
			replicas[slices.Index(replicas, id)] = next
			// If the placement rules keep a partition's segments on the same servers, move them
			// all, as a rebalance would. The old server then serves them until the new server has
			// loaded them.
			if rules.Together {
				moves = append(moves, cluster.Begin(rules, &assign.Move{Segment: seg, To: replicas})...)
			} else {
				moves = append(moves, &pb.Assignment{Segment: seg.Name, Replicas: replicas, Expected: seg.Replicas})
			}
			mgr.Log.Warn("reassigning stalled partition to another server", "table", tab.Name,
				"partition", seg.Partition, "from", id, "to", next, "offset", r.OffsetText)
		}
	}
	if len(moves) == 0 {
		return nil
	}
	cmd := &pb.Command{Body: &pb.Command_AssignSegments{AssignSegments: &pb.AssignSegments{Assignments: moves, Reason: "stuck consumer"}}}
	mgr.setReadWatermarks(moves)
	_, err := mgr.Cluster.Propose(ctx, cmd)
	return err
}
