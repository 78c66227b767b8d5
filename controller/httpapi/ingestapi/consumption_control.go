package ingestapi

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/tables"
	"github.com/alluviumdb/alluvium/internal/plural"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// consumptionRoutes returns the routes that control ingestion. They store the desired state, which
// the consumers of all replicas watch.
func (h *Handlers) consumptionRoutes() []httpapi.Route {
	const one = "/tables/{table}"
	comment := [2]string{"comment", "reason, shown by pauseStatus"}
	topics := [2]string{"topicIndices", "accepted for Pinot compatibility; must be 0"}
	from := [2]string{"consumeFrom", "lastConsumed (default), smallest, largest, a timestamp or offset:<position>; rewinding re-ingests and replaces rows"}
	parts := [2]string{"partitions", "comma-separated list, such as 0,3; default: all"}
	force := [2]string{"force", "if true, resume an upsert or dedup table although keys may then appear twice or rows may be missing"}
	return []httpapi.Route{
		{Method: "POST", Path: one + "/pauseConsumption", Summary: "Seal the consuming segments and pause ingestion", Out: pauseStatus{},
			Params: [][2]string{comment}, Handle: h.pauseConsumption},
		{Method: "POST", Path: one + "/resumeConsumption", Summary: "Resume a paused table or stopped partitions", Out: pauseStatus{},
			Params: [][2]string{from, parts, force}, Handle: h.resumeConsumption},
		{Method: "POST", Path: one + "/pauseTopicConsumption", Summary: "Pause ingestion from the table's topic; same as pauseConsumption", Out: pauseStatus{},
			Params: [][2]string{topics, comment}, Handle: h.ofTopic(h.pauseConsumption)},
		{
			Method:  "POST",
			Path:    one + "/resumeTopicConsumption",
			Summary: "Resume ingestion from the table's topic; same as resumeConsumption",
			Out:     pauseStatus{},
			Params:  [][2]string{topics, from},
			Handle:  h.ofTopic(h.resumeConsumption),
		},
		{
			Method:  "GET",
			Path:    one + "/pauseStatus",
			Summary: "Get the pause status of a table and its consuming segments",
			Out:     pauseStatus{},
			Handle:  h.getPauseStatus,
		},
		{Method: "POST", Path: one + "/forceCommit", Summary: "Seal consuming segments now", Out: forceCommit{}, Handle: h.forceCommit,
			Params: [][2]string{parts, {"segments", "consuming segment names, as an alternative to partitions"},
				{"batchSize", "accepted for Pinot compatibility; segments are always built one at a time"}}},
		{
			Method:  "GET",
			Path:    "/tables/forceCommitStatus/{jobId}",
			Literal: true,
			Summary: "Get the progress of a forceCommit",
			Out:     commitStatus{},
			Handle:  h.forceCommitStatus,
		},
		{
			Method: "POST",
			Path:   "/v1" + one + "/offsets",
			Summary: "Change the stream offsets of a table's partitions. Moving forward skips records. " +
				"Moving back ingests records again and replaces the existing rows",
			In:     moveRequest{},
			Out:    rest.MovePlan{},
			Params: [][2]string{{"dryRun", "if true, show the plan without applying it"}},
			Handle: h.postOffsets,
		},
	}
}

// pauseStatus is Pinot's PauseStatusDetails plus a description.
type pauseStatus struct {
	PauseFlag         bool     `json:"pauseFlag"`
	ConsumingSegments []string `json:"consumingSegments"` // still consuming, or holding unsealed rows
	ReasonCode        string   `json:"reasonCode,omitempty"`
	Comment           string   `json:"comment,omitempty"`
	Timestamp         string   `json:"timestamp,omitempty"`
	User              string   `json:"user,omitempty"`
	Description       string   `json:"description"`
}

// ofTopic adapts a table handler to Pinot's per-topic endpoint.
func (h *Handlers) ofTopic(f func(*http.Request) (any, error)) func(*http.Request) (any, error) {
	return func(r *http.Request) (any, error) {
		if v := r.URL.Query().Get("topicIndices"); strings.Trim(v, " 0,") != "" {
			return nil, apierr.Invalid("parameter topicIndices must be 0, not %q", v)
		}
		return f(r)
	}
}

func (h *Handlers) pauseConsumption(r *http.Request) (any, error) {
	tab, err := h.Resolve.RealtimeTable(r)
	if err != nil {
		return nil, err
	}
	cmd := &pb.PauseTable{TableId: tab.Id, Paused: true, Reason: r.URL.Query().Get("comment"), Code: state.PauseByHand}
	if _, err := h.Cluster.Propose(r.Context(), &pb.Command{Body: &pb.Command_PauseTable{PauseTable: cmd}}); err != nil {
		return nil, err
	}
	h.Log.Info("consumption paused", "table", tab.Name, "reason", cmd.Reason)
	return h.pauseStatusOf(r.Context(), tab.Id), nil
}

