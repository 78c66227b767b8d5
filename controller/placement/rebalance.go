package placement

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/balance"
	"github.com/alluviumdb/alluvium/controller/state"
)

// TenantParams holds the parameters of a tenant rebalance job.
type TenantParams struct {
	// Tables loses each table that has been rebalanced or dropped. The state keeps only the latest finished jobs, so
	// the job would otherwise repeat the first tables of a large tenant forever.
	Tables []uint32       `json:"tables"`
	AtOnce int            `json:"atOnce"`
	Each   balance.Params `json:"each"`
}

// TenantStep advances a job that rebalances all tables of a tenant, up to TenantParams.AtOnce
// tables at a time.
func (mgr *Manager) TenantStep(ctx context.Context, st *state.State, job *pb.Job) (*pb.AdvanceJob, error) {
	var p TenantParams
	if err := json.Unmarshal(job.Parameters, &p); err != nil {
		return &pb.AdvanceJob{Status: pb.JobStatus_JOB_FAILED, Error: err.Error()}, nil
	}
	parts := map[uint32]*pb.Job{}
	open := 0
	for j := range st.Jobs() {
		if j.Parent == job.Number {
			parts[j.TableId] = j
			if state.JobOpen(j) {
				open++
			}
		}
	}
	var failed []string
	var remaining []uint32
	for _, id := range p.Tables {
		part, tab := parts[id], st.Table(id)
		switch {
		case tab == nil || part.GetStatus() == pb.JobStatus_JOB_DONE:
			continue
		case part == nil && open < p.AtOnce:
			one := balance.Rebalance(tab, &p.Each, job.Owner)
			one.Parent = job.Number
			if _, err := mgr.StartRebalance(ctx, one); err != nil && !errors.Is(err, api.ErrConflict) {
				return nil, err
			}
			// Count the table toward the concurrency limit even if its rebalance could not start
			// because another job holds the table's lock. A later step retries it.
			open++
		case part != nil && !state.JobOpen(part):
			failed = append(failed, part.Subject+": "+part.Error)
		}
		remaining = append(remaining, id)
	}
	next := &pb.AdvanceJob{Total: job.Total, Done: job.Total - uint64(len(remaining)-len(failed))}
	if len(remaining) < len(p.Tables) {
		var err error
		p.Tables = remaining
		if next.Parameters, err = json.Marshal(p); err != nil {
			return nil, err
		}
	}
	if next.Done == next.Total {
		if next.Status = pb.JobStatus_JOB_DONE; len(failed) > 0 {
			next.Status, next.Error = pb.JobStatus_JOB_FAILED, strings.Join(failed, "; ")
		}
	} else if next.Done == job.Done && next.Parameters == nil {
		return nil, nil
	}
	return next, nil
}

// StartRebalance starts a rebalance job, cancelling an automatic one for the same table.
func (mgr *Manager) StartRebalance(ctx context.Context, job *pb.Job) (*pb.Job, error) {
	for other := range mgr.Cluster.State().Jobs() {
		if other.Kind == job.Kind && other.TableId == job.TableId && other.Owner == "" && other.Parent == 0 && state.JobOpen(other) {
			if _, err := mgr.Jobs.SetStatus(ctx, other.Id, pb.JobStatus_JOB_CANCELLED,
				"superseded by another rebalance"); err != nil && !errors.Is(err, api.ErrConflict) {
				return nil, err
			}
		}
	}
	job.Owner = cmp.Or(job.Owner, "operator")
	return mgr.Jobs.Begin(ctx, job)
}
