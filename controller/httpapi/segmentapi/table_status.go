package segmentapi

import (
	"cmp"
	"math"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/status"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func (h *Handlers) statusRoutes() []httpapi.Route {
	const table, segments = "/tables/{table}", "/segments/{table}"
	typ := [][2]string{{"type", "realtime or offline"}}
	span := [][2]string{
		{"startTimestamp", "start time in epoch milliseconds, inclusive; default: unbounded"},
		{"endTimestamp", "end time in epoch milliseconds, exclusive; default: unbounded"},
		{"excludeOverlapping", "if true, exclude segments that are only partly in the range"},
	}
	return []httpapi.Route{
		{
			Method:  "GET",
			Path:    table + "/status",
			Summary: "Get the ingestion status of a table",
			Params:  typ,
			Out:     tableStatus{},
			Handle:  h.Resolve.ForTable(h.tableStatus),
		},
		{
			Method:  "GET",
			Path:    table + "/stats",
			Summary: "Get the creation time of a table",
			Params:  typ,
			Out:     tableStats{},
			Handle:  h.Resolve.ForTable(h.tableStats),
		},
		{
			Method:  "GET",
			Path:    table + "/segmentsStatus",
			Summary: "List segments with their status, which shows whether all, some or none of their replicas are serving queries",
			Params:  withPaging(typ...),
			Out:     []segmentStatus{},
			Handle:  h.Resolve.ForTable(h.segmentsStatus),
		},
		{
			Method:  "GET",
			Path:    "/debug/tables/{table}",
			Summary: "List the errors of a table by segment and server",
			Out:     []tableDebug{},
			Params:  withPaging(typ[0], [2]string{"verbosity", "0 lists only errors; 1 lists everything"}),
			Handle:  h.Resolve.ForTable(h.debugTable),
		},
		{
			Method:  "GET",
			Path:    "/debug/segments/{table}/{segment}",
			Summary: "Get the status of a segment on each server",
			Out:     []serverState{},
			Handle:  h.debugSegment,
		},
		{
			Method:  "GET",
			Path:    segments + "/metadata",
			Summary: "Get the metadata of all segments of a table",
			Params:  withPaging(typ...),
			Out:     map[string]map[string]string{},
			Handle:  h.Resolve.ForTable(h.allSegmentMetadata),
		},
		{
			Method:  "GET",
			Path:    segments + "/zkmetadata",
			Summary: "Get the metadata of all segments of a table",
			Params:  withPaging(typ...),
			Out:     map[string]map[string]string{},
			Handle:  h.Resolve.ForTable(h.allSegmentMetadata),
		},
		{
			Method:  "GET",
			Path:    segments + "/select",
			Summary: "List the segments with rows in a time range",
			Params:  withPaging(span...),
			Out:     []map[string][]string{},
			Handle:  h.selectSegments,
		},
		{
			Method:  "DELETE",
			Path:    segments + "/choose",
			Summary: "Delete the sealed segments that are entirely within a time range",
			Params:  span,
			Out:     rest.Change{},
			Handle:  h.deleteByTime,
		},
		{
			Method:  "GET",
			Path:    segments + "/crc",
			Summary: "Get the checksums of the sealed segments of a table",
			Params:  withPaging(),
			Out:     map[string]string{},
			Handle:  h.Resolve.ForTable(h.segmentChecksums),
		},
		{
			Method:  "POST",
			Path:    segments + "/delete",
			Summary: "Delete sealed segments",
			In:      []string{},
			Out:     rest.Change{},
			Handle:  h.Resolve.ForTable(h.deleteSegments),
		},
		{
			Method:  "DELETE",
			Path:    segments,
			Summary: "Delete all sealed segments of a table",
			Params:  typ,
			Out:     rest.Change{},
			Handle:  h.Resolve.ForTable(h.deleteAllSegments),
		},
		{
			Method:  "GET",
			Path:    table + "/badLLCSegmentsPerPartition",
			Summary: "List segments that no server is serving, by partition",
			Out:     map[string][]string{},
			Handle:  h.unservedByPartition,
		},
	}
}

type tableStatus struct {
	Ingestion ingestionStatus `json:"ingestionStatus"`
}

type ingestionStatus struct {
	State string `json:"ingestionState" enum:"HEALTHY,UNHEALTHY"`
	Error string `json:"errorMessage"`
}

