package segmentapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/lookup"
)

// reloadRoutes returns Pinot's segment reload routes. Servers rebuild outdated indexes
// automatically, so a reload request starts no work and only tracks progress. Nothing is stored:
// the job ID encodes the whole job, so any controller can report its status.

func (h *Handlers) reloadRoutes() []httpapi.Route {
	const segments = "/segments/{table}"
	params := [][2]string{
		{"type", "realtime or offline"},
		{"forceDownload", "accepted for Pinot compatibility; files are downloaded again when their checksums do not match"},
	}
	return []httpapi.Route{
		{
			Method:  "POST",
			Path:    segments + "/reload",
			Summary: "Start a job that completes when all segments have the configured indexes",
			Params:  params,
			Out:     rest.Change{},
			Handle:  h.Resolve.ForTable(h.reloadTable),
		},
		{
			Method:  "POST",
			Path:    segments + "/{segment}/reload",
			Summary: "Start a job that completes when a segment has the configured indexes",
			Params:  params,
			Out:     rest.Change{},
			Handle:  h.reloadSegment,
		},
		{
			Method:  "GET",
			Path:    "/segments/segmentReloadStatus/{jobId}",
			Literal: true,
			Summary: "Get the progress of a reload",
			Out:     ReloadState{},
			Handle:  h.reloadStatus,
		},
		{
			Method:  "GET",
			Path:    segments + "/needReload",
			Summary: "Check whether servers are still building the configured indexes",
			Params:  [][2]string{{"type", "realtime or offline"}, {"verbose", "if true, break the response down by server"}},
			Out:     reloadNeed{},
			Handle:  h.Resolve.ForTable(h.needReload),
		},
	}
}

// reloadJob is a decoded reload job ID.
type reloadJob struct {
	table   uint32
	millis  int64 // submission time
	pending int   // number of replicas with outdated indexes when the reload was requested
	segment string
}

func (j *reloadJob) String() string {
	id := fmt.Sprintf("reload.%d.%d.%d", j.table, j.millis, j.pending)
	if j.segment != "" {
		id += "." + j.segment
	}
	return id
}

func parseReloadJob(id string) (*reloadJob, bool) {
	const fields = 5
	part := strings.SplitN(id, ".", fields)
	if len(part) < fields-1 || part[0] != "reload" {
		return nil, false
	}
	table, err1 := strconv.ParseUint(part[1], 10, 32)
	millis, err2 := strconv.ParseInt(part[2], 10, 64)
	pending, err3 := strconv.ParseUint(part[3], 10, 31)
	if err1 != nil || err2 != nil || err3 != nil {
		return nil, false
	}
	j := &reloadJob{table: uint32(table), millis: millis, pending: int(pending)}
	if len(part) == fields {
		j.segment = part[4]
	}
	return j, true
}

// reloadProgress counts how many replicas of sealed segments already have the configured indexes.
type reloadProgress struct {
	total, done, failed int
	servers             map[string]bool // whether each server has finished
	silent              int             // servers that are not alive
	errors              []string
}

// maxReloadErrors limits the number of error messages in a reload status response.
const maxReloadErrors = 10

// reloadProgressOf compares the index layouts that servers report with the table's configured
// layout. If the segment name is empty, it covers the whole table.
func (h *Handlers) reloadProgressOf(r *http.Request, tab *pb.Table, segment string) *reloadProgress {
	p := &reloadProgress{servers: map[string]bool{}}
	segs := h.Cluster.State().TableSegments(tab.Id)
	observed := h.Liveness.ObserveSegments(r.Context(), segs)
	layouts := lookup.LayoutsOf(tab)
	for seg := range segs {
		if segment != "" && seg.Name != segment || !clusterstate.Visible(seg) || !lookup.HasFile(seg) {
			continue
		}
		want := layouts(seg.SchemaVersion)
		for _, id := range seg.Replicas {
			p.add(id, seg.Name, observed[id].LiveReport(seg.Name), want)
		}
	}
	for id := range p.servers {
		if !observed[id].Alive {
			p.silent++
		}
	}
	return p
}

// add counts one replica towards the progress of a reload. rep is the server's report on the
// replica, or nil if there is none. layout identifies the indexes that the replica should have.
func (p *reloadProgress) add(server, segment string, rep *pb.SegmentReport, layout string) {
	done := rep.GetState() == "ONLINE" && hasLayout(rep, layout)
	if all, known := p.servers[server]; !known || all {
		p.servers[server] = done
	}
	p.total++
	switch {
	case done:
		p.done++
	case rep.GetError() != "":
		p.failed++
		if len(p.errors) < maxReloadErrors {
			p.errors = append(p.errors, "segment "+segment+" on "+server+": "+rep.Error)
		}
	}
}

// hasLayout reports whether a replica needs no index rebuild. Either it was built with layout, the
// hash of the table's index config, or it is a remote segment that will not be rebuilt
// (LayoutUnchanged).
func hasLayout(rep *pb.SegmentReport, layout string) bool {
	return rep.Layout == layout || rep.Layout == clusterstate.LayoutUnchanged
}

