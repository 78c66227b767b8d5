package placementapi

import (
	"encoding/json"
	"net/http"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/balance"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/state"
)

// pinotRebalance is Pinot's rebalance response.
type pinotRebalance struct {
	JobID       string                       `json:"jobId"`
	Status      string                       `json:"status"` // IN_PROGRESS, DONE or NO_OP
	Description string                       `json:"description"`
	Segments    map[string]map[string]string `json:"segmentAssignment"`
	Checks      map[string]pinotCheck        `json:"preChecksResult"`
	Summary     pinotSummary                 `json:"rebalanceSummaryResult"`
	Warnings    []string                     `json:"warnings"`
}

type pinotCheck struct {
	Status  string `json:"preCheckStatus"` // PASS or WARN
	Message string `json:"message"`
}

type pinotChange struct {
	Before int `json:"valueBeforeRebalance"`
	After  int `json:"expectedValueAfterRebalance"`
}

type pinotSummary struct {
	Servers  pinotServers  `json:"serverInfo"`
	Segments pinotSegments `json:"segmentInfo"`
}

type pinotServers struct {
	Total     int                          `json:"numServersGettingNewSegments"`
	Number    pinotChange                  `json:"numServers"`
	Added     []string                     `json:"serversAdded"`
	Removed   []string                     `json:"serversRemoved"`
	Unchanged []string                     `json:"serversUnchanged"`
	Changes   map[string]pinotServerChange `json:"serverSegmentChangeInfo"`
}

type pinotServerChange struct {
	Status    string `json:"serverStatus"` // ADDED, REMOVED or UNCHANGED
	After     int    `json:"totalSegmentsAfterRebalance"`
	Before    int    `json:"totalSegmentsBeforeRebalance"`
	Added     int    `json:"segmentsAdded"`
	Deleted   int    `json:"segmentsDeleted"`
	Unchanged int    `json:"segmentsUnchanged"`
}

type pinotSegments struct {
	Moved       int         `json:"totalSegmentsToBeMoved"`
	MostAdded   int         `json:"maxSegmentsAddedToASingleServer"`
	Bytes       int64       `json:"totalEstimatedDataToBeMovedInBytes"`
	Replication pinotChange `json:"replicationFactor"`
}

// pinotResult converts a rebalance preview to Pinot's response format.
func pinotResult(p *rest.Preview, replication int) *pinotRebalance {
	out := &pinotRebalance{Status: "IN_PROGRESS", Description: "In progress, check the job's status", Segments: map[string]map[string]string{},
		Checks: map[string]pinotCheck{}}
	for _, m := range p.Moves {
		out.Segments[m.Segment] = map[string]string{}
		for _, id := range m.To {
			out.Segments[m.Segment][id] = "ONLINE"
		}
	}
	for _, check := range p.Checks {
		out.Checks[check.Name] = pinotCheck{map[bool]string{true: "PASS", false: "WARN"}[check.OK], check.Message}
	}
	s := &out.Summary
	s.Servers = pinotServers{Added: []string{}, Removed: []string{}, Unchanged: []string{}, Changes: map[string]pinotServerChange{}}
	s.Segments = pinotSegments{Bytes: p.Bytes, Replication: pinotChange{replication, replication}}
	for _, srv := range p.Servers {
		s.add(srv)
	}
	return out
}

func (s *pinotSummary) add(srv rest.ServerPreview) {
	ch := pinotServerChange{Status: "UNCHANGED", After: srv.After, Before: srv.Before, Added: srv.Receives, Unchanged: srv.After - srv.Receives}
	ch.Deleted = srv.Before - ch.Unchanged
	list := &s.Servers.Unchanged
	switch {
	case srv.Before == 0:
		ch.Status, list = "ADDED", &s.Servers.Added
	case srv.After == 0:
		ch.Status, list = "REMOVED", &s.Servers.Removed
	}
	*list = append(*list, srv.ID)
	if srv.Before > 0 {
		s.Servers.Number.Before++
	}
	if srv.After > 0 {
		s.Servers.Number.After++
	}
	if srv.Receives > 0 {
		s.Servers.Total++
	}
	s.Segments.Moved += srv.Receives
	s.Segments.MostAdded = max(s.Segments.MostAdded, srv.Receives)
	s.Servers.Changes[srv.ID] = ch
}

// pinotStatus returns Pinot's name for the status of a job.
func pinotStatus(j *pb.Job) string {
	if state.JobOpen(j) {
		return "IN_PROGRESS"
	}
	return state.JobStatusName(j.Status)
}

func (h *Handlers) rebalanceStatus(r *http.Request) (any, error) {
	id := r.PathValue("job")
	j := h.Cluster.State().Job(id)
	if j == nil {
		return nil, apierr.NotFound("job %q does not exist", id)
	}
	var p balance.Progress
	json.Unmarshal(j.Progress, &p) // Progress is empty until the job has run a step
	left, percent := int64(j.Total)-int64(j.Done), 0.0
	if j.Total > 0 {
		percent = 100 * float64(left) / float64(j.Total)
	}
	end := h.Now().UnixMicro()
	if j.FinishedMicros > 0 {
		end = j.FinishedMicros
	}
	return map[string]any{
		"timeElapsedSinceStartInSeconds": (end - j.CreatedMicros) / 1_000_000,
		"tableRebalanceProgressStats": map[string]any{
			"status": pinotStatus(j), "startTimeMs": j.CreatedMicros / 1000, "timeToFinishInSeconds": (end - j.CreatedMicros) / 1_000_000,
			"completionStatusMsg": j.Error,
			"externalViewToIdealStateConvergence": map[string]any{
				"segmentsMissing": 0, "segmentsToRebalance": left, "percentSegmentsToRebalance": percent, "replicasToRebalance": left},
			"rebalanceProgressStatsOverall": map[string]any{
				"totalSegmentsToBeAdded": j.Total, "totalRemainingSegmentsToBeAdded": left, "totalEstimatedDataToBeMovedInBytes": p.Bytes + p.Left,
				"percentageRemainingSegmentsToBeAdded": percent},
		},
		"job": httpapi.JobInfoOf(j),
	}, nil
}

// pinotJob is an entry in Pinot's job list.
type pinotJob struct {
	ID        string `json:"jobId"`
	Table     string `json:"tableName"`
	Kind      string `json:"jobType"`
	Submitted int64  `json:"submissionTimeMs"`
	Status    string `json:"status"`
}

// tableJobs lists the jobs of a table in Pinot's format.
func (h *Handlers) tableJobs(_ *http.Request, tab *pb.Table) (any, error) {
	out := map[string]pinotJob{}
	for j := range h.Cluster.State().Jobs() {
		if j.TableId != tab.Id {
			continue
		}
		kind := j.Kind
		if kind == balance.KindRebalance {
			kind = "TABLE_REBALANCE"
		}
		out[j.Id] = pinotJob{j.Id, lookup.TypedName(tab), kind, j.CreatedMicros / 1000, pinotStatus(j)}
	}
	return out, nil
}