func ingestionOf(problem string) ingestionStatus {
	if problem != "" {
		return ingestionStatus{"UNHEALTHY", problem}
	}
	return ingestionStatus{State: "HEALTHY"}
}

func (h *Handlers) tableStatus(r *http.Request, tab *pb.Table) (any, error) {
	return tableStatus{ingestionOf(h.Reporter.IngestionProblem(h.Cluster.State(), tab, status.StreamErrorsOf(h.Liveness.Observe(r.Context()))))}, nil
}

type tableStats struct {
	Offline  *tableCreation `json:"OFFLINE,omitempty"`
	Realtime *tableCreation `json:"REALTIME,omitempty"`
}

type tableCreation struct {
	Time string `json:"creationTime"`
}

func (h *Handlers) tableStats(_ *http.Request, tab *pb.Table) (any, error) {
	made := &tableCreation{time.UnixMicro(tab.CreatedMicros).UTC().Format(time.RFC3339)}
	if tab.Type == string(schema.Realtime) {
		return tableStats{Realtime: made}, nil
	}
	return tableStats{Offline: made}, nil
}

type segmentStatus struct {
	Segment string `json:"segmentName"`
	Status  string `json:"segmentStatus" enum:"GOOD,PARTIAL,BAD,UPDATING"`
}

// serverState is the desired and the reported state of a replica.
type serverState struct {
	Server   string `json:"serverName"`
	Ideal    string `json:"idealState"`
	External string `json:"externalView"`
	Error    string `json:"errorInfo,omitempty"`
}

// replicaStates returns a segment's replicas and its status: GOOD, UPDATING, PARTIAL or BAD.
func replicaStates(s *pb.Segment, observed map[string]members.Observation) (out []serverState, status string) {
	out = []serverState{}
	reports := members.ReportsOn(observed, s)
	served, loading := 0, false
	for _, id := range s.Replicas {
		st := serverState{Server: id, Ideal: helixState(s), External: "OFFLINE"}
		if !observed[id].Alive {
			st.Error = "the server is not sending heartbeats"
		}
		for _, rep := range reports {
			if rep.Instance == id {
				st.External, st.Error = observedState(rep.Report.State), rep.Report.Error
				loading = loading || rep.Report.State == "LOADING"
			}
		}
		if st.External == "ONLINE" || st.External == "CONSUMING" {
			served++
		}
		out = append(out, st)
	}
	switch {
	case served == len(s.Replicas) && served > 0:
		return out, "GOOD"
	case loading:
		return out, "UPDATING"
	case served > 0:
		return out, "PARTIAL"
	}
	return out, "BAD"
}

func (h *Handlers) segmentsStatus(r *http.Request, tab *pb.Table) (any, error) {
	page, err := segmentPage(r, h.Cluster.State().TableSegments(tab.Id), clusterstate.Visible, maxListed)
	if err != nil {
		return nil, err
	}
	observed := h.Liveness.ObserveSegments(r.Context(), page)
	out := []segmentStatus{}
	for s := range page {
		_, status := replicaStates(s, observed)
		out = append(out, segmentStatus{s.Name, status})
	}
	return out, nil
}

func (h *Handlers) debugSegment(r *http.Request) (any, error) {
	_, seg, err := h.Resolve.Segment(r)
	if err != nil {
		return nil, err
	}
	states, _ := replicaStates(seg, h.Liveness.ObserveSegments(r.Context(), slices.Values([]*pb.Segment{seg})))
	return states, nil
}

type segmentDebug struct {
	Segment string        `json:"segmentName"`
	Servers []serverState `json:"serverState"`
}

// tableDebug is Pinot's TableDebugInfo.
type tableDebug struct {
	Table     string          `json:"tableName"`
	Segments  int             `json:"numSegments"`
	Servers   int             `json:"numServers"`
	Brokers   int             `json:"numBrokers"`
	Ingestion ingestionStatus `json:"ingestionStatus"`
	Bytes     uint64          `json:"tableSizeInBytes"`
	Details   []segmentDebug  `json:"segmentDebugInfos"`
}

