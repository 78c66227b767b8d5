package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/controller/balance"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Cluster settings about moving segments, see balance.Limits.
const (
	settingRebalance        = "alluvium.rebalance"
	settingRebalanceDelay   = "alluvium.rebalance.delay"
	settingRebalanceMoves   = "alluvium.rebalance.moves"
	settingRebalanceBytes   = "alluvium.rebalance.bytes"
	settingRebalanceTimeout = "alluvium.rebalance.timeout"
)

// Defaults of those settings.
const (
	defaultRebalanceDelay   = 30 * time.Second
	defaultRebalanceMoves   = 4
	defaultRebalanceTimeout = time.Hour
)

func checkSwitch(v string) error {
	if v != "on" && v != "off" {
		return fmt.Errorf("must be on or off, not %q", v)
	}
	return nil
}

func checkCount(v string) error {
	if n, err := strconv.ParseInt(v, 10, 64); err != nil || n < 0 {
		return fmt.Errorf("must be an integer (0 for no limit), not %q", v)
	}
	return nil
}

// rebalanceLimits are the cluster's settings about moving segments.
func rebalanceLimits(st *state.State) balance.Limits {
	number := func(name string, def int64) int64 {
		if n, err := strconv.ParseInt(st.Setting(name), 10, 64); err == nil {
			return n
		}
		return def
	}
	return balance.Limits{
		Auto:    st.Setting(settingRebalance) != "off",
		Delay:   durationSetting(st, settingRebalanceDelay, defaultRebalanceDelay),
		Moves:   int(number(settingRebalanceMoves, defaultRebalanceMoves)),
		Bytes:   number(settingRebalanceBytes, 0),
		Timeout: durationSetting(st, settingRebalanceTimeout, defaultRebalanceTimeout),
	}
}

// diskReserve makes placement leave 1/diskReserve of each disk free.
const diskReserve = 10

// healthOf converts observations to the input of package assign.
func (mgr *placementService) healthOf(st *state.State, observed map[string]observation) assign.Health {
	lost := mgr.Lease + mgr.grace(st)
	return assign.Health{
		Alive: func(id string) bool { return observed[id].age <= mgr.Lease && !observed[id].beat.GetDraining() },
		Gone:  func(id string) bool { return observed[id].age > lost },
		Free: func(id string) int64 {
			u := observed[id].beat.GetUsage()
			if u.GetDiskTotal() == 0 {
				return -1
			}
			return max(int64(u.DiskTotal-u.DiskTotal/diskReserve)-int64(u.DiskUsed), 0)
		},
		Reports: func(id, segment string) bool {
			for _, s := range observed[id].beat.GetSegments() {
				if s.Name == segment {
					return s.State == "ONLINE" || s.State == "CONSUMING" || s.State == "BUILDING"
				}
			}
			return false
		},
	}
}

// survey returns the servers with their current health and load.
func (mgr *placementService) survey(ctx context.Context, st *state.State) *assign.Cluster {
	return assign.Survey(st, mgr.healthOf(st, mgr.Liveness.observed(ctx)))
}

// tend runs one pass of balance.Keeper. Only the leader loop may call it.
func (mgr *placementService) tend(ctx context.Context) error {
	st := mgr.Cluster.State()
	return mgr.carryOut(ctx, mgr.keeper.Look(st, mgr.healthOf(st, mgr.Liveness.observed(ctx)), rebalanceLimits(st), mgr.Now()))
}

// carryOut proposes the keeper's commands. After an error with an unknown outcome it resets the
// keeper.
func (mgr *placementService) carryOut(ctx context.Context, cmds []*pb.Command) error {
	for _, cmd := range cmds {
		moves := cmd.GetAssignSegments().GetAssignments()
		if moves != nil {
			mgr.noteShown(cmd, moves)
		}
		_, err := mgr.Cluster.propose(ctx, cmd)
		var refused *api.Error
		switch {
		case errors.As(err, &refused) && refused.Code < http.StatusInternalServerError:
			mgr.Log.Info("discarded stale segment placement decision", "command", state.Kind(cmd), "err", err)
		case err != nil:
			mgr.keeper = balance.NewKeeper()
			return err
		case moves != nil:
			mgr.ReassignedSegments.Add(float64(len(moves)))
			mgr.Log.Info("reassigning segments", "reason", cmd.GetAssignSegments().Reason, "segments", len(moves),
				"first", moves[0].Segment, "from", moves[0].Expected, "to", moves[0].Replicas, "leaving", moves[0].Leaving)
		}
	}
	return nil
}

