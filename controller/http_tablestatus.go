package controller

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/jsontext"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func (h *segmentapiService) statusRoutes() []route {
	const table, segments = "/tables/{table}", "/segments/{table}"
	typ := [][2]string{{"type", "realtime or offline"}}
	span := [][2]string{{"startTimestamp", "start time in epoch milliseconds, inclusive; default: unbounded"}, {"endTimestamp", "end time in epoch milliseconds, exclusive; default: unbounded"},
		{"excludeOverlapping", "if true, exclude segments that are only partly in the range"}}
	return []route{
		{method: "GET", path: table + "/status", summary: "Get the ingestion status of a table", params: typ, out: tableStatus{}, handle: h.tableStatus},
		{method: "GET", path: table + "/stats", summary: "Get the creation time of a table", params: typ, out: tableStats{}, handle: h.tableStats},
		{method: "GET", path: table + "/segmentsStatus", summary: "List segments by whether all, some or none of their replicas are serving", params: typ,
			out: []segmentStatus{}, handle: h.segmentsStatus},
		{method: "GET", path: "/debug/tables/{table}", summary: "List the errors of a table by segment and server", out: []tableDebug{},
			params: [][2]string{{"type", "realtime or offline"}, {"verbosity", "0 lists only errors; 1 lists everything"}}, handle: h.debugTable},
		{method: "GET", path: "/debug/segments/{table}/{segment}", summary: "Get the status of a segment on each server", out: []serverState{}, handle: h.debugSegment},
		{method: "GET", path: segments + "/metadata", summary: "Get the metadata of all segments of a table", params: typ, out: map[string]map[string]string{}, handle: h.allSegmentMetadata},
		{method: "GET", path: segments + "/zkmetadata", summary: "Get the metadata of all segments of a table", params: typ, out: map[string]map[string]string{}, handle: h.allSegmentMetadata},
		{method: "GET", path: segments + "/select", summary: "List the segments with rows in a time range", params: span, out: []map[string][]string{}, handle: h.selectSegments},
		{method: "DELETE", path: segments + "/choose", summary: "Delete the sealed segments that are entirely within a time range", params: span, out: change{}, handle: h.deleteChosen},
		{method: "GET", path: segments + "/crc", summary: "Get the checksums of the sealed segments of a table", out: map[string]string{}, handle: h.segmentChecksums},
		{method: "POST", path: segments + "/delete", summary: "Delete sealed segments", in: []string{}, out: change{}, handle: h.deleteSegments},
		{method: "DELETE", path: segments, summary: "Delete all sealed segments of a table", params: typ, out: change{}, handle: h.deleteAllSegments},
		{method: "GET", path: table + "/badLLCSegmentsPerPartition", summary: "List segments that no server is serving, by partition", out: map[string][]string{}, handle: h.unservedByPartition},
	}
}

func (h *placementapiService) liveBrokersByTable(r *http.Request) (any, error) {
	wanted := splitList(r.URL.Query().Get("tables"))
	observed := h.Liveness.observed(r.Context())
	out := map[string][]broker{}
	add := func(tenant string, names ...string) {
		if len(wanted) > 0 && !slices.ContainsFunc(names, func(name string) bool { return slices.Contains(wanted, name) }) {
			return
		}
		live := slices.DeleteFunc(h.Resolve.brokersOf(r, tenant), func(b broker) bool { return !observed[b.Instance].alive })
		for _, name := range names {
			out[name] = live
		}
	}
	for t := range h.Cluster.State().Tables() {
		add(api.BrokerTenant(t), t.Name, typedName(t))
	}
	for name, tenant := range h.logicalTenants() {
		add(tenant, name)
	}
	return out, nil
}

// instancesOfType is Pinot's list of instances by table type.
type instancesOfType struct {
	Type      string   `json:"tableType"`
	Instances []string `json:"instances"`
}

type tableInstances struct {
	Table   string            `json:"tableName"`
	Brokers []instancesOfType `json:"brokers"`
	Servers []instancesOfType `json:"server"`
}

