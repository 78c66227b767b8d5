package controller

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func (h *segmentapiService) segmentRoutes() []route {
	typ := [][2]string{{"type", "realtime or offline"}}
	const table, segments = "/tables/{table}", "/segments/{table}"
	return []route{
		{method: "GET", path: table + "/size", summary: "Get the size of a table", out: tableSize{}, handle: h.tableSize},
		{method: "GET", path: table + "/idealstate", summary: "Get the desired placement of each segment (ideal state)", params: typ, out: statesByType{}, handle: h.idealState},
		{method: "GET", path: table + "/externalview", summary: "Get the actual placement of each segment (external view)", params: typ, out: statesByType{}, handle: h.externalView},
		{method: "GET", path: table + "/consumingSegmentsInfo", summary: "Get the offsets and lag of consuming segments", out: consumingSegments{}, handle: h.consumingInfo},
		{method: "GET", path: segments, summary: "List the segments of a table", params: typ, out: []map[string][]string{}, handle: h.listSegments},
		{method: "GET", path: segments + "/servers", summary: "List segments by server", params: typ, out: []serverSegments{}, handle: h.segmentServers},
		{method: "GET", path: segments + "/{segment}/metadata", summary: "Get the metadata of a segment", out: map[string]string{}, handle: h.segmentMetadata},
		{method: "DELETE", path: segments + "/{segment}", summary: "Delete a sealed segment", out: change{}, handle: h.removeSegment,
			params: [][2]string{{"lost", "if true, abandon a segment whose rows are unrecoverable and record the gap"}}},
		{method: "GET", path: "/v1/tables/{table}/segments", summary: "List the segments of a table with their desired and observed state", out: segmentList{}, handle: h.v1Segments,
			params: [][2]string{{"search", "filter by words in the name"}, {"status", "filter by status, such as CONSUMING"}, {"faulty", "if true, list only segments that are missing or failing on a server"},
				{"sort", "sort key: name, rows, bytes, created or time; prefix with - for descending order"}, {"offset", "number of results to skip"}, {"limit", "maximum number of results; default: all"}}},
	}
}

// helixState is Pinot's word for a segment's desired state.
func helixState(s *pb.Segment) string {
	if s.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
		return "CONSUMING"
	}
	return "ONLINE"
}

// statusName returns CONSUMING, ENDED, COMMITTED or DURABLE for a visible segment, and otherwise
// STAGED or RETIRED.
func statusName(s *pb.Segment) string {
	switch {
	case s.Staged:
		return "STAGED"
	case !api.Visible(s):
		return "RETIRED"
	}
	const prefix = "SEGMENT_"
	return s.Status.String()[len(prefix):]
}

type segmentSize struct {
	Reported  uint64 `json:"reportedSizeInBytes"`
	Estimated uint64 `json:"estimatedSizeInBytes"`
}

// segmentSizes sums up the segments of one type.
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

