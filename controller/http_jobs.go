package controller

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/auth"
)

func (h *taskapiService) jobRoutes() []route {
	const one = "/v1/jobs/{job}"
	filter := [][2]string{{"table", "filter by table"}, {"kind", "job type, such as rebalance"}, {"status", "RUNNING, PAUSED, DONE, FAILED or CANCELLED"}}
	reason := [][2]string{{"reason", "reason, stored with the job"}}
	return []route{
		{method: "GET", path: "/v1/jobs", summary: "List long-running jobs and their status, newest first", params: filter, out: jobList{}, handle: h.listJobs},
		{method: "GET", path: one, summary: "Get a job and its progress", out: jobInfo{}, handle: h.getJob},
		{method: "POST", path: one + "/pause", summary: "Pause a job after its current step", params: reason, out: jobInfo{}, handle: h.steering(pb.JobStatus_JOB_PAUSED)},
		{method: "POST", path: one + "/resume", summary: "Resume a paused job", params: reason, out: jobInfo{}, handle: h.steering(pb.JobStatus_JOB_RUNNING)},
		{method: "POST", path: one + "/cancel", summary: "Cancel a job", params: reason, out: jobInfo{}, handle: h.steering(pb.JobStatus_JOB_CANCELLED)},
	}
}

// jobInfo is the API representation of a job.
type jobInfo struct {
	ID         string          `json:"id"`
	Kind       string          `json:"kind"`
	Subject    string          `json:"subject"`
	Status     string          `json:"status"`
	Owner      string          `json:"owner"` // "" for the cluster itself
	Done       uint64          `json:"done"`
	Total      uint64          `json:"total"`
	Error      string          `json:"error,omitempty"`
	Created    int64           `json:"createdMillis"`
	Changed    int64           `json:"changedMillis"`
	Finished   int64           `json:"finishedMillis"` // 0 while it is open
	Parent     uint64          `json:"parent,omitempty"`
	Parameters json.RawMessage `json:"parameters,omitempty"`
	Progress   json.RawMessage `json:"progress,omitempty"`
}

type jobList struct {
	Jobs []jobInfo `json:"jobs"`
}

func jobInfoOf(j *pb.Job) jobInfo {
	return jobInfo{
		ID: j.Id, Kind: j.Kind, Subject: j.Subject, Status: state.JobStatusName(j.Status), Owner: j.Owner, Done: j.Done, Total: j.Total,
		Error: j.Error, Created: j.CreatedMicros / 1000, Changed: j.ChangedMicros / 1000, Finished: j.FinishedMicros / 1000,
		Parent: j.Parent, Parameters: j.Parameters, Progress: j.Progress,
	}
}

// seesJobValues reports whether the caller may see the parameters and errors of a job.
func (h *taskapiService) seesJobValues(r *http.Request, j *pb.Job) bool {
	if !api.JobQuotesValues(j.Kind) || auth.IsAdmin(r.Context()) {
		return true
	}
	table, ok := protected(h.Cluster.State(), h.Cluster.State().Table(j.TableId).GetName())
	return ok && h.Authz.rights(r.Context()).ReadsWholly(table)
}

// shownJob is jobInfoOf for a job that the caller may not have started.
func (h *taskapiService) shownJob(r *http.Request, j *pb.Job) jobInfo {
	info := jobInfoOf(j)
	if !h.seesJobValues(r, j) {
		info.Parameters, info.Error = nil, ""
	}
	return info
}

func (h *taskapiService) listJobs(r *http.Request) (any, error) {
	q := r.URL.Query()
	var table uint32
	if name := q.Get("table"); name != "" {
		r.SetPathValue("table", name)
		tab, err := h.Resolve.table(r)
		if err != nil {
			return nil, err
		}
		table = tab.Id
	}
	out := []jobInfo{}
	for j := range h.Cluster.State().Jobs() {
		if table != 0 && j.TableId != table || q.Get("kind") != "" && q.Get("kind") != j.Kind ||
			q.Get("status") != "" && !strings.EqualFold(q.Get("status"), state.JobStatusName(j.Status)) {
			continue
		}
		out = append(out, h.shownJob(r, j))
	}
	slices.Reverse(out)
	return jobList{out}, nil
}

func (h *taskapiService) getJob(r *http.Request) (any, error) {
	id := r.PathValue("job")
	j := h.Cluster.State().Job(id)
	if j == nil {
		return nil, notFound("job %q does not exist", id)
	}
	return h.shownJob(r, j), nil
}

// steering returns a handler that pauses, resumes or cancels a job.
func (h *taskapiService) steering(to pb.JobStatus) func(*http.Request) (any, error) {
	return func(r *http.Request) (any, error) {
		j, err := h.Jobs.steerJob(r.Context(), r.PathValue("job"), to, r.URL.Query().Get("reason"))
		if err != nil {
			return nil, err
		}
		return h.shownJob(r, j), nil
	}
}
