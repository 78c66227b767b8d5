package placementapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/controller/balance"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/plural"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// DrainPreview describes a server's segments and the effect of losing or draining the server.
type DrainPreview struct {
	Segments int    `json:"segments"`
	Bytes    uint64 `json:"bytes"` // total size of the server's sealed segments
	// SoleReplicas counts the segments without another live replica. Losing the server would make
	// queries on the tables in SoleReplicaTables fail.
	SoleReplicas      int      `json:"soleReplicas"`
	SoleReplicaTables []string `json:"soleReplicaTables"`
	// FromStream and Written count the segments that have no other live replica and are not in the
	// deep store. FromStream segments can be re-ingested as long as the stream retains their
	// records. Written segments hold SQL writes, which another server can read from their blocks.
	FromStream int `json:"fromStream"`
	Written    int `json:"written"`
	// Obstacles lists the reasons why a drain would be rejected.
	Obstacles []string `json:"obstacles"`
}

func (h *Handlers) previewDrain(r *http.Request) (any, error) {
	in, err := h.server(r)
	if err != nil {
		return nil, err
	}
	st, observed := h.Cluster.State(), h.Liveness.Observe(r.Context())
	out := DrainPreview{SoleReplicaTables: []string{}, Obstacles: append([]string{}, h.drainObstacles(r.Context(), in.Id)...)}
	elsewhere := func(id string) bool { return id != in.Id && observed[id].Alive }
	for seg := range st.SegmentsOf(in.Id) {
		out.Segments, out.Bytes = out.Segments+1, out.Bytes+seg.Bytes
		if !clusterstate.Visible(seg) || slices.ContainsFunc(seg.Replicas, elsewhere) {
			continue
		}
		out.SoleReplicas++
		out.SoleReplicaTables = append(out.SoleReplicaTables, st.Table(seg.TableId).GetName())
		switch {
		case seg.Status == pb.SegmentStatus_SEGMENT_DURABLE:
		case schema.IsWritePartition(seg.Partition):
			out.Written++
		default:
			out.FromStream++
		}
	}
	slices.Sort(out.SoleReplicaTables)
	out.SoleReplicaTables = slices.Compact(out.SoleReplicaTables)
	return out, nil
}

// server returns the instance of a request, which must be a server.
func (h *Handlers) server(r *http.Request) (*pb.Instance, error) {
	in, err := h.instance(r)
	if err == nil && in.Role != pb.Role_ROLE_SERVER {
		return nil, apierr.Invalid("instance %s is not a server: only servers can be drained", in.Id)
	}
	return in, err
}

// drainInstance starts a job that moves all segments off a server. It fails if no other server can
// take some of the segments.
func (h *Handlers) drainInstance(r *http.Request) (any, error) {
	in, err := h.server(r)
	if err != nil {
		return nil, err
	}
	if j := h.drainOf(in.Id); j != nil {
		return httpapi.JobInfoOf(j), nil // already draining: return the existing job
	}
	if left := h.drainObstacles(r.Context(), in.Id); len(left) > 0 {
		return nil, apierr.Conflict("instance %s cannot be drained: %s", in.Id, strings.Join(left, "; "))
	}
	// Set the draining flag and start the job in one atomic batch. A server that had the flag but
	// no job would never be drained.
	yes := true
	_, err = h.Cluster.Propose(r.Context(), &pb.Command{Key: proposer.NewKey(), Body: &pb.Command_Batch{Batch: &pb.Batch{Commands: []*pb.Command{
		updateCommand(&pb.InstanceUpdate{Id: in.Id, Draining: &yes}),
		{Body: &pb.Command_BeginJob{BeginJob: &pb.BeginJob{Job: balance.Drain(in.Id, httpapi.Requester(r))}}},
	}}}})
	j := h.lastDrain(in.Id)
	if err == nil || errors.Is(err, api.ErrConflict) && state.JobOpen(j) { // a concurrent request may have started the job
		return httpapi.JobInfoOf(j), nil
	}
	return nil, err
}

// drainOf returns the open job that drains a server, nil if there is none.
func (h *Handlers) drainOf(id string) *pb.Job {
	if j := h.lastDrain(id); state.JobOpen(j) {
		return j
	}
	return nil
}

// lastDrain returns the latest job that drains or drained a server, nil if there is none.
func (h *Handlers) lastDrain(id string) (last *pb.Job) {
	for j := range h.Cluster.State().Jobs() {
		if j.Kind == balance.KindDrain && j.Subject == id && j.Number > last.GetNumber() {
			last = j
		}
	}
	return last
}

// drainObstacles describes the tables whose segments cannot be moved off a server.
func (h *Handlers) drainObstacles(ctx context.Context, id string) []string {
	st := h.Cluster.State()
	cluster := h.Placement.Survey(ctx, st)
	var out []string
	for tab := range st.Tables() {
		if st.Held(tab.Id, id) == (state.Held{}) {
			continue
		}
		rules, err := assign.RulesOf(tab)
		if err != nil {
			out = append(out, fmt.Sprintf("could not read the config of table %q: %v", lookup.TypedName(tab), err))
			continue
		}
		if p := cluster.PlanTable(rules, assign.Scope{From: id, Consuming: true}, h.Now().UnixMicro()); p.Stuck > 0 {
			out = append(out, fmt.Sprintf("%s of table %q cannot be moved: no other server with tag %s is available",
				plural.Count(p.Stuck, "segment"), lookup.TypedName(tab), rules.Classes[0].Tag))
		}
	}
	return out
}

func (h *Handlers) undrainInstance(r *http.Request) (any, error) {
	in, err := h.instance(r)
	if err != nil {
		return nil, err
	}
	if j := h.drainOf(in.Id); j != nil {
		if _, err := h.Jobs.SetStatus(r.Context(), j.Id, pb.JobStatus_JOB_CANCELLED,
			"the instance was re-enabled"); err != nil && !errors.Is(err, api.ErrConflict) {
			return nil, err
		}
	}
	no := false
	if err := h.updateInstances(r.Context(), &pb.InstanceUpdate{Id: in.Id, Draining: &no, Removed: &no}); err != nil {
		return nil, err
	}
	return httpapi.Changed("Instance "+in.Id+" is accepting segments again", nil), nil
}
