package segmentapi

import (
	"fmt"
	"iter"
	"net/http"
	"strconv"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func (h *Handlers) segmentRoutes() []httpapi.Route {
	paged := withPaging([2]string{"type", "realtime or offline"})
	const table, segments = "/tables/{table}", "/segments/{table}"
	return []httpapi.Route{
		{
			Method:  "GET",
			Path:    table + "/size",
			Summary: "Get the size of a table",
			Params:  withPaging(),
			Out:     tableSize{},
			Handle:  h.Resolve.ForTable(h.tableSize),
		},
		{
			Method:  "GET",
			Path:    table + "/idealstate",
			Summary: "Get the desired placement of each segment (ideal state)",
			Params:  paged,
			Out:     statesByType{},
			Handle:  h.Resolve.ForTable(h.idealState),
		},
		{
			Method:  "GET",
			Path:    table + "/externalview",
			Summary: "Get the actual placement of each segment (external view)",
			Params:  paged,
			Out:     statesByType{},
			Handle:  h.Resolve.ForTable(h.externalView),
		},
		{
			Method:  "GET",
			Path:    table + "/consumingSegmentsInfo",
			Summary: "Get the offsets and lag of consuming segments",
			Out:     consumingSegments{},
			Handle:  h.Resolve.ForTable(h.consumingInfo),
		},
		{
			Method:  "GET",
			Path:    segments,
			Summary: "List the segments of a table",
			Params:  paged,
			Out:     []map[string][]string{},
			Handle:  h.Resolve.ForTable(h.listSegments),
		},
		{
			Method:  "GET",
			Path:    segments + "/servers",
			Summary: "List segments by server",
			Params:  paged,
			Out:     []serverSegments{},
			Handle:  h.Resolve.ForTable(h.segmentServers),
		},
		{Method: "GET", Path: segments + "/{segment}/metadata", Summary: "Get the metadata of a segment", Out: map[string]string{}, Handle: h.segmentMetadata},
		{Method: "DELETE", Path: segments + "/{segment}", Summary: "Delete a sealed segment", Out: rest.Change{}, Handle: h.removeSegment,
			Params: [][2]string{{"lost", "if true, abandon a segment whose rows are unrecoverable and record the gap"}}},
		{
			Method:  "GET",
			Path:    "/v1/tables/{table}/segments",
			Summary: "List the segments of a table with their desired and observed state",
			Out:     SegmentList{},
			Handle:  h.Resolve.ForTable(h.v1Segments),
			Params: [][2]string{
				{"search", "filter by words in the name"},
				{"status", "filter by status, such as CONSUMING"},
				{"faulty", "if true, list only segments that are missing or failing on a server"},
				{"sort", "sort key: name, rows, bytes, created or time; prefix with - for descending order"},
				{"offset", "number of results to skip"},
				{"limit", "maximum number of segments; 1000 by default, 0 for all"},
			},
		},
	}
}

type segmentSize struct {
	Reported  uint64 `json:"reportedSizeInBytes"`
	Estimated uint64 `json:"estimatedSizeInBytes"`
}

// segmentSizes holds the total and per-segment sizes of an OFFLINE or REALTIME table.
type segmentSizes struct {
	Reported  uint64                 `json:"reportedSizeInBytes"`
	Estimated uint64                 `json:"estimatedSizeInBytes"`
	Missing   int                    `json:"missingSegments"`
	Segments  map[string]segmentSize `json:"segments"`
}

type tableSize struct {
	Table     string        `json:"tableName"`
	Reported  uint64        `json:"reportedSizeInBytes"`
	Estimated uint64        `json:"estimatedSizeInBytes"`
	Realtime  *segmentSizes `json:"realtimeSegments"`
	Offline   *segmentSizes `json:"offlineSegments"`
}

func (h *Handlers) tableSize(r *http.Request, tab *pb.Table) (any, error) {
	all := h.Cluster.State().TableSegments(tab.Id)
	page, err := segmentPage(r, all, clusterstate.Visible, maxListed)
	if err != nil {
		return nil, err
	}
	observed := h.Liveness.ObserveSegments(r.Context(), all)
	sizeOf := func(s *pb.Segment) uint64 {
		size := s.Bytes
		for _, rep := range members.ReportsOn(observed, s) {
			size = max(size, rep.Report.Bytes)
		}
		return size
	}
	var total uint64 // of the whole table, whatever the page
	for s := range all {
		if clusterstate.Visible(s) {
			total += sizeOf(s)
		}
	}
	segs := map[string]segmentSize{}
	for s := range page {
		size := sizeOf(s)
		segs[s.Name] = segmentSize{size, size}
	}
	part := &segmentSizes{total, total, 0, segs}
	out := tableSize{Table: tab.Name, Reported: total, Estimated: total}
	if tab.Type == string(schema.Realtime) {
		out.Realtime = part
	} else {
		out.Offline = part
	}
	return out, nil
}

// consumingSegments is Pinot's ConsumingSegmentsInfoMap.
type consumingSegments struct {
	Silent     int                       `json:"serversFailingToRespond"`
	Unreadable int                       `json:"serversUnparsableRespond"`
	Segments   map[string][]consumerInfo `json:"_segmentToConsumingInfoMap"`
}

// consumerInfo is a server's report on a consuming segment. Its maps are keyed by partition.
type consumerInfo struct {
	Server  string            `json:"serverName"`
	State   string            `json:"consumerState"`
	Offsets map[string]string `json:"partitionToOffsetMap"`
	Info    offsetInfo        `json:"partitionOffsetInfo"`
}

type offsetInfo struct {
	Current map[string]string `json:"currentOffsetsMap"`
	Latest  map[string]string `json:"latestUpstreamOffsetMap"`
	Lag     map[string]string `json:"recordsLagMap"`
	LagTime map[string]string `json:"availabilityLagMsMap"`
}

func (h *Handlers) consumingInfo(r *http.Request, tab *pb.Table) (any, error) {
	info, failing := map[string][]consumerInfo{}, map[string]bool{}
	observed := h.Liveness.Observe(r.Context())
	for s := range h.Cluster.State().PendingSegments(tab.Id) {
		if s.Status != pb.SegmentStatus_SEGMENT_CONSUMING {
			continue
		}
		info[s.Name] = []consumerInfo{}
		for _, id := range s.Replicas {
			if !observed[id].Alive {
				failing[id] = true
			}
		}
	}
	for _, con := range members.ConsumersOf(observed, tab.Id) {
		name := con.Report.Segment
		if members.IsFeederReport(con.Report) {
			// A feeder commits stream records as transactions and has no consuming segment. The
			// response is keyed by segment name, so make up a name with the usual table__partition
			// prefix.
			name = fmt.Sprintf("%s__%d__feeder", tab.Name, con.Report.Partition)
		}
		info[name] = append(info[name], consumerInfoOfPinot(con))
	}
	return consumingSegments{Silent: len(failing), Segments: info}, nil
}

func consumerInfoOfPinot(con members.Consumer) consumerInfo {
	p := strconv.Itoa(int(con.Report.Partition))
	one := func(v string) map[string]string { return map[string]string{p: v} }
	return consumerInfo{con.Server, con.Report.State, one(con.Report.OffsetText), offsetInfo{
		Current: one(con.Report.OffsetText), Latest: one(con.Report.HighWatermarkText),
		Lag: one(strconv.FormatInt(con.Report.LagRecords, 10)), LagTime: one(strconv.FormatInt(con.Report.LagMillis, 10)),
	}}
}

func (h *Handlers) listSegments(r *http.Request, tab *pb.Table) (any, error) {
	return listNames(r, tab, h.Cluster.State().TableSegments(tab.Id), clusterstate.Visible)
}

// listNames returns Pinot's list of segment names. See segmentPage for keep.
func listNames(r *http.Request, tab *pb.Table, segs iter.Seq[*pb.Segment], keep func(*pb.Segment) bool) (any, error) {
	page, err := segmentPage(r, segs, keep, maxListed)
	if err != nil {
		return nil, err
	}
	names := []string{}
	for s := range page {
		names = append(names, s.Name)
	}
	return []map[string][]string{{tab.Type: names}}, nil
}

type serverSegments struct {
	Table    string              `json:"tableName"`
	Segments map[string][]string `json:"serverToSegmentsMap"`
}

func (h *Handlers) segmentServers(r *http.Request, tab *pb.Table) (any, error) {
	page, err := segmentPage(r, h.Cluster.State().TableSegments(tab.Id), nil, maxListed)
	if err != nil {
		return nil, err
	}
	servers := map[string][]string{}
	for s := range page {
		for _, in := range s.Replicas {
			servers[in] = append(servers[in], s.Name)
		}
	}
	return []serverSegments{{lookup.TypedName(tab), servers}}, nil
}

func (h *Handlers) segmentMetadata(r *http.Request) (any, error) {
	tab, s, err := h.Resolve.Segment(r)
	if err != nil {
		return nil, err
	}
	return metadataOf(tab, s), nil
}

// metadataOf returns a segment's metadata under Pinot's property names.
func metadataOf(tab *pb.Table, s *pb.Segment) map[string]string {
	num := func(n int64) string { return strconv.FormatInt(n, 10) }
	m := map[string]string{
		"segment.name":                    s.Name,
		"segment.table.name":              lookup.TypedName(tab),
		"segment.realtime.status":         map[bool]string{true: "IN_PROGRESS", false: "DONE"}[helixState(s) == "CONSUMING"],
		"segment.alluvium.status":         lookup.SegmentStatus(s),
		"segment.creation.time":           num(s.CreatedMicros / 1000),
		"segment.realtime.startOffset":    s.StartOffsetText,
		"segment.realtime.endOffset":      s.EndOffsetText,
		"segment.total.docs":              strconv.FormatUint(s.Rows, 10),
		"segment.crc":                     strconv.FormatUint(uint64(s.Crc), 10),
		"segment.size.in.bytes":           strconv.FormatUint(s.Bytes, 10),
		"segment.download.url":            s.Uri,
		"segment.alluvium.first.seq":      strconv.FormatUint(s.FirstSeq, 10),
		"segment.alluvium.schema.version": strconv.Itoa(int(s.SchemaVersion)),
	}
	if s.HasTime {
		m["segment.start.time"], m["segment.end.time"] = num(s.MinTime), num(s.MaxTime)
	}
	return m
}
