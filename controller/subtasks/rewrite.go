package subtasks

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/tasks"
	"github.com/alluviumdb/alluvium/internal/schema"
)

const (
	// quickRound is the duration of a round after which so few rows remain that writers can wait for them.
	quickRound = 5 * time.Second
	// maxOpenRounds is the number of rounds after which writers wait even if rounds are not quick.
	maxOpenRounds = 8
	// maxRounds ends a rewrite that cannot catch up with the writers.
	maxRounds = 16
	// maxWriterWait bounds how long a round holds off writers, for example after its minion has died.
	maxWriterWait = 15 * time.Second
	// RewritePeriod is the interval between the steps of a rewrite whose round has just begun.
	RewritePeriod = 50 * time.Millisecond
)

// BeginRewrite starts the job that copies a table to a new layout.
func (s *Scheduler) BeginRewrite(ctx context.Context, tab *pb.Table, layout *pb.BucketLayout, user string) (*pb.Job, error) {
	if !s.hasMinion(ctx, s.Cluster.State()) {
		return nil, apierr.Conflict("cannot change the buckets of table %q: no minion is running", tab.Name)
	}
	// Other jobs cancel a task without an owner when they need its table.
	job, err := tasks.Job(schema.TaskRewrite, tab, cmp.Or(user, "anonymous"), tasks.Plan{Layout: layout})
	if err != nil {
		return nil, err
	}
	return s.GC.BeginPreempting(ctx, job)
}

// HurryRewrites steps the rewrites whose round has just begun, and reports whether there are any.
// Writers wait for the last round, so it should not take several periods of the job runner.
func (s *Scheduler) HurryRewrites(ctx context.Context) (found bool, err error) {
	st := s.Cluster.State()
	for job := range st.Jobs() {
		if job.Kind != schema.TaskRewrite || job.Status != pb.JobStatus_JOB_RUNNING {
			continue
		}
		if s.Now().Sub(time.UnixMicro(st.Table(job.TableId).GetRewrite().GetRoundMicros())) < quickRound {
			found, err = true, errors.Join(err, s.Jobs.Step(ctx, st, job, s.Step))
		}
	}
	return found, err
}

func rewriteFailed(reason string) *pb.AdvanceJob {
	return &pb.AdvanceJob{Status: pb.JobStatus_JOB_FAILED, Error: reason}
}

// stepRewrite plans the current round of a rewrite, or ends the round once servers serve its output.
func (s *Scheduler) stepRewrite(ctx context.Context, st *state.State, job *pb.Job, plan tasks.Plan) (*pb.AdvanceJob, error) {
	tab := st.Table(job.TableId)
	if tab.GetRewrite().GetJob() != job.Number {
		return s.beginRound(ctx, &pb.BeginRewriteRound{Job: job.Number, Round: 1, Layout: plan.Layout})
	}
	rounds := tasks.SubtaskStates(st, job, plan)
	for i, round := range rounds {
		switch {
		case round.Status == tasks.Built:
		case round.Status == tasks.Overtaken:
			return rewriteFailed("segments of the table were deleted during the rewrite"), nil
		case round.Status == tasks.Failed, i+1 < int(tab.Rewrite.Round): // later rounds build on this one
			return rewriteFailed(strings.Replace(round.Error, clusterstate.RemovalRejected, "verification failed", 1)), nil
		default:
			return nil, nil
		}
	}
	if len(rounds) < int(tab.Rewrite.Round) {
		return planRound(st, tab, plan, rounds)
	}
	for _, round := range rounds {
		if l := st.Load(round.Load); !s.isServed(st, l) {
			failure := s.Loads.Failure(ctx, st, l)
			if s.Leases.ObserveLoading(l.Id, failure != "", s.Now()) {
				return nil, s.failAttempt(ctx, l, failure)
			}
			return nil, nil
		}
	}
	return s.endRound(ctx, st, tab)
}

// planRound adds the subtask of the current round to the job.
func planRound(st *state.State, tab *pb.Table, plan tasks.Plan, done []tasks.SubtaskState) (*pb.AdvanceJob, error) {
	next, ready := tasks.RewriteRound(st, tab, plan.Subtasks)
	if !ready {
		return nil, nil
	}
	if n := len(done); n > 0 {
		next.Settings, plan.Subtasks[n-1].Settings = done[n-1].Result, nil
	}
	plan.Subtasks = append(plan.Subtasks, next)
	parameters, err := json.Marshal(plan)
	return &pb.AdvanceJob{Parameters: parameters, Done: uint64(len(done)), Total: uint64(len(plan.Subtasks))}, err
}

// isServed reports whether the live replicas serve all segments of a load. For an upsert table, that
// implies that they have indexed the keys.
func (s *Scheduler) isServed(st *state.State, l *pb.Load) bool {
	for seg := range st.LoadSegments(l) {
		loading := func(id string) bool { return s.Liveness.Leases.Alive(id) && !slices.Contains(seg.Serving, id) }
		if !slices.ContainsFunc(seg.Serving, s.Liveness.Leases.Alive) || slices.ContainsFunc(seg.Replicas, loading) {
			return false
		}
	}
	return true
}

// endRound switches to the new layout, or begins another round if the table has new rows.
func (s *Scheduler) endRound(ctx context.Context, st *state.State, tab *pb.Table) (*pb.AdvanceJob, error) {
	r := tab.Rewrite
	if slices.Equal(r.Ends, st.BucketEnds(tab)) {
		config, err := clusterstate.ConfigWithLayout(tab, r.Layout)
		if err != nil {
			return rewriteFailed(err.Error()), nil
		}
		c := &pb.SwitchLayout{Job: r.Job, ExpectedVersion: tab.Version, ConfigJson: config}
		return s.proposeRewriteStep(ctx, &pb.Command{Body: &pb.Command_SwitchLayout{SwitchLayout: c}})
	}
	if r.Round == maxRounds {
		return rewriteFailed("the table receives rows faster than the minion can copy them"), nil
	}
	next := &pb.BeginRewriteRound{Job: r.Job, Round: r.Round + 1}
	if s.Now().Sub(time.UnixMicro(r.RoundMicros)) < quickRound || r.Round >= maxOpenRounds {
		next.BlockMicros = maxWriterWait.Microseconds()
	}
	return s.beginRound(ctx, next)
}

func (s *Scheduler) beginRound(ctx context.Context, c *pb.BeginRewriteRound) (*pb.AdvanceJob, error) {
	return s.proposeRewriteStep(ctx, &pb.Command{Body: &pb.Command_BeginRewriteRound{BeginRewriteRound: c}})
}

func (s *Scheduler) proposeRewriteStep(ctx context.Context, cmd *pb.Command) (*pb.AdvanceJob, error) {
	switch _, err := s.Cluster.Propose(ctx, cmd); {
	case errors.Is(err, api.ErrConflict):
		return nil, nil // the next step sees what has changed
	case isRejection(err):
		return rewriteFailed(err.Error()), nil
	default:
		return nil, err
	}
}