func (h *Handlers) getPauseStatus(r *http.Request) (any, error) {
	tab, err := h.Resolve.RealtimeTable(r)
	if err != nil {
		return nil, err
	}
	return h.pauseStatusOf(r.Context(), tab.Id), nil
}

// pauseStatusOf returns a table's pause status. A segment stops counting as consuming once all its
// live replicas have paused.
func (h *Handlers) pauseStatusOf(ctx context.Context, tableID uint32) pauseStatus {
	st := h.Cluster.State()
	tab := st.Table(tableID)
	rests := clusterstate.PauseOf(tab)
	out := pauseStatus{PauseFlag: rests != nil, ConsumingSegments: []string{}, Description: "table " + tab.GetName() + " is consuming"}
	observed := h.Liveness.Observe(ctx)
	replicaStopped := map[string]bool{} // keyed by segment name and server ID
	committingStream := false           // whether any server is still committing stream records as transactions
	for _, con := range members.ConsumersOf(observed, tableID) {
		r := con.Report
		stopped := r.State == "PAUSED" || r.State == "STOPPED_GAP"
		replicaStopped[r.Segment+" "+con.Server] = stopped
		committingStream = committingStream || members.IsFeederReport(r) && !stopped && r.State != "ENDED"
	}
	reads := func(seg *pb.Segment) bool { // whether a replica may still append rows
		if schema.IsWritePartition(seg.Partition) && out.PauseFlag && tab.Disabled == nil {
			// This segment receives both stream records and SQL writes, and stays open because a
			// pause does not stop SQL writes. Report it as consuming only while a server is still
			// committing stream records.
			return committingStream
		}
		return !out.PauseFlag || slices.ContainsFunc(seg.Replicas, func(id string) bool { return !replicaStopped[seg.Name+" "+id] && observed[id].Alive })
	}
	for seg := range st.TableSegments(tableID) {
		if seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING && reads(seg) {
			out.ConsumingSegments = append(out.ConsumingSegments, seg.Name)
		}
	}
	if out.PauseFlag {
		out.ReasonCode, out.Comment, out.User = cmp.Or(rests.Code, state.PauseByHand), rests.Reason, rests.User
		out.Timestamp = time.UnixMicro(rests.TimeMicros).UTC().Format(time.RFC3339)
		out.Description = clusterstate.Paused(tab.Name, rests)
	}
	return out
}

// resumeConsumption resumes a paused table or stopped partitions. With consumeFrom, a paused
// table's offsets are moved first.
func (h *Handlers) resumeConsumption(r *http.Request) (any, error) {
	tab, err := h.Resolve.RealtimeTable(r)
	if err != nil {
		return nil, err
	}
	from, err := pinotconf.ParseResume(r.URL.Query().Get("consumeFrom"))
	if err != nil {
		return nil, apierr.Invalid("parameter consumeFrom: %v", err)
	}
	wanted, err := partitionNumbers(r.URL.Query().Get("partitions"))
	if err != nil {
		return nil, err
	}
	force, err := httpapi.BoolParam(r, "force", false)
	if err != nil {
		return nil, err
	}
	// The caller may only mean to end a pause of its own, during which the cluster has paused the table too.
	if state.NeedsDecision(tab.Pause) && !force {
		return nil, apierr.Conflict("%s", clusterstate.Paused(tab.Name, tab.Pause))
	}
	if tab.Pause != nil {
		return h.resumeTable(r.Context(), tab, from, wanted)
	}
	stopped, err := h.resumeStopped(r.Context(), tab, from, wanted)
	if err != nil {
		return nil, err
	}
	out := h.pauseStatusOf(r.Context(), tab.Id)
	out.Description = "table " + tab.Name + " has no stopped partitions; nothing was changed"
	if len(stopped) > 0 {
		out.Description = fmt.Sprintf("partitions %s resume from %s; skipped records are listed in system.ingestion_gaps", strings.Join(stopped, ", "), from)
	}
	return out, nil
}