func (h *Handlers) debugTable(r *http.Request, tab *pb.Table) (any, error) {
	all := r.URL.Query().Get("verbosity") > "0"
	segs := h.Cluster.State().TableSegments(tab.Id)
	observed := h.Liveness.ObserveSegments(r.Context(), segs)
	info := h.Reporter.TableInfo(tab, observed)
	out := tableDebug{
		Table:    lookup.TypedName(tab),
		Segments: info.Segments,
		Bytes:    info.Bytes,
		Brokers:  len(h.Resolve.BrokersOf(r, clusterstate.BrokerTenant(tab))),
		Ingestion: ingestionOf(cmp.Or(h.Reporter.IngestionProblem(h.Cluster.State(), tab, status.StreamErrorsOf(observed)),
			status.Unserved(h.Cluster.State(), tab, observed))),
		Details: []segmentDebug{},
	}
	for range h.Cluster.State().Holds(tab.Id) {
		out.Servers++
	}
	isListed := func(s *pb.Segment) bool {
		_, status := replicaStates(s, observed)
		return clusterstate.Visible(s) && (all || status != "GOOD")
	}
	page, err := segmentPage(r, segs, isListed, maxListed)
	if err != nil {
		return nil, err
	}
	for s := range page {
		states, _ := replicaStates(s, observed)
		out.Details = append(out.Details, segmentDebug{s.Name, states})
	}
	return []tableDebug{out}, nil
}

func (h *Handlers) allSegmentMetadata(r *http.Request, tab *pb.Table) (any, error) {
	page, err := segmentPage(r, h.Cluster.State().TableSegments(tab.Id), clusterstate.Visible, maxDescribed)
	if err != nil {
		return nil, err
	}
	out := map[string]map[string]string{}
	for s := range page {
		out[s.Name] = metadataOf(tab, s)
	}
	return out, nil
}

// segmentsInRange returns the visible segments that overlap the requested time range or, if whole is set,
// are contained in it.
func (h *Handlers) segmentsInRange(r *http.Request, whole bool) (*pb.Table, []*pb.Segment, error) {
	tab, err := h.Resolve.Table(r)
	if err != nil {
		return nil, nil, err
	}
	def, err := clusterstate.DecodeTable(tab)
	if err != nil {
		return nil, nil, err
	}
	from, to := int64(math.MinInt64), int64(math.MaxInt64)
	for name, at := range map[string]*int64{"startTimestamp": &from, "endTimestamp": &to} {
		if text := r.URL.Query().Get(name); text != "" {
			ms, err := strconv.ParseInt(text, 10, 64)
			if err != nil || ms > math.MaxInt64/1000 || ms < math.MinInt64/1000 {
				return nil, nil, apierr.Invalid("parameter %s must be a number of milliseconds, not %q", name, text)
			}
			*at = ms * 1000
		}
	}
	var out []*pb.Segment
	for s := range h.Cluster.State().TableSegments(tab.Id) {
		oldest, newest, known := clusterstate.SegmentTimes(def, s)
		if clusterstate.Visible(s) && known && newest >= from && oldest < to && (!whole || oldest >= from && newest < to) {
			out = append(out, s)
		}
	}
	return tab, out, nil
}

func (h *Handlers) selectSegments(r *http.Request) (any, error) {
	whole, err := httpapi.BoolParam(r, "excludeOverlapping", false)
	if err != nil {
		return nil, err
	}
	tab, list, err := h.segmentsInRange(r, whole)
	if err != nil {
		return nil, err
	}
	return listNames(r, tab, slices.Values(list), nil)
}

func (h *Handlers) segmentChecksums(r *http.Request, tab *pb.Table) (any, error) {
	isSealed := func(s *pb.Segment) bool { return clusterstate.Visible(s) && lookup.HasFile(s) }
	page, err := segmentPage(r, h.Cluster.State().TableSegments(tab.Id), isSealed, maxListed)
	if err != nil {
		return nil, err
	}
	out := map[string]string{}
	for s := range page {
		out[s.Name] = strconv.FormatUint(uint64(s.Crc), 10)
	}
	return out, nil
}

func (h *Handlers) unservedByPartition(r *http.Request) (any, error) {
	tab, err := h.Resolve.RealtimeTable(r)
	if err != nil {
		return nil, err
	}
	segs := h.Cluster.State().TableSegments(tab.Id)
	observed := h.Liveness.ObserveSegments(r.Context(), segs)
	out := map[string][]string{}
	for p := range h.Cluster.State().TablePartitions(tab.Id) {
		for seg := range h.Cluster.State().PartitionSegments(tab.Id, p.Id) {
			if _, status := replicaStates(seg, observed); status == "BAD" && clusterstate.Visible(seg) {
				id := strconv.Itoa(int(p.Id))
				out[id] = append(out[id], seg.Name)
			}
		}
	}
	return out, nil
}
