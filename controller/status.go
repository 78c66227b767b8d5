package controller

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
)

type clusterStatus struct {
	AsOf      int64        `json:"asOfMillis"`
	ClusterID string       `json:"clusterId"`
	Version   string       `json:"version"`
	Leader    string       `json:"leader"` // "" while there is none
	Roles     []roleStatus `json:"roles"`
	Tenants   int          `json:"tenants"`
	Tables    int          `json:"tables"`
	// Sums totals all tables. Lag and freshness are the maximums.
	Sums      tableInfo `json:"sums"`
	DiskUsed  uint64    `json:"diskUsedBytes"` // of servers, 0 unknown
	DiskTotal uint64    `json:"diskTotalBytes"`
	// Problems lists up to maxProblems entries, severe ones first. ProblemCount is the total.
	Problems     []problemInfo `json:"problems"`
	ProblemCount int           `json:"problemCount"`
}

type roleStatus struct {
	Role string `json:"role"`
	Up   int    `json:"up"`
	All  int    `json:"all"`
}

// problemInfo is a condition that needs an operator's attention.
type problemInfo struct {
	Kind    string `json:"kind" enum:"cluster,instance,table,job"`
	Subject string `json:"subject"`
	Text    string `json:"text"`
	Advice  string `json:"advice"`
	Grave   bool   `json:"grave"` // queries fail, or rows are missing
}

const maxProblems = 50

func (h *clusterapiService) getStatus(r *http.Request) (any, error) {
	st, sum, observed := h.Cluster.State(), h.Reporter.summed(r.Context()), h.Liveness.observed(r.Context())
	out := clusterStatus{AsOf: sum.at.UnixMilli(), ClusterID: st.ClusterID, Version: h.Version, Leader: h.Cluster.leader(),
		Tenants: len(h.tenantInfos()), Tables: len(tableNames(h.Cluster.State(), "")), Sums: sum.sum, Problems: []problemInfo{}}
	roles := map[pb.Role]*roleStatus{}
	for _, role := range []pb.Role{pb.Role_ROLE_CONTROLLER, pb.Role_ROLE_BROKER, pb.Role_ROLE_SERVER, pb.Role_ROLE_MINION} {
		roles[role] = &roleStatus{Role: roleName(role)}
	}
	for in := range st.Instances() {
		of, o := roles[in.Role], observed[in.Id]
		if of == nil {
			continue
		}
		if of.All++; o.alive {
			of.Up++
		}
		if use := o.beat.GetUsage(); in.Role == pb.Role_ROLE_SERVER && o.alive {
			out.DiskUsed, out.DiskTotal = out.DiskUsed+use.GetDiskUsed(), out.DiskTotal+use.GetDiskTotal()
		}
	}
	for _, role := range []pb.Role{pb.Role_ROLE_CONTROLLER, pb.Role_ROLE_BROKER, pb.Role_ROLE_SERVER, pb.Role_ROLE_MINION} {
		out.Roles = append(out.Roles, *roles[role])
	}
	all := h.problems(st, sum, observed)
	out.ProblemCount = len(all)
	for _, grave := range []bool{true, false} {
		for _, p := range all {
			if p.Grave == grave && len(out.Problems) < maxProblems {
				out.Problems = append(out.Problems, p)
			}
		}
	}
	return out, nil
}

// problems lists what is wrong, with what to do about it.
func (h *clusterapiService) problems(st *state.State, sum *summary, observed map[string]observation) (out []problemInfo) {
	if h.Cluster.leader() == "" {
		out = append(out, problemInfo{"cluster", st.ClusterID, "no controller is the leader: changes are rejected and instance status is unknown",
			"A majority of the controllers must be running and able to reach each other.", true})
	}
	for in := range st.Instances() {
		out = append(out, instanceProblems(in, observed[in.Id])...)
	}
	for i := range sum.tables {
		if t := &sum.tables[i]; t.Problem != "" {
			out = append(out, problemInfo{"table", t.Name, t.Problem, "Open the table to see the affected partition or segment.", true})
		}
	}
	return append(out, h.failedJobs(st)...)
}

// aboutAnother reports whether a health component describes a table or another instance.
func aboutAnother(part string) bool {
	kind, _, several := strings.Cut(part, " ")
	return several && (kind == "instance" || kind == "table" || kind == "stream" || kind == "copies")
}

// diskAlarm is the disk utilization above which a problem is reported.
const diskAlarm = 0.85

func instanceProblems(in *pb.Instance, o observation) (out []problemInfo) {
	if o.state == api.InstanceSilent {
		return []problemInfo{{"instance", in.Id, o.silence(),
			"Check that the process is running and can reach the controllers. If it is permanently lost, remove it so that its segments are reassigned.", true}}
	}
	for part, fault := range o.beat.GetHealth() {
		if fault != "ok" && !aboutAnother(part) {
			out = append(out, problemInfo{"instance", in.Id, part + ": " + fault, "See the log of this instance for details.", true})
		}
	}
	if use := o.beat.GetUsage(); use.GetDiskTotal() > 0 && float64(use.DiskUsed) > diskAlarm*float64(use.DiskTotal) {
		out = append(out, problemInfo{"instance", in.Id, fmt.Sprintf("its disk is %.0f%% full", 100*float64(use.DiskUsed)/float64(use.DiskTotal)),
			"Add a server, shorten a retention period, or increase the disk size.", false})
	}
	return out
}

// failedJobs lists what failed within the last day.
func (h *clusterapiService) failedJobs(st *state.State) (out []problemInfo) {
	since := h.Now().Add(-24 * time.Hour).UnixMicro()
	for j := range st.Jobs() {
		if j.Status == pb.JobStatus_JOB_FAILED && j.FinishedMicros > since && j.Parent == 0 {
			reason := j.Error
			if api.JobQuotesValues(j.Kind) {
				reason = "see GET /v1/jobs/" + j.Id
			}
			out = append(out, problemInfo{"job", j.Id, j.Kind + " of " + j.Subject + " failed: " + reason, "Fix the reported cause and run the job again.", false})
		}
	}
	return out
}
