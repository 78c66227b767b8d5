package gc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/proxy"
	"github.com/alluviumdb/alluvium/controller/settings"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/tasks"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
)

// Retention is registered as a task type so that it has a job history and supports dry runs. The
// leader executes it directly instead of a worker, because it builds no segments.

func init() { tasks.Add(&tasks.Type{Name: schema.TaskRetention, Plan: planRetention}) }

// maxListedSegments limits the segment names in a retention plan.
const maxListedSegments = 200

func planRetention(s *tasks.Scope) ([]tasks.Subtask, error) {
	if s.Def.Config.Retention == 0 {
		return nil, nil
	}
	names, _ := Expired(s.State, s.Def, s.Now, s.State.Setting(settings.ImplausibleTime))
	if len(names) == 0 {
		return nil, nil
	}
	return []tasks.Subtask{retentionSubtask(s.State, s.Table, names)}, nil
}

func retentionSubtask(st *state.State, tab *pb.Table, names []string) tasks.Subtask {
	s := tasks.Subtask{Table: tab.Id, Replaces: names[:min(len(names), maxListedSegments)]}
	for _, name := range names {
		seg := st.Segment(name)
		s.Rows, s.Bytes = s.Rows+seg.GetRows(), s.Bytes+seg.GetBytes()
	}
	return s
}

// runRetentionJob deletes a table's expired segments under a new job.
func (c *Collector) runRetentionJob(ctx context.Context, st *state.State, tab *pb.Table, names []string) error {
	job, err := tasks.Job(schema.TaskRetention, tab, "", tasks.Plan{Subtasks: []tasks.Subtask{retentionSubtask(st, tab, names)}})
	if err != nil {
		return err
	}
	// Use a dedicated lock instead of the table's rewrite lock, so that retention does not block
	// segment merges.
	job.Locks = []string{fmt.Sprintf("retention/%d", tab.Id)}
	job, err = c.Jobs.Begin(ctx, job)
	if errors.Is(err, api.ErrConflict) {
		return nil // a retention job is running or paused
	}
	if err != nil {
		return err
	}
	return c.Jobs.Step(ctx, c.Cluster.State(), job, c.RetentionStep)
}

// RetentionStep is the job step that deletes expired segments. If materialized views must freeze them first,
// it continues in the background, because the leader's other duties cannot wait for a query.
func (c *Collector) RetentionStep(ctx context.Context, st *state.State, job *pb.Job) (*pb.AdvanceJob, error) {
	if isPurgingPartition(st, job.TableId) || isChangingBuckets(st, job.TableId, c.Now()) {
		return nil, nil
	}
	if len(st.FrozenInto(job.TableId)) == 0 {
		return c.expireSegments(ctx, st, job)
	}
	if _, running := c.freezing.LoadOrStore(job.Id, true); !running {
		owner := st.Owner(job.TableId)
		safego.BestEffort(nil, func() {
			defer c.freezing.Delete(job.Id)
			release, err := c.freezeSlots.Acquire(c.Ctx, owner, 1)
			if err != nil {
				return
			}
			defer release()
			now := c.Cluster.State()
			if now.Job(job.Id).GetStatus() != pb.JobStatus_JOB_RUNNING || now.Table(job.TableId) == nil {
				return // the job or its table has ended during the wait
			}
			if err := c.Jobs.Step(c.Ctx, now, job, c.expireSegments); err != nil && c.Ctx.Err() == nil {
				c.Log.Warn("could not expire segments; retrying", "table", job.Subject, "err", err)
			}
		})
	}
	return nil, nil
}

// isPurgingPartition reports whether a minion is purging a partition of an upsert or dedup table. Retention waits for that,
// because the subtask has all of the partition's segments as inputs, and starts over if one of them expires.
func isPurgingPartition(st *state.State, tableID uint32) bool {
	for l := range st.TableLoads(tableID) {
		job := st.JobByNumber(l.Job)
		if l.Status == pb.LoadStatus_LOAD_OPEN && job.GetKind() == schema.TaskPurge && job.Status == pb.JobStatus_JOB_RUNNING {
			return st.HasKeyIndex(tableID)
		}
	}
	return false
}

// maxRewriteStall is how long retention waits for a rewrite on which no minion works.
const maxRewriteStall = time.Hour