// startReload builds the reload job for a request, and returns it with any warnings.
func (h *Handlers) startReload(r *http.Request, tab *pb.Table, segment string) (*reloadJob, *reloadProgress, []string, error) {
	force, err := httpapi.BoolParam(r, "forceDownload", false)
	if err != nil {
		return nil, nil, nil, err
	}
	var warnings []string
	if force {
		warnings = append(warnings, "forceDownload: has no effect: segment files are immutable and are downloaded again when their checksums do not match")
	}
	p := h.reloadProgressOf(r, tab, segment)
	j := &reloadJob{table: tab.Id, millis: h.Now().UnixMilli(), pending: p.total - p.done, segment: segment}
	return j, p, warnings, nil
}

func (h *Handlers) reloadTable(r *http.Request, tab *pb.Table) (any, error) {
	job, p, warnings, err := h.startReload(r, tab, "")
	if err != nil {
		return nil, err
	}
	// Pinot's status is a JSON document encoded as a string.
	status, err := json.Marshal(map[string]any{lookup.TypedName(tab): map[string]string{
		"numMessagesSent": strconv.Itoa(len(p.servers)), "reloadJobId": job.String(), "reloadJobMetaZKStorageStatus": "SUCCESS",
	}})
	return httpapi.Changed(string(status), warnings), err
}

func (h *Handlers) reloadSegment(r *http.Request) (any, error) {
	tab, seg, err := h.Resolve.Segment(r)
	if err != nil {
		return nil, err
	}
	if !lookup.HasFile(seg) {
		return nil, apierr.Conflict("segment %s is not sealed yet; its indexes are built when it is sealed", seg.Name)
	}
	job, p, warnings, err := h.startReload(r, tab, seg.Name)
	if err != nil {
		return nil, err
	}
	return httpapi.Changed(fmt.Sprintf("Submitted reload job id: %s, sent %d reload messages. Job meta ZK storage status: SUCCESS",
		job, len(p.servers)), warnings), nil
}

// ReloadState is Pinot's reload status plus error messages.
type ReloadState struct {
	Elapsed       float64           `json:"timeElapsedInMinutes"`
	Remaining     float64           `json:"estimatedTimeRemainingInMinutes"` // -1 means that there is no estimate
	Total         int               `json:"totalSegmentCount"`
	Done          int               `json:"successCount"`
	Failed        int               `json:"failureCount"`
	Servers       int               `json:"totalServersQueried"`
	SilentServers int               `json:"totalServerCallsFailed"`
	Errors        []string          `json:"errors"`
	Metadata      map[string]string `json:"metadata"`
}

func (h *Handlers) reloadStatus(r *http.Request) (any, error) {
	id := r.PathValue("jobId")
	job, ok := parseReloadJob(id)
	if !ok {
		return nil, apierr.NotFound("reload job %q does not exist", id)
	}
	tab := h.Cluster.State().Table(job.table)
	if tab == nil {
		return nil, apierr.NotFound("reload job %q does not exist: its table was deleted", id)
	}
	return job.state(tab, h.reloadProgressOf(r, tab, job.segment), h.Now()), nil
}

func (j *reloadJob) state(tab *pb.Table, p *reloadProgress, now time.Time) ReloadState {
	elapsed := max(now.Sub(time.UnixMilli(j.millis)).Minutes(), 0)
	s := ReloadState{
		Elapsed: elapsed, Remaining: -1, Total: p.total, Done: p.done, Failed: p.failed, Servers: len(p.servers), SilentServers: p.silent,
		Errors: append([]string{}, p.errors...),
		Metadata: map[string]string{
			"jobId": j.String(), "jobType": "RELOAD_ALL_SEGMENTS", "tableName": lookup.TypedName(tab),
			"submissionTimeMs": strconv.FormatInt(j.millis, 10), "messageCount": strconv.Itoa(len(p.servers)),
		},
	}
	if j.segment != "" {
		s.Metadata["jobType"], s.Metadata["segmentName"] = "RELOAD_SEGMENT", j.segment
	}
	left := p.total - p.done
	switch finished := j.pending - left; {
	case left == 0:
		s.Remaining = 0
	case finished > 0:
		s.Remaining = elapsed / float64(finished) * float64(left)
	}
	return s
}

type reloadNeed struct {
	Need    bool                  `json:"needReload"`
	Servers map[string]serverNeed `json:"serverToSegmentsCheckReloadList,omitempty"`
}

type serverNeed struct {
	Need   bool   `json:"needReload"`
	Server string `json:"instanceId"`
}

func (h *Handlers) needReload(r *http.Request, tab *pb.Table) (any, error) {
	verbose, err := httpapi.BoolParam(r, "verbose", false)
	if err != nil {
		return nil, err
	}
	p := h.reloadProgressOf(r, tab, "")
	out := reloadNeed{Need: p.done < p.total}
	if verbose {
		out.Servers = map[string]serverNeed{}
		for id, done := range p.servers {
			out.Servers[id] = serverNeed{!done, id}
		}
	}
	return out, nil
}