// resumeStopped requests that stopped partitions resume, and returns their names.
func (h *Handlers) resumeStopped(ctx context.Context, tab *pb.Table, from string, wanted []uint32) (names []string, err error) {
	cmd := &pb.ResumePartitions{TableId: tab.Id, From: from}
	for p := range h.Cluster.State().TablePartitions(tab.Id) {
		// Skip partitions that hold SQL writes. Such a partition stops when its servers have lost
		// writes, and resuming it makes the loss permanent. The operator must confirm that by
		// deleting the segment with lost=true.
		if p.Stop != nil && !schema.IsWritePartition(p.Id) && (len(wanted) == 0 || slices.Contains(wanted, p.Id)) {
			names, cmd.Partitions = append(names, p.Name), append(cmd.Partitions, p.Id)
		}
	}
	if len(names) == 0 {
		return nil, nil
	}
	_, err = h.Cluster.Propose(ctx, &pb.Command{Body: &pb.Command_ResumePartitions{ResumePartitions: cmd}})
	return names, err
}

func (h *Handlers) resumeTable(ctx context.Context, tab *pb.Table, from string, wanted []uint32) (any, error) {
	if len(wanted) > 0 {
		return nil, apierr.Invalid("cannot resume individual partitions while the whole table %q is paused: omit the partitions parameter", tab.Name)
	}
	note := ""
	if from != pinotconf.ResumeLast {
		plan, err := h.Offsets.Move(ctx, tab, h.activePartitions(tab, from), false)
		if err != nil {
			return nil, err
		}
		note = fmt.Sprintf("; %d %s from %s", len(plan.Moves), plural.Form(len(plan.Moves), "partition resumes", "partitions resume"), from)
		note = tables.WithPurgeWarning(note, plan)
	}
	if _, err := h.resumeStopped(ctx, tab, from, nil); err != nil {
		return nil, err
	}
	cmd := &pb.PauseTable{TableId: tab.Id, Code: tab.Pause.Code} // a pause for another reason may have replaced this one
	if _, err := h.Cluster.Propose(ctx, &pb.Command{Body: &pb.Command_PauseTable{PauseTable: cmd}}); err != nil {
		return nil, err
	}
	if pause := h.Cluster.State().Table(tab.Id).GetPause(); state.NeedsDecision(pause) && pause.Code != cmd.Code {
		return nil, apierr.Conflict("%s", clusterstate.Paused(tab.Name, pause))
	}
	h.Log.Info("consumption resumed", "table", tab.Name, "from", from)
	out := h.pauseStatusOf(ctx, tab.Id)
	out.Description = "resumed ingestion of table " + tab.Name + note
	return out, nil
}

// activePartitions returns a map that assigns the stream position given by at to every active
// partition. With transactional ingestion, it includes the closed shards if they can have records after at.
func (h *Handlers) activePartitions(tab *pb.Table, at string) map[uint32]string {
	out := map[uint32]string{}
	if positions := h.Offsets.TransactionalPartitions(tab); len(positions) > 0 {
		for id, p := range positions {
			if !p.Done || at != "largest" && !strings.HasPrefix(at, "offset:") {
				out[id] = at
			}
		}
		return out
	}
	for p := range h.Cluster.State().TablePartitions(tab.Id) {
		if p.Stop == nil && p.Opened && !p.Done {
			out[p.Id] = at
		}
	}
	return out
}

func partitionNumbers(list string) ([]uint32, error) {
	var out []uint32
	for _, text := range httpapi.SplitList(list) {
		n, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return nil, apierr.Invalid("parameter partitions: %q is not a partition number", text)
		}
		out = append(out, uint32(n))
	}
	return out, nil
}

// moveRequest is the body of a request to move offsets.
type moveRequest struct {
	// To is smallest, largest, a timestamp or offset:<position>.
	To         string   `json:"to,omitempty"`
	Partitions []uint32 `json:"partitions,omitempty"` // partitions whose offsets move; default: all
	// Offsets maps partition numbers to stream positions, overriding To for those partitions.
	Offsets map[string]string `json:"offsets,omitempty"`
}

func (h *Handlers) postOffsets(r *http.Request) (any, error) {
	tab, err := h.Resolve.RealtimeTable(r)
	if err != nil {
		return nil, err
	}
	dryRun, err := httpapi.BoolParam(r, "dryRun", false)
	if err != nil {
		return nil, err
	}
	var req moveRequest
	if err := httpapi.ReadJSON(r, &req); err != nil {
		return nil, err
	}
	wanted, err := h.positions(tab, &req)
	if err != nil {
		return nil, err
	}
	plan, err := h.Offsets.Move(r.Context(), tab, wanted, dryRun)
	if err != nil {
		return nil, err
	}
	return *plan, nil
}