func (h *segmentapiService) tableSize(r *http.Request) (any, error) {
	tab, err := h.Resolve.table(r)
	if err != nil {
		return nil, err
	}
	reported := reportsOf(h.Liveness.observed(r.Context()))
	var total uint64
	segs := map[string]segmentSize{}
	for s := range h.Cluster.State().TableSegments(tab.Id) {
		if !api.Visible(s) {
			continue
		}
		size := s.Bytes
		for _, rep := range reported[s.Name] {
			size = max(size, rep.report.Bytes)
		}
		total += size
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

// segmentStates are the states of segments by instance.
type segmentStates map[string]map[string]string

// statesByType is Pinot's shape with one entry per table type.
type statesByType struct {
	Offline  *segmentStates `json:"OFFLINE"`
	Realtime *segmentStates `json:"REALTIME"`
}

func byType(tab *pb.Table, v segmentStates) statesByType {
	if tab.Type == string(schema.Realtime) {
		return statesByType{Realtime: &v}
	}
	return statesByType{Offline: &v}
}

func (h *segmentapiService) idealState(r *http.Request) (any, error) {
	tab, err := h.Resolve.table(r)
	if err != nil {
		return nil, err
	}
	return byType(tab, h.idealStates(tab)), nil
}

// idealStates returns the desired placement of a table's segments.
func (h *segmentapiService) idealStates(tab *pb.Table) segmentStates {
	view := segmentStates{}
	for s := range h.Cluster.State().TableSegments(tab.Id) {
		view[s.Name] = map[string]string{}
		for _, in := range s.Replicas {
			view[s.Name][in] = helixState(s)
		}
	}
	return view
}

// observedReport is one instance's report on one segment.
type observedReport struct {
	instance string
	report   *pb.SegmentReport
}

// reportsOf groups the reports of live instances by segment name.
func reportsOf(observed map[string]observation) map[string][]observedReport {
	out := map[string][]observedReport{}
	for id, o := range observed {
		if !o.alive {
			continue
		}
		for _, s := range o.beat.GetSegments() {
			out[s.Name] = append(out[s.Name], observedReport{id, s})
		}
	}
	return out
}

// reportsAbout is reportsOf for some segments.
func reportsAbout(observed map[string]observation, segs []*pb.Segment) map[string][]observedReport {
	out := make(map[string][]observedReport, len(segs))
	for _, s := range segs {
		out[s.Name] = nil
	}
	for id, o := range observed {
		if !o.alive {
			continue
		}
		for _, s := range o.beat.GetSegments() {
			if list, wanted := out[s.Name]; wanted {
				out[s.Name] = append(list, observedReport{id, s})
			}
		}
	}
	return out
}

// observedState is Pinot's word for a reported state.
func observedState(s string) string {
	switch s {
	case "CONSUMING", "ONLINE", "ERROR":
		return s
	case "BUILDING":
		return "ONLINE" // its rows are served while the file is built
	}
	return "OFFLINE"
}

func (h *segmentapiService) externalView(r *http.Request) (any, error) {
	tab, err := h.Resolve.table(r)
	if err != nil {
		return nil, err
	}
	return byType(tab, h.externalStates(r, tab)), nil
}

// externalStates returns the placement that servers report.
func (h *segmentapiService) externalStates(r *http.Request, tab *pb.Table) segmentStates {
	reported := reportsOf(h.Liveness.observed(r.Context()))
	view := segmentStates{}
	for s := range h.Cluster.State().TableSegments(tab.Id) {
		for _, rep := range reported[s.Name] {
			if view[s.Name] == nil {
				view[s.Name] = map[string]string{}
			}
			view[s.Name][rep.instance] = observedState(rep.report.State)
		}
	}
	return view
}

// consumersOf returns what live servers report of a table's consuming
// partitions, by partition, with the server.
func consumersOf(observed map[string]observation, tableID uint32) []consumerOf {
	var out []consumerOf
	for id, o := range observed {
		for _, r := range o.beat.GetConsumers() {
			if r.TableId == tableID && o.alive {
				out = append(out, consumerOf{id, r})
			}
		}
	}
	slices.SortFunc(out, func(a, b consumerOf) int {
		if a.report.Partition != b.report.Partition {
			return int(a.report.Partition) - int(b.report.Partition)
		}
		return cmp.Compare(a.server, b.server)
	})
	return out
}

type consumerOf struct {
	server string
	report *pb.ConsumerReport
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

func (h *segmentapiService) consumingInfo(r *http.Request) (any, error) {
	tab, err := h.Resolve.table(r)
	if err != nil {
		return nil, err
	}
	info, failing := map[string][]consumerInfo{}, map[string]bool{}
	observed := h.Liveness.observed(r.Context())
	for s := range h.Cluster.State().TableSegments(tab.Id) {
		if s.Status != pb.SegmentStatus_SEGMENT_CONSUMING {
			continue
		}
		info[s.Name] = []consumerInfo{}
		for _, id := range s.Replicas {
			if !observed[id].alive {
				failing[id] = true
			}
		}
	}
	for _, con := range consumersOf(observed, tab.Id) {
		info[con.report.Segment] = append(info[con.report.Segment], consumerInfoOfPinot(con))
	}
	return consumingSegments{Silent: len(failing), Segments: info}, nil
}

func consumerInfoOfPinot(con consumerOf) consumerInfo {
	p := strconv.Itoa(int(con.report.Partition))
	one := func(v string) map[string]string { return map[string]string{p: v} }
	return consumerInfo{con.server, con.report.State, one(con.report.OffsetText), offsetInfo{
		Current: one(con.report.OffsetText), Latest: one(con.report.HighWatermarkText),
		Lag: one(strconv.FormatInt(con.report.LagRecords, 10)), LagTime: one(strconv.FormatInt(con.report.LagMillis, 10)),
	}}
}

func (h *segmentapiService) listSegments(r *http.Request) (any, error) {
	tab, err := h.Resolve.table(r)
	if err != nil {
		return nil, err
	}
	names := []string{}
	for s := range h.Cluster.State().TableSegments(tab.Id) {
		if api.Visible(s) {
			names = append(names, s.Name)
		}
	}
	return []map[string][]string{{tab.Type: names}}, nil
}

type serverSegments struct {
	Table    string              `json:"tableName"`
	Segments map[string][]string `json:"serverToSegmentsMap"`
}

func (h *segmentapiService) segmentServers(r *http.Request) (any, error) {
	tab, err := h.Resolve.table(r)
	if err != nil {
		return nil, err
	}
	servers := map[string][]string{}
	for s := range h.Cluster.State().TableSegments(tab.Id) {
		for _, in := range s.Replicas {
			servers[in] = append(servers[in], s.Name)
		}
	}
	return []serverSegments{{typedName(tab), servers}}, nil
}

// segment returns the segment that a request names.
func (rs *resolveService) segment(r *http.Request) (*pb.Table, *pb.Segment, error) {
	list, err := rs.tables(r)
	if err != nil {
		return nil, nil, err
	}
	name := r.PathValue("segment")
	for _, tab := range list {
		if s := segmentCalled(rs.Cluster.State(), tab, name); s != nil {
			return tab, s, nil
		}
	}
	return nil, nil, notFound("table %q has no segment %q", list[0].Name, name)
}

func (h *segmentapiService) segmentMetadata(r *http.Request) (any, error) {
	tab, s, err := h.Resolve.segment(r)
	if err != nil {
		return nil, err
	}
	return metadataOf(tab, s), nil
}

// metadataOf describes a segment by Pinot's keys.
func metadataOf(tab *pb.Table, s *pb.Segment) map[string]string {
	num := func(n int64) string { return strconv.FormatInt(n, 10) }
	m := map[string]string{
		"segment.name":                    s.Name,
		"segment.table.name":              typedName(tab),
		"segment.realtime.status":         map[bool]string{true: "IN_PROGRESS", false: "DONE"}[helixState(s) == "CONSUMING"],
		"segment.alluvium.status":         statusName(s),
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

// giveUpWrites resumes a table without the SQL writes that its servers have reported as lost. The
// segment's other rows remain.
func (h *segmentapiService) giveUpWrites(ctx context.Context, tab *pb.Table, s *pb.Segment) (any, error) {
	p := h.Cluster.State().Partition(tab.Id, api.WritePartition)
	if p.GetStop().GetSegment() != s.Name {
		return nil, conflict("cannot abandon consuming segment %s because its rows may still exist on a server that is not responding: remove permanently failed servers from the cluster first", s.Name)
	}
	cmd := &pb.ResumePartitions{TableId: tab.Id, Partitions: []uint32{p.Id}, From: schema.ResumeLast}
	if _, err := h.Cluster.propose(ctx, &pb.Command{Body: &pb.Command_ResumePartitions{ResumePartitions: cmd}}); err != nil {
		return nil, err
	}
	return changed("Table "+tab.Name+" continues without the lost rows; see system.ingestion_gaps", nil), nil
}

func (h *segmentapiService) removeSegment(r *http.Request) (any, error) {
	tab, s, err := h.Resolve.segment(r)
	if err != nil {
		return nil, err
	}
	del := &pb.DeleteSegments{TableId: tab.Id, Segments: []string{s.Name}, Reason: "deleted manually", Keep: true}
	if del.Lost, err = boolParam(r, "lost", false); err != nil {
		return nil, err
	}
	if del.Lost && s.Partition == api.WritePartition && s.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
		return h.giveUpWrites(r.Context(), tab, s)
	}
	if del.Lost {
		del.Reason = "segment " + s.Name + " was lost and abandoned manually"
	} else if err := oldestFirst(h.Cluster.State(), tab, del.Segments); err != nil {
		return nil, err
	}
	_, err = h.Cluster.propose(r.Context(), &pb.Command{Key: newKey(), Body: &pb.Command_DeleteSegments{DeleteSegments: del}})
	if err != nil {
		return nil, err
	}
	return changed("Segment "+s.Name+" deleted", nil), nil
}
