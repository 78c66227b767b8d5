package gc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/settings"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/tasks"
	"github.com/alluviumdb/alluvium/internal/schema"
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

// RetentionStep is the job step that deletes expired segments. It recomputes them, because the job
// may have been paused.
func (c *Collector) RetentionStep(ctx context.Context, st *state.State, job *pb.Job) (*pb.AdvanceJob, error) {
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
	for len(names) > 0 {
		n := min(len(names), maxSegmentsPerCommand)
		cmd := &pb.DeleteSegments{TableId: tab.Id, Segments: names[:n], Reason: state.ReasonRetention, Retain: true}
		if _, err := c.Cluster.Propose(ctx, &pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: cmd}}); err != nil {
			return nil, err
		}
		c.ExpiredSegments.Add(float64(n))
		c.Log.Info("segments expired", "table", tab.Name, "segments", n, "first", names[0])
		names = names[n:]
	}
	raw, err := json.Marshal(tasks.Progress{Subtasks: []tasks.SubtaskState{done}})
	return &pb.AdvanceJob{Status: pb.JobStatus_JOB_DONE, Done: 1, Total: 1, Progress: raw}, err
}
