package rest

import (
	"context"
	"encoding/json"
	"net/url"
)

// Jobs lists jobs, newest first. An empty table or kind matches all jobs.
func (c *Client) Jobs(ctx context.Context, table, kind string) ([]JobInfo, error) {
	var res struct{ Jobs []JobInfo }
	err := c.Do(ctx, "GET", "/v1/jobs?"+url.Values{"table": {table}, "kind": {kind}}.Encode(), nil, &res)
	return res.Jobs, err
}

// RunTask plans a background task and, unless dryRun is set, starts it. The settings override those
// in the table config.
func (c *Client) RunTask(ctx context.Context, taskType, table string, settings map[string]string, dryRun bool) (res Task, err error) {
	err = c.Call(ctx, "POST", "/v1/tasks", map[string]any{"type": taskType, "table": table, "settings": settings, "dryRun": dryRun}, &res)
	return res, err
}

// Task returns the task that a job runs.
func (c *Client) Task(ctx context.Context, jobID string) (res Task, err error) {
	err = c.Do(ctx, "GET", "/v1/jobs/"+url.PathEscape(jobID)+"/subtasks", nil, &res)
	return res, err
}

// Subtask is a unit of work of a background task. Replaces names its input segments. State may be
// nil.
type Subtask struct {
	Replaces []string `json:"replaces"`
	Rows     uint64   `json:"rows"`
	Bytes    uint64   `json:"bytes"`
	Note     string   `json:"note"`
	State    *struct {
		Status   string          `json:"status"`
		Attempts int             `json:"attempts"`
		Worker   string          `json:"worker"`
		Error    string          `json:"error"`
		Result   json.RawMessage `json:"result"`
	} `json:"state"`
}

// Task is a background task and its subtasks. Job is nil if no job was started.
type Task struct {
	Job      *JobInfo  `json:"job"`
	Subtasks []Subtask `json:"subtasks"`
}

// JobInfo describes a long-running operation of the controller. Times are in Unix milliseconds. The
// formats of Parameters and Progress depend on Kind.
type JobInfo struct {
	ID         string          `json:"id"`
	Kind       string          `json:"kind"`
	Subject    string          `json:"subject"`
	Status     string          `json:"status"`
	Owner      string          `json:"owner"` // "" if the cluster itself started the job
	Done       uint64          `json:"done"`
	Total      uint64          `json:"total"`
	Error      string          `json:"error,omitempty"`
	Created    int64           `json:"createdMillis"`
	Changed    int64           `json:"changedMillis"`
	Finished   int64           `json:"finishedMillis"` // 0 until the job finishes
	Parent     uint64          `json:"parent,omitempty"`
	Parameters json.RawMessage `json:"parameters,omitempty"`
	Progress   json.RawMessage `json:"progress,omitempty"`
}