// isChangingBuckets reports whether a table is being copied to new buckets. Retention waits for that too, because the
// rewrite fails if one of the table's segments expires. A rewrite has no time limit, so one that has stalled does not count.
func isChangingBuckets(st *state.State, tableID uint32, now time.Time) bool {
	job := st.JobByNumber(st.Table(tableID).GetRewrite().GetJob())
	if job.GetStatus() != pb.JobStatus_JOB_RUNNING {
		return false
	}
	active := job.ChangedMicros
	for l := range st.JobLoads(job.Number) {
		if l.Status == pb.LoadStatus_LOAD_OPEN && !l.Built {
			return true // the attempt is aborted if its minion stops reporting
		}
		active = max(active, l.TouchedMicros)
	}
	return now.Sub(time.UnixMicro(active)) < maxRewriteStall
}

// expireSegments deletes the expired segments of a job's table. It recomputes them, because the job
// may have been paused.
func (c *Collector) expireSegments(ctx context.Context, st *state.State, job *pb.Job) (*pb.AdvanceJob, error) {
	tab := st.Table(job.TableId)
	def, err := clusterstate.DecodeTable(tab)
	if err != nil {
		return &pb.AdvanceJob{Status: pb.JobStatus_JOB_FAILED, Error: err.Error()}, nil
	}
	var names []string
	if def.Config.Retention > 0 {
		names, _ = Expired(st, def, c.Now(), st.Setting(settings.ImplausibleTime))
	}
	if names, err = c.Boundaries.CoverExpired(ctx, tab, names); err != nil {
		return nil, err
	}
	done := tasks.SubtaskState{Status: tasks.Done, Attempts: 1, Worker: c.ID, Started: job.CreatedMicros / 1000, Finished: c.Now().UnixMilli()}
	if done.Result, err = json.Marshal(map[string]int{"segmentsDeleted": len(names)}); err != nil {
		return nil, err
	}
	views := st.FrozenInto(tab.Id)
	for len(names) > 0 {
		n := min(len(names), maxSegmentsPerCommand)
		if len(views) > 0 {
			if now := c.Cluster.State(); now.Job(job.Id).GetStatus() != pb.JobStatus_JOB_RUNNING || now.Table(tab.Id).GetVersion() != tab.Version {
				return nil, nil // the job was stopped, or the retention period may have changed
			}
			n = min(n, maxSegmentsPerFreeze)
			if err := c.freeze(ctx, tab, names[:n]); err != nil {
				return c.failFreeze(ctx, views, err)
			}
		} else {
			cmd := &pb.DeleteSegments{TableId: tab.Id, Segments: names[:n], Reason: clusterstate.ReasonRetention, Retain: true}
			if _, err := c.Cluster.Propose(ctx, &pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: cmd}}); err != nil {
				return nil, err
			}
		}
		c.ExpiredSegments.Add(float64(n))
		c.Log.Info("segments expired", "table", tab.Name, "segments", n, "first", names[0])
		names = names[n:]
	}
	raw, err := json.Marshal(tasks.Progress{Subtasks: []tasks.SubtaskState{done}})
	return &pb.AdvanceJob{Status: pb.JobStatus_JOB_DONE, Done: 1, Total: 1, Progress: raw}, err
}

// maxSegmentsPerFreeze bounds the groups that a broker holds in memory, and the work that a conflict wastes.
const maxSegmentsPerFreeze = 32

// freeze makes a broker add the rows of segments to the table's materialized views and delete the segments,
// in one commit.
func (c *Collector) freeze(ctx context.Context, tab *pb.Table, segments []string) error {
	parts := []string{"FREEZE SEGMENTS OF " + proxy.SQLName(tab.Name)}
	for _, name := range segments {
		parts = append(parts, sqlquote.Literal(name))
	}
	_, err := c.Proxy.Execute(ctx, []*pb.Table{tab}, strings.Join(parts, ", "))
	return err
}

// failFreeze returns the outcome of a step whose freeze has failed. The step is repeated after a conflict.
// Any other error ends the job and is shown with the views, and the next retention pass starts a new job.
func (c *Collector) failFreeze(ctx context.Context, views []uint32, err error) (*pb.AdvanceJob, error) {
	if errors.Is(err, api.ErrConflict) || ctx.Err() != nil {
		return nil, err
	}
	for _, id := range views {
		c.Loads.RecordRefresh(ctx, id, err)
	}
	// The error can quote a row, so it must not appear in the job, which more users can see.
	return &pb.AdvanceJob{Status: pb.JobStatus_JOB_FAILED, Error: "could not add the expired rows to a materialized view: see system.materialized_views"}, nil
}