func (h *placementapiService) tableInstances(r *http.Request) (any, error) {
	tab, err := h.Resolve.table(r)
	if err != nil {
		return nil, err
	}
	servers := []string{}
	for s := range h.Cluster.State().TableSegments(tab.Id) {
		servers = append(servers, s.Replicas...)
	}
	slices.Sort(servers)
	return tableInstances{tab.Name, []instancesOfType{{tab.Type, brokerNames(h.Resolve.brokersOf(r, api.BrokerTenant(tab)))}},
		[]instancesOfType{{tab.Type, slices.Compact(servers)}}}, nil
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

func (h *segmentapiService) tableStatus(r *http.Request) (any, error) {
	tab, err := h.Resolve.table(r)
	if err != nil {
		return nil, err
	}
	return tableStatus{ingestionOf(h.Reporter.problemOf(h.Cluster.State(), tab, streamFaultsOf(h.Liveness.observed(r.Context()))))}, nil
}

type tableStats struct {
	Offline  *tableCreation `json:"OFFLINE,omitempty"`
	Realtime *tableCreation `json:"REALTIME,omitempty"`
}

type tableCreation struct {
	Time string `json:"creationTime"`
}

func (h *segmentapiService) tableStats(r *http.Request) (any, error) {
	tab, err := h.Resolve.table(r)
	if err != nil {
		return nil, err
	}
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

// statesOf returns a segment's replicas and its status: GOOD, UPDATING, PARTIAL or BAD.
func statesOf(s *pb.Segment, reports []observedReport, observed map[string]observation) (out []serverState, status string) {
	out = []serverState{}
	served, loading := 0, false
	for _, id := range s.Replicas {
		st := serverState{Server: id, Ideal: helixState(s), External: "OFFLINE"}
		if !observed[id].alive {
			st.Error = "the server is not sending heartbeats"
		}
		for _, rep := range reports {
			if rep.instance == id {
				st.External, st.Error = observedState(rep.report.State), rep.report.Error
				loading = loading || rep.report.State == "LOADING"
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

func (h *segmentapiService) segmentsStatus(r *http.Request) (any, error) {
	tab, err := h.Resolve.table(r)
	if err != nil {
		return nil, err
	}
	observed := h.Liveness.observed(r.Context())
	reported := reportsOf(observed)
	out := []segmentStatus{}
	for s := range h.Cluster.State().TableSegments(tab.Id) {
		if api.Visible(s) {
			_, status := statesOf(s, reported[s.Name], observed)
			out = append(out, segmentStatus{s.Name, status})
		}
	}
	return out, nil
}

func (h *segmentapiService) debugSegment(r *http.Request) (any, error) {
	_, seg, err := h.Resolve.segment(r)
	if err != nil {
		return nil, err
	}
	observed := h.Liveness.observed(r.Context())
	states, _ := statesOf(seg, reportsOf(observed)[seg.Name], observed)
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

func (h *segmentapiService) debugTable(r *http.Request) (any, error) {
	tab, err := h.Resolve.table(r)
	if err != nil {
		return nil, err
	}
	all := r.URL.Query().Get("verbosity") > "0"
	observed := h.Liveness.observed(r.Context())
	reported := reportsOf(observed)
	info := h.Reporter.tableInfo(tab, reported)
	out := tableDebug{Table: typedName(tab), Segments: info.Segments, Bytes: info.Bytes, Brokers: len(h.Resolve.brokersOf(r, api.BrokerTenant(tab))),
		Ingestion: ingestionOf(cmp.Or(h.Reporter.problemOf(h.Cluster.State(), tab, streamFaultsOf(observed)), unserved(h.Cluster.State(), tab, observed))), Details: []segmentDebug{}}
	servers := map[string]bool{}
	for s := range h.Cluster.State().TableSegments(tab.Id) {
		if !api.Visible(s) {
			continue
		}
		states, status := statesOf(s, reported[s.Name], observed)
		for _, st := range states {
			servers[st.Server] = true
		}
		if all || status != "GOOD" {
			out.Details = append(out.Details, segmentDebug{s.Name, states})
		}
	}
	out.Servers = len(servers)
	return []tableDebug{out}, nil
}

func (h *segmentapiService) allSegmentMetadata(r *http.Request) (any, error) {
	tab, err := h.Resolve.table(r)
	if err != nil {
		return nil, err
	}
	out := map[string]map[string]string{}
	for s := range h.Cluster.State().TableSegments(tab.Id) {
		if api.Visible(s) {
			out[s.Name] = metadataOf(tab, s)
		}
	}
	return out, nil
}

// chosen returns the visible segments that overlap the requested time range or, if whole is set,
// are contained in it.
func (h *segmentapiService) chosen(r *http.Request, whole bool) (*pb.Table, []*pb.Segment, error) {
	tab, err := h.Resolve.table(r)
	if err != nil {
		return nil, nil, err
	}
	def, err := api.DecodeTable(tab)
	if err != nil {
		return nil, nil, err
	}
	from, to := int64(math.MinInt64), int64(math.MaxInt64)
	for name, at := range map[string]*int64{"startTimestamp": &from, "endTimestamp": &to} {
		if text := r.URL.Query().Get(name); text != "" {
			ms, err := strconv.ParseInt(text, 10, 64)
			if err != nil || ms > math.MaxInt64/1000 || ms < math.MinInt64/1000 {
				return nil, nil, invalid("parameter %s must be a number of milliseconds, not %q", name, text)
			}
			*at = ms * 1000
		}
	}
	var out []*pb.Segment
	for s := range h.Cluster.State().TableSegments(tab.Id) {
		oldest, newest, known := api.SegmentTimes(def, s)
		if api.Visible(s) && known && newest >= from && oldest < to && (!whole || oldest >= from && newest < to) {
			out = append(out, s)
		}
	}
	return tab, out, nil
}

func (h *segmentapiService) selectSegments(r *http.Request) (any, error) {
	whole, err := boolParam(r, "excludeOverlapping", false)
	if err != nil {
		return nil, err
	}
	tab, list, err := h.chosen(r, whole)
	if err != nil {
		return nil, err
	}
	names := []string{}
	for _, s := range list {
		names = append(names, s.Name)
	}
	return []map[string][]string{{tab.Type: names}}, nil
}

// deleteChosen deletes segments by time. It requires a bound, to avoid emptying the table by
// accident.
func (h *segmentapiService) deleteChosen(r *http.Request) (any, error) {
	q := r.URL.Query()
	if q.Get("startTimestamp") == "" && q.Get("endTimestamp") == "" {
		return nil, invalid("startTimestamp or endTimestamp is missing")
	}
	if v, err := boolParam(r, "excludeOverlapping", true); err != nil || !v {
		return nil, invalid("excludeOverlapping must be true: otherwise rows outside the range would be deleted")
	}
	tab, list, err := h.chosen(r, true)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, s := range list {
		if hasFile(s) {
			names = append(names, s.Name)
		}
	}
	return h.dropSegments(r, tab, names)
}

func (h *segmentapiService) segmentChecksums(r *http.Request) (any, error) {
	tab, err := h.Resolve.table(r)
	if err != nil {
		return nil, err
	}
	out := map[string]string{}
	for s := range h.Cluster.State().TableSegments(tab.Id) {
		if api.Visible(s) && hasFile(s) {
			out[s.Name] = metadataOf(tab, s)["segment.crc"]
		}
	}
	return out, nil
}

func (h *segmentapiService) deleteSegments(r *http.Request) (any, error) {
	tab, err := h.Resolve.table(r)
	if err != nil {
		return nil, err
	}
	b, err := readBody(r)
	if err != nil {
		return nil, err
	}
	var names []string
	if err := json.Unmarshal(b, &names); err != nil {
		return nil, invalid("request body must be a list of names: %s", jsontext.Explain(err))
	}
	for i, name := range names {
		s := segmentCalled(h.Cluster.State(), tab, name)
		if s == nil {
			return nil, notFound("table %q has no segment %q; nothing was deleted", tab.Name, name)
		}
		names[i] = s.Name
	}
	return h.dropSegments(r, tab, names)
}

func (h *segmentapiService) deleteAllSegments(r *http.Request) (any, error) {
	tab, err := h.Resolve.table(r)
	if err != nil {
		return nil, err
	}
	var names []string
	for s := range h.Cluster.State().TableSegments(tab.Id) {
		if api.Visible(s) && hasFile(s) {
			names = append(names, s.Name)
		}
	}
	return h.dropSegments(r, tab, names)
}

// dropSegments deletes segments atomically.
func (h *segmentapiService) dropSegments(r *http.Request, tab *pb.Table, names []string) (any, error) {
	if err := oldestFirst(h.Cluster.State(), tab, names); err != nil {
		return nil, err
	}
	del := &pb.DeleteSegments{TableId: tab.Id, Segments: names, Reason: "deleted manually", Keep: true}
	if _, err := h.Cluster.propose(r.Context(), &pb.Command{Key: newKey(), Body: &pb.Command_DeleteSegments{DeleteSegments: del}}); err != nil {
		return nil, err
	}
	h.Log.Info("segments deleted manually", "table", tab.Name, "segments", len(names))
	return changed(fmt.Sprintf("Deleted %d segments of %s", len(names), typedName(tab)), nil), nil
}

type schemaInfo struct {
	Name       string `json:"schemaName"`
	Dimensions int    `json:"numDimensionFields"`
	DateTimes  int    `json:"numDateTimeFields"`
	Metrics    int    `json:"numMetricFields"`
	Complex    int    `json:"numComplexFields"`
}

type schemasInfo struct {
	Schemas []schemaInfo `json:"schemasInfo"`
	Missing []string     `json:"uncachedSchemas"`
}

func (h *tableapiService) schemasInfo(*http.Request) (any, error) {
	out := schemasInfo{[]schemaInfo{}, []string{}}
	for doc := range h.Cluster.State().Schemas() {
		s, _, err := schema.ParsePinotSchema(doc.Json)
		if err != nil {
			out.Missing = append(out.Missing, doc.Name)
			continue
		}
		info := schemaInfo{Name: s.Name}
		for i := range s.Fields {
			*[]*int{&info.Dimensions, &info.Metrics, &info.DateTimes}[s.Fields[i].Role]++
		}
		out.Schemas = append(out.Schemas, info)
	}
	return out, nil
}

func (h *tableapiService) tuneTableConfigs(r *http.Request) (any, error) {
	list, err := h.combinedOf(r)
	if err != nil {
		return nil, err
	}
	doc := combined{TableName: list[0].name, Schema: list[0].schemaJSON}
	for _, d := range list {
		if d.typ == schema.Realtime {
			doc.Realtime = d.configJSON
		} else {
			doc.Offline = d.configJSON
		}
	}
	return doc, nil
}

type instanceIDs struct {
	Instances []string `json:"instances"`
}

func (h *placementapiService) liveInstances(r *http.Request) (any, error) {
	out := instanceIDs{[]string{}}
	observed := h.Liveness.observed(r.Context())
	for in := range h.Cluster.State().Instances() {
		if observed[in.Id].alive {
			out.Instances = append(out.Instances, in.Id)
		}
	}
	return out, nil
}