// moveSegments is the step of jobs that move segments.
func (mgr *placementService) moveSegments(ctx context.Context, st *state.State, job *pb.Job) (*pb.AdvanceJob, error) {
	cmds, next := mgr.keeper.Step(st, mgr.healthOf(st, mgr.Liveness.observed(ctx)), rebalanceLimits(st), mgr.Now(), job)
	return next, mgr.carryOut(ctx, cmds)
}

// place chooses servers for the partitions among the given ones that have none yet.
func (mgr *placementService) place(st *state.State, tab *pb.Table, partitions []*pb.Partition) []*pb.Placement {
	var out []*pb.Placement
	var fresh []*pb.Segment
	for _, p := range partitions {
		if known := st.Partition(tab.Id, p.Id); known == nil || !known.Opened {
			out = append(out, &pb.Placement{Partition: p.Id})
			fresh = append(fresh, &pb.Segment{Partition: p.Id, Status: pb.SegmentStatus_SEGMENT_CONSUMING})
		}
	}
	for i, replicas := range mgr.serversFor(st, tab, fresh) {
		out[i].Replicas = replicas
	}
	return out
}

// serversFor chooses servers for new segments of a table.
func (mgr *placementService) serversFor(st *state.State, tab *pb.Table, segments []*pb.Segment) [][]string {
	if len(segments) == 0 {
		return nil
	}
	rules, err := assign.RulesOf(tab)
	if err != nil {
		return nil // the config is from a newer release; repair places the segments later
	}
	return mgr.survey(mgr.Ctx, st).Fresh(rules, segments, mgr.Now().UnixMicro())
}

// checkPlacement rejects a table that the available instances cannot host.
func (mgr *tablesService) checkPlacement(ctx context.Context, typ schema.TableType, cfg *schema.TableConfig) error {
	if why := assign.RulesFor(typ, cfg).Check(mgr.Placement.survey(ctx, mgr.Cluster.State())); why != "" {
		return api.Errorf(http.StatusUnprocessableEntity, "table config: %s", why)
	}
	return cmp.Or(mgr.checkTiers(cfg), mgr.checkEncryption(cfg), mgr.checkBrokers(cfg))
}

// checkAdded rejects newly configured features that an instance does not support, or that the
// caller may not use.
func (mgr *tablesService) checkAdded(ctx context.Context, was, next *schema.TableConfig) error {
	if len(next.Indexing.Vector) > len(was.Indexing.Vector) || viewQuery(was) == "" && viewQuery(next) != "" {
		if err := mgr.Cluster.allKnow("vector indexes and Pinot materialized views", knowsVectors); err != nil {
			return err
		}
	}
	return checkViewAuthor(ctx, was, next)
}

// checkTiers rejects remote tiers and storage classes until all instances support them. Tiers on
// temporal tables are rejected here and not in the parser, because earlier releases ignored them
// and those configs must stay readable.
func (mgr *tablesService) checkTiers(cfg *schema.TableConfig) error {
	if cfg.Temporal != nil && len(cfg.Placement.Tiers) > 0 {
		return api.Errorf(http.StatusUnprocessableEntity, "table config: tierConfigs: temporal tables do not support tiers")
	}
	if !slices.ContainsFunc(cfg.Placement.Tiers, func(t schema.TierConfig) bool { return t.Remote || t.StorageClass != "" }) {
		return nil
	}
	return mgr.Cluster.allKnow("tierBackend and storageClass", knowsSharedFiles)
}

// checkEncryption rejects server-side encryption until all instances support it.
func (mgr *tablesService) checkEncryption(cfg *schema.TableConfig) error {
	if cfg.Encryption.SSE == "" {
		return nil
	}
	return mgr.Cluster.allKnow("encryptionConfig", knowsSharedFiles)
}

// placedOtherwise reports whether a config change affects placement. Other changes are allowed even
// while the table lacks servers.
func placedOtherwise(a, b *schema.TableConfig) bool {
	return a.Replication != b.Replication || a.ServerTenant != b.ServerTenant || !reflect.DeepEqual(a.Placement, b.Placement)
}

// resetPlacement discards the state of the previous term. Only the leader loop may call it.
func (mgr *placementService) resetPlacement() { mgr.keeper = balance.NewKeeper() }