// positions returns the requested position of each partition.
func (h *Handlers) positions(tab *pb.Table, req *moveRequest) (map[uint32]string, error) {
	out := map[uint32]string{}
	put := func(id uint32, at string) error {
		at, err := pinotconf.ParseResume(at)
		switch {
		case err != nil:
			return apierr.Invalid("partition %d: %v", id, err)
		case at == pinotconf.ResumeLast:
			return apierr.Invalid("partition %d: lastConsumed is not a valid target when moving an offset; specify another position", id)
		case h.Offsets.TransactionalPartitions(tab)[id] == nil && h.Cluster.State().Partition(tab.Id, id) == nil:
			return apierr.NotFound("table %q has no partition %d", tab.Name, id)
		}
		out[id] = at
		return nil
	}
	if req.To != "" && len(req.Partitions) == 0 {
		for id := range h.activePartitions(tab, req.To) {
			if err := put(id, req.To); err != nil {
				return nil, err
			}
		}
	}
	for _, id := range req.Partitions {
		if err := put(id, req.To); err != nil {
			return nil, err
		}
	}
	for text, at := range req.Offsets {
		id, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return nil, apierr.Invalid("offsets: %q is not a partition number", text)
		}
		if err := put(uint32(id), at); err != nil {
			return nil, err
		}
	}
	if len(out) == 0 {
		return nil, apierr.Invalid(`no position specified: use, for example, {"to":"smallest"} or {"offsets":{"0":"offset:1000"}}`)
	}
	return out, nil
}

type forceCommit struct {
	Status   string   `json:"forceCommitStatus"`
	Job      string   `json:"forceCommitJobId"`
	Stored   string   `json:"jobMetaZKWriteStatus"`
	Warnings []string `json:"warnings"`
}

func (h *Handlers) forceCommit(r *http.Request) (any, error) {
	tab, err := h.Resolve.Table(r)
	if err == nil && h.Cluster.State().Partition(tab.Id, clusterstate.WritePartition) == nil {
		tab, err = h.Resolve.RealtimeTable(r)
	}
	if err != nil {
		return nil, err
	}
	q := r.URL.Query()
	parts, err := partitionNumbers(q.Get("partitions"))
	if err != nil {
		return nil, err
	}
	for _, name := range httpapi.SplitList(q.Get("segments")) {
		seg := h.Cluster.State().Segment(name)
		if seg == nil || seg.TableId != tab.Id || seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING {
			return nil, apierr.NotFound("table %q has no consuming segment %q", tab.Name, name)
		}
		parts = append(parts, seg.Partition)
	}
	out := forceCommit{Status: "SUCCESS", Stored: "SUCCESS", Warnings: []string{}}
	if q.Get("batchSize") != "" {
		out.Warnings = append(out.Warnings, "batchSize: has no effect: servers build segments one at a time")
	}
	now := h.Now()
	res, err := h.Cluster.Propose(r.Context(), &pb.Command{Key: proposer.NewKey(), TimeMicros: now.UnixMicro(),
		Body: &pb.Command_CommitSegments{CommitSegments: &pb.CommitSegments{TableId: tab.Id, Partitions: parts}}})
	if err != nil {
		return nil, err
	}
	out.Job = fmt.Sprintf("forceCommit.%d.%d.%d", tab.Id, res.Index, now.UnixMilli())
	return out, nil
}

type commitStatus struct {
	Job       string   `json:"jobId"`
	Type      string   `json:"jobType"`
	Table     string   `json:"tableName"`
	Submitted string   `json:"submissionTimeMs"`
	Segments  []string `json:"segmentsForceCommitted"`
	Total     int      `json:"totalSegmentsToBeCommitted"`
	Left      int      `json:"numberOfSegmentsYetToBeCommitted"`
	Waiting   []string `json:"segmentsYetToBeCommitted"`
}

// forceCommitStatus reports the progress of a forceCommit request. No job is stored for such a
// request: the job ID encodes its log index, and the affected segments record the same index.
func (h *Handlers) forceCommitStatus(r *http.Request) (any, error) {
	id := r.PathValue("jobId")
	var table uint32
	var index uint64
	var millis int64
	if n, err := fmt.Sscanf(id, "forceCommit.%d.%d.%d", &table, &index, &millis); n != 3 || err != nil {
		return nil, apierr.NotFound("forceCommit job %q does not exist", id)
	}
	tab := h.Cluster.State().Table(table)
	if tab == nil {
		return nil, apierr.NotFound("forceCommit job %q does not exist: its table was deleted", id)
	}
	out := commitStatus{Job: id, Type: "FORCE_COMMIT", Table: lookup.TypedName(tab), Submitted: strconv.FormatInt(millis, 10),
		Segments: []string{}, Waiting: []string{}}
	for _, seg := range h.Cluster.State().CommitJob(table, index) {
		out.Segments = append(out.Segments, seg.Name)
		if !lookup.HasFile(seg) {
			out.Waiting = append(out.Waiting, seg.Name)
		}
	}
	out.Total, out.Left = len(out.Segments), len(out.Waiting)
	return out, nil
}
