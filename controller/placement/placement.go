// Package placement supplies liveness to the pure planners in packages assign, balance and scale,
// and executes their decisions. It places new segments, repairs and rebalances replicas, and
// publishes autoscaling advice.
package placement

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/controller/balance"
	"github.com/alluviumdb/alluvium/controller/jobs"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/settings"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
)

// Manager assigns segments to servers and moves them.
// Set its exported fields before use; options are documented in controller.Config.
type Manager struct {
	Cluster  *proposer.Proposer
	Liveness *members.Tracker
	Jobs     *jobs.Runner

	Log                *slog.Logger
	Ctx                context.Context // cancelled at shutdown
	ReassignedSegments prometheus.Counter
	Lease              time.Duration
	ReassignGrace      time.Duration
	Now                func() time.Time

	balancer *balance.Balancer // needs no lock: only the leader's reconcile loop uses it
	stuck    stuckMoves
}

// Defaults of the cluster settings that placement reads.
const (
	defaultRebalanceDelay   = 30 * time.Second
	defaultRebalanceMoves   = 4
	defaultRebalanceTimeout = time.Hour
)

// rebalanceLimits returns the limits on segment moves from the cluster settings.
func rebalanceLimits(st *state.State) balance.Limits {
	number := func(name string, def int64) int64 {
		if n, err := strconv.ParseInt(st.Setting(name), 10, 64); err == nil {
			return n
		}
		return def
	}
	return balance.Limits{
		Auto:    st.Setting(settings.Rebalance) != "off",
		Delay:   settings.Duration(st, settings.RebalanceDelay, defaultRebalanceDelay),
		Moves:   int(number(settings.RebalanceMoves, defaultRebalanceMoves)),
		Bytes:   number(settings.RebalanceBytes, 0),
		Timeout: settings.Duration(st, settings.RebalanceTimeout, defaultRebalanceTimeout),
	}
}

// diskReserve sets the disk headroom: segment placement leaves 1/diskReserve of each disk free.
const diskReserve = 10

// HealthOf converts the leader's heartbeat observations to the assign.Health that placement uses.
func (mgr *Manager) HealthOf(st *state.State, observed map[string]members.Observation) assign.Health {
	lost := mgr.Lease + mgr.Grace(st)
	return assign.Health{
		Alive: func(id string) bool {
			o := observed[id]
			return o.Age <= mgr.Lease && !o.Heartbeat.GetDraining() && o.State != clusterstate.InstanceUnwritable
		},
		Gone:    func(id string) bool { return observed[id].Age > lost },
		Failing: func(id string) bool { return observed[id].UnwritableFor > lost },
		Free: func(id string) int64 {
			u := observed[id].Heartbeat.GetUsage()
			if u.GetDiskTotal() == 0 {
				return -1
			}
			return max(int64(u.DiskTotal-u.DiskTotal/diskReserve)-int64(u.DiskUsed), 0)
		},
		Reports: func(id, segment string) bool {
			reported := observed[id].Report(segment).GetState()
			return reported == "ONLINE" || reported == "CONSUMING" || reported == "BUILDING"
		},
	}
}

// Survey returns the servers with their current health and load.
func (mgr *Manager) Survey(ctx context.Context, st *state.State) *assign.Cluster {
	return assign.Survey(st, mgr.HealthOf(st, mgr.Liveness.Observe(ctx)))
}

// Reconcile runs one pass of balance.Balancer. Only the leader loop may call it.
func (mgr *Manager) Reconcile(ctx context.Context) error {
	st := mgr.Cluster.State()
	return mgr.execute(ctx, mgr.balancer.Reconcile(st, mgr.HealthOf(st, mgr.Liveness.Observe(ctx)), rebalanceLimits(st), mgr.Now()))
}

// execute proposes the balancer's commands. If it is unknown whether a command was applied, execute
// resets the balancer, whose in-memory state may no longer match the cluster.
func (mgr *Manager) execute(ctx context.Context, cmds []*pb.Command) error {
	for _, cmd := range cmds {
		moves := cmd.GetAssignSegments().GetAssignments()
		if moves != nil {
			mgr.setReadWatermarks(moves)
		}
		_, err := mgr.Cluster.Propose(ctx, cmd)
		var refused *api.Error
		switch {
		case errors.As(err, &refused) && refused.Code < http.StatusInternalServerError:
			mgr.Log.Info("discarded stale segment placement decision", "command", cmdversion.Kind(cmd), "err", err)
		case err != nil:
			mgr.balancer = balance.NewBalancer()
			return err
		case moves != nil:
			segments := countSegments(mgr.Cluster.State(), moves)
			mgr.ReassignedSegments.Add(float64(segments))
			mgr.Log.Info("reassigning segments", "reason", cmd.GetAssignSegments().Reason, "segments", segments,
				"first", moves[0].Segment, "from", moves[0].Expected, "to", moves[0].Replicas, "leaving", moves[0].Leaving)
		}
	}
	return nil
}

// countSegments returns the number of segments that moves assign.
func countSegments(st *state.State, moves []*pb.Assignment) (n int) {
	for _, a := range moves {
		seg := st.Segment(a.Segment)
		if seg == nil || !a.WholePartition {
			n++
			continue
		}
		for range st.PartitionSegments(seg.TableId, seg.Partition) {
			n++
		}
	}
	return n
}

// MoveSegments advances a rebalance or drain job. It is a jobs.StepFunc.
func (mgr *Manager) MoveSegments(ctx context.Context, st *state.State, job *pb.Job) (*pb.AdvanceJob, error) {
	cmds, next := mgr.balancer.Step(st, mgr.HealthOf(st, mgr.Liveness.Observe(ctx)), rebalanceLimits(st), mgr.Now(), job)
	return next, mgr.execute(ctx, cmds)
}

// Reset discards the balancer's in-memory state from an earlier leadership term. Only the leader
// loop may call it.
func (mgr *Manager) Reset() { mgr.balancer = balance.NewBalancer() }

// Grace returns how long a server keeps its segments after its lease expires.
func (mgr *Manager) Grace(st *state.State) time.Duration {
	return settings.Duration(st, settings.ReassignGrace, mgr.ReassignGrace)
}
