package taskapi

import (
	"net/http"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/security/auth"
)

func (h *Handlers) jobRoutes() []httpapi.Route {
	const one = "/v1/jobs/{job}"
	filter := [][2]string{{"table", "filter by table"}, {"kind", "job type, such as rebalance"}, {"status", "RUNNING, PAUSED, DONE, FAILED or CANCELLED"}}
	reason := [][2]string{{"reason", "reason, stored with the job"}}
	return []httpapi.Route{
		{Method: "GET", Path: "/v1/jobs", Summary: "List long-running jobs and their status, newest first", Params: filter, Out: jobList{}, Handle: h.listJobs},
		{Method: "GET", Path: one, Summary: "Get a job and its progress", Out: rest.JobInfo{}, Handle: h.getJob},
		{
			Method:  "POST",
			Path:    one + "/pause",
			Summary: "Pause a job after its current step",
			Params:  reason,
			Out:     rest.JobInfo{},
			Handle:  h.setJobStatus(pb.JobStatus_JOB_PAUSED),
		},
		{
			Method:  "POST",
			Path:    one + "/resume",
			Summary: "Resume a paused job",
			Params:  reason,
			Out:     rest.JobInfo{},
			Handle:  h.setJobStatus(pb.JobStatus_JOB_RUNNING),
		},
		{
			Method:  "POST",
			Path:    one + "/cancel",
			Summary: "Cancel a job",
			Params:  reason,
			Out:     rest.JobInfo{},
			Handle:  h.setJobStatus(pb.JobStatus_JOB_CANCELLED),
		},
	}
}

type jobList struct {
	Jobs []rest.JobInfo `json:"jobs"`
}

// seesJobValues reports whether the caller may see the parameters and errors of a job.
func (h *Handlers) seesJobValues(r *http.Request, j *pb.Job) bool {
	if !clusterstate.JobQuotesValues(j.Kind) || auth.IsAdmin(r.Context()) {
		return true
	}
	st := h.Cluster.State()
	parts := st.TablesNamed(st.Table(j.TableId).GetName())
	return len(parts) > 0 && h.Authz.RequireAllRows(r.Context(), parts) == nil
}

// redactedJob is like httpapi.JobInfoOf, but hides the job's parameters and errors unless the
// caller may see them.
func (h *Handlers) redactedJob(r *http.Request, j *pb.Job) rest.JobInfo {
	info := httpapi.JobInfoOf(j)
	if !h.seesJobValues(r, j) {
		info.Parameters, info.Error = nil, ""
	}
	return info
}

func (h *Handlers) listJobs(r *http.Request) (any, error) {
	q := r.URL.Query()
	var table uint32
	if name := q.Get("table"); name != "" {
		r.SetPathValue("table", name)
		tab, err := h.Resolve.Table(r)
		if err != nil {
			return nil, err
		}
		table = tab.Id
	}
	out := []rest.JobInfo{}
	for j := range h.Cluster.State().Jobs() {
		if table != 0 && j.TableId != table || q.Get("kind") != "" && q.Get("kind") != j.Kind ||
			q.Get("status") != "" && !strings.EqualFold(q.Get("status"), state.JobStatusName(j.Status)) {
			continue
		}
		out = append(out, h.redactedJob(r, j))
	}
	slices.Reverse(out)
	return jobList{out}, nil
}

func (h *Handlers) getJob(r *http.Request) (any, error) {
	id := r.PathValue("job")
	j := h.Cluster.State().Job(id)
	if j == nil {
		return nil, apierr.NotFound("job %q does not exist", id)
	}
	return h.redactedJob(r, j), nil
}

// setJobStatus returns a handler that pauses, resumes or cancels a job.
func (h *Handlers) setJobStatus(to pb.JobStatus) func(*http.Request) (any, error) {
	return func(r *http.Request) (any, error) {
		j, err := h.Jobs.SetStatus(r.Context(), r.PathValue("job"), to, r.URL.Query().Get("reason"))
		if err != nil {
			return nil, err
		}
		return h.redactedJob(r, j), nil
	}
}
