package controller

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/controller/ledger"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// instanceInfo is an instance with its last heartbeat.
type instanceInfo struct {
	ID            string            `json:"id"`
	Role          string            `json:"role"`
	Host          string            `json:"host"`
	Port          uint32            `json:"port"`
	HTTPAddr      string            `json:"httpAddr"`
	Tags          []string          `json:"tags"`
	Build         string            `json:"build"`
	Alive         bool              `json:"alive"`
	State         string            `json:"state"`
	Leader        bool              `json:"leader"`
	LastHeartbeat int64             `json:"lastHeartbeatMillis"` // -1 if none in this leader's term
	Health        map[string]string `json:"health"`
	ResidentBytes uint64            `json:"residentBytes"`
	Draining      bool              `json:"draining"` // its process is stopping
	Drained       bool              `json:"drained"`  // an operator is moving its segments away
	CPU           float64           `json:"cpu"`      // utilization from 0 to 1; -1 if unknown
	DiskUsed      uint64            `json:"diskUsedBytes"`
	DiskTotal     uint64            `json:"diskTotalBytes"` // 0 unknown
	Pool          string            `json:"pool"`
}

func roleName(r pb.Role) string { return strings.TrimPrefix(r.String(), "ROLE_") }

func infoOf(in *pb.Instance, o observation, leader string) instanceInfo {
	info := instanceInfo{
		ID: in.Id, Role: roleName(in.Role), Host: in.Host, Port: in.Port, HTTPAddr: in.HttpAddr,
		Tags: append([]string{}, in.Tags...), Build: in.Build, Alive: o.alive, State: o.state, Leader: in.Id == leader, LastHeartbeat: -1,
		Health: map[string]string{}, CPU: -1, Pool: in.Pool, Drained: in.Draining,
	}
	if o.beat != nil {
		info.LastHeartbeat = o.age.Milliseconds()
		info.ResidentBytes, info.Draining = o.beat.ResidentBytes, o.beat.Draining
		if u := o.beat.Usage; u != nil {
			info.CPU, info.DiskUsed, info.DiskTotal = u.Cpu, u.DiskUsed, u.DiskTotal
		}
		if o.beat.Health != nil {
			info.Health = o.beat.Health
		}
	}
	return info
}

type tenantInfo struct {
	Name    string `json:"name"`
	Brokers int    `json:"brokers"`
	Servers int    `json:"servers"`
}

type tableInfo struct {
	Name      string `json:"name"`
	Type      string `json:"type"`
	Segments  int    `json:"segments"`
	Consuming int    `json:"consuming"`
	Rows      uint64 `json:"rows"`
	Bytes     uint64 `json:"bytes"`
	// Uncounted is the number of consuming segments without a report, which Rows and Bytes omit.
	Uncounted int `json:"uncounted"`
	// The ingestion rate, and the lag and freshness of the slowest partition (-1 if unknown).
	RowsPerSecond float64 `json:"rowsPerSecond"`
	Lag           int64   `json:"lagMillis"`
	Freshness     int64   `json:"freshnessMillis"`
	// Problem explains why rows are missing, or is "".
	Problem string `json:"problem"`
}

type overview struct {
	ClusterID   string         `json:"clusterId"`
	Version     string         `json:"version"`
	Leader      string         `json:"leader"`
	Index       uint64         `json:"index"`
	Counts      map[string]int `json:"counts"`
	Controllers []instanceInfo `json:"controllers"`
	Brokers     []instanceInfo `json:"brokers"`
	Servers     []instanceInfo `json:"servers"`
	Minions     []instanceInfo `json:"minions"`
	Tenants     []tenantInfo   `json:"tenants"`
	Tables      []tableInfo    `json:"tables"`
}

func (h *clusterapiService) overview(r *http.Request) (any, error) {
	st := h.Cluster.State()
	observed := h.Liveness.observed(r.Context())
	o := overview{
		ClusterID: st.ClusterID, Version: h.Version, Index: st.Index, Leader: h.Cluster.leader(),
		Controllers: []instanceInfo{}, Brokers: []instanceInfo{}, Servers: []instanceInfo{}, Minions: []instanceInfo{},
		Tenants: []tenantInfo{}, Tables: []tableInfo{},
	}
	lists := map[pb.Role]*[]instanceInfo{
		pb.Role_ROLE_CONTROLLER: &o.Controllers, pb.Role_ROLE_BROKER: &o.Brokers,
		pb.Role_ROLE_SERVER: &o.Servers, pb.Role_ROLE_MINION: &o.Minions,
	}
	for in := range st.Instances() {
		if list := lists[in.Role]; list != nil {
			*list = append(*list, infoOf(in, observed[in.Id], o.Leader))
		}
	}
	o.Tenants = h.tenantInfos()
	o.Tables = h.Reporter.summed(r.Context()).tables
	o.Counts = map[string]int{
		"controllers": len(o.Controllers), "brokers": len(o.Brokers), "servers": len(o.Servers),
		"minions": len(o.Minions), "tenants": len(o.Tenants), "tables": len(tableNames(h.Cluster.State(), "")),
	}
	return o, nil
}

func (h *clusterapiService) tenantInfos() []tenantInfo {
	byName := map[string]*tenantInfo{}
	for in := range h.Cluster.State().Instances() {
		if in.Role != pb.Role_ROLE_BROKER && in.Role != pb.Role_ROLE_SERVER {
			continue
		}
		for _, name := range assign.Tenants(in) {
			t := byName[name]
			if t == nil {
				t = &tenantInfo{Name: name}
				byName[name] = t
			}
			if in.Role == pb.Role_ROLE_BROKER {
				t.Brokers++
			} else {
				t.Servers++
			}
		}
	}
	out := []tenantInfo{}
	for _, t := range byName {
		out = append(out, *t)
	}
	slices.SortFunc(out, func(a, b tenantInfo) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

// tableInfo sums up a table, without its deleted rows. The row count of a consuming segment is the
// highest that a replica reports.
func (rp *reporterService) tableInfo(t *pb.Table, reported map[string][]observedReport) tableInfo {
	info := tableInfo{Name: t.Name, Type: t.Type, Lag: -1, Freshness: -1}
	sums := rp.sums.table(rp.Cluster.State(), t.Id)
	info.Segments, info.Consuming, info.Rows, info.Bytes = sums.segments, len(sums.consuming), sums.sealed.rows-sums.sealed.deleted, sums.sealed.bytes
	for name, known := range sums.consuming {
		rows, size := known.rows, known.bytes
		for _, rep := range reported[name] {
			rows, size = max(rows, rep.report.Rows), max(size, rep.report.Bytes)
		}
		if len(reported[name]) == 0 {
			info.Uncounted++
		}
		info.Rows += rows - min(known.deleted, rows)
		info.Bytes += size
	}
	return info
}

type replicaInfo struct {
	Instance string `json:"instance"`
	State    string `json:"state"`
	Serving  bool   `json:"serving"` // brokers route queries to it
	Rows     uint64 `json:"rows"`
	Error    string `json:"error,omitempty"`
}

type segmentInfo struct {
	Name       string        `json:"name"`
	Partition  uint32        `json:"partition"`
	Sequence   uint64        `json:"sequence"`
	Status     string        `json:"status"`
	Counted    bool          `json:"counted"` // false for a consuming segment without a report
	Rows       uint64        `json:"rows"`
	Rejected   uint64        `json:"rejected"`
	Bytes      uint64        `json:"bytes"`
	FirstSeq   uint64        `json:"firstSeq"`
	MinTime    *int64        `json:"minTime,omitempty"` // µs, or the time column's own unit
	MaxTime    *int64        `json:"maxTime,omitempty"`
	Start      string        `json:"startOffset"`
	End        string        `json:"endOffset"`
	Created    int64         `json:"createdMillis"`
	Ended      int64         `json:"endedMillis"`
	Reason     string        `json:"endReason,omitempty"`
	URI        string        `json:"uri,omitempty"`
	Encryption string        `json:"encryption,omitempty"`
	KMSKey     string        `json:"kmsKey,omitempty"`
	Conflicts  []string      `json:"conflicts,omitempty"`
	Replicas   []replicaInfo `json:"replicas"`
}

type segmentList struct {
	Table    string        `json:"table"`
	Type     string        `json:"type"`
	Total    int           `json:"total"` // matches across all pages
	Segments []segmentInfo `json:"segments"`
}

var segmentOrders = map[string]func(a, b **pb.Segment) int{
	"name":    func(a, b **pb.Segment) int { return cmp.Compare((*a).Name, (*b).Name) },
	"rows":    func(a, b **pb.Segment) int { return cmp.Compare((*a).Rows, (*b).Rows) },
	"bytes":   func(a, b **pb.Segment) int { return cmp.Compare((*a).Bytes, (*b).Bytes) },
	"created": func(a, b **pb.Segment) int { return cmp.Compare((*a).CreatedMicros, (*b).CreatedMicros) },
	"time":    func(a, b **pb.Segment) int { return cmp.Compare((*a).MinTime, (*b).MinTime) },
}

func (h *segmentapiService) v1Segments(r *http.Request) (any, error) {
	tab, err := h.Resolve.table(r)
	if err != nil {
		return nil, err
	}
	faulty, err := boolParam(r, "faulty", false)
	if err != nil {
		return nil, err
	}
	q, observed := r.URL.Query(), h.Liveness.observed(r.Context())
	words, status := strings.Fields(strings.ToLower(q.Get("search"))), strings.ToUpper(q.Get("status"))
	found := []*pb.Segment{}
	for s := range h.Cluster.State().TableSegments(tab.Id) {
		if (status == "" || statusName(s) == status) && hasWords(s.Name, words) {
			found = append(found, s)
		}
	}
	reported := reportsAbout(observed, found)
	if faulty {
		found = slices.DeleteFunc(found, func(s *pb.Segment) bool { return !isFaulty(segmentInfoOf(s, reported[s.Name], observed)) })
	}
	if err := sortBy(found, q.Get("sort"), segmentOrders); err != nil {
		return nil, err
	}
	page, err := pageOf(r, found, 0)
	if err != nil {
		return nil, err
	}
	out := make([]segmentInfo, 0, len(page))
	for _, s := range page {
		out = append(out, segmentInfoOf(s, reported[s.Name], observed))
	}
	return segmentList{tab.Name, tab.Type, len(found), out}, nil
}

// isFaulty reports whether any assigned replica is not serving the segment.
func isFaulty(s segmentInfo) bool {
	return slices.ContainsFunc(s.Replicas, func(r replicaInfo) bool {
		return r.Error != "" || !slices.Contains([]string{"ONLINE", "CONSUMING", "BUILDING"}, r.State)
	})
}

func segmentInfoOf(s *pb.Segment, reports []observedReport, observed map[string]observation) segmentInfo {
	info := segmentInfo{
		Name: s.Name, Partition: s.Partition, Sequence: s.Sequence, Status: statusName(s), Rows: s.Rows, Rejected: s.Rejected,
		Bytes: s.Bytes, FirstSeq: s.FirstSeq, Start: s.StartOffsetText, End: s.EndOffsetText,
		Created: s.CreatedMicros / 1000, Ended: s.EndedMicros / 1000, Reason: s.EndReason, URI: s.Uri, Conflicts: s.Conflicts,
		Encryption: s.Encryption, KMSKey: s.KmsKey,
		Replicas: []replicaInfo{}, Counted: s.Status != pb.SegmentStatus_SEGMENT_CONSUMING || len(reports) > 0,
	}
	if s.HasTime {
		info.MinTime, info.MaxTime = &s.MinTime, &s.MaxTime
	}
	for _, id := range s.Replicas {
		rep := replicaInfo{Instance: id, State: "MISSING", Serving: slices.Contains(api.Serving(s), id)}
		if o := observed[id]; !o.alive {
			rep.State, rep.Error = o.state, o.silence()
		}
		for _, o := range reports {
			if o.instance == id {
				rep.State, rep.Rows, rep.Error = o.report.State, o.report.Rows, o.report.Error
				info.Rows, info.Bytes = max(info.Rows, o.report.Rows), max(info.Bytes, o.report.Bytes)
			}
		}
		info.Replicas = append(info.Replicas, rep)
	}
	return info
}

// problemOf explains why a table is not ingesting, or returns "".
func (rp *reporterService) problemOf(st *state.State, tab *pb.Table, faults streamFaults) string {
	if s := api.Stopped(tab.Name, st.TablePartitions(tab.Id)); s != "" {
		return s
	}
	if p := api.Resting(tab); p != nil {
		return api.Paused(tab.Name, p)
	}
	return faults[tab.Name]
}

// streamFaults maps a table name to a server's error in reading its stream or persisting its
// segments.
type streamFaults map[string]string

func streamFaultsOf(observed map[string]observation) streamFaults {
	out := streamFaults{}
	for _, id := range slices.Backward(slices.Sorted(maps.Keys(observed))) { // the lowest ID wins
		if !observed[id].alive {
			continue
		}
		for part, fault := range observed[id].beat.GetHealth() {
			if table, ok := strings.CutPrefix(part, "stream "); ok && fault != "" && fault != "ok" {
				out[table] = id + " cannot read the stream: " + fault
			} else if table, ok := strings.CutPrefix(part, "copies "); ok && out[table] == "" {
				out[table] = id + " cannot keep a durable copy of a segment: " + fault
			}
		}
	}
	return out
}

type auditDoc struct {
	Table      string             `json:"table"`
	Partitions []ledger.Partition `json:"partitions"`
	// HidesRows is true if queries can return fewer rows than the segments store, because rows
	// supersede others or lie before the time boundary of a hybrid table.
	HidesRows bool `json:"hidesRows,omitempty"`
}

func (h *streamapiService) v1Audit(r *http.Request) (any, error) {
	tab, err := h.Resolve.table(r)
	if err != nil {
		return nil, err
	}
	if tab.Type == string(schema.Offline) {
		return nil, invalid("table %q is an OFFLINE table and has no stream offsets to verify", tab.Name)
	}
	st := h.Cluster.State()
	var gaps []*pb.Gap
	for g := range st.Gaps() {
		if g.TableId == tab.Id {
			gaps = append(gaps, g)
		}
	}
	segs := slices.DeleteFunc(slices.Collect(st.TableSegments(tab.Id)), func(s *pb.Segment) bool { return !api.Visible(s) || !api.InPlace(tab.Type, s) })
	parts := ledger.Check(segs, gaps)
	for i := range parts {
		if stop := st.Partition(tab.Id, parts[i].Partition).GetStop(); stop != nil {
			parts[i].Faults = append(parts[i].Faults, ledger.StoppedFault+stop.Reason)
		}
	}
	def, err := api.DecodeTable(tab)
	if err != nil {
		return nil, err
	}
	return auditDoc{Table: tab.Name, Partitions: append([]ledger.Partition{}, parts...), HidesRows: def.Config.Together() || st.OtherHalf(tab) != nil}, nil
}

type gapInfo struct {
	Table     string `json:"table"`
	Partition uint32 `json:"partition"`
	From      string `json:"from"`
	To        string `json:"to"`
	Missing   int64  `json:"missing"`
	Time      int64  `json:"timeMillis"`
	Reason    string `json:"reason"`
}

type gapList struct {
	Gaps []gapInfo `json:"gaps"`
}

func (h *streamapiService) v1Gaps(*http.Request) (any, error) {
	st := h.Cluster.State()
	out := []gapInfo{}
	for g := range st.Gaps() {
		out = append(out, gapInfo{st.Table(g.TableId).GetName(), g.Partition, g.FromText, g.ToText, g.Missing, g.TimeMicros / 1000, api.GapReason(g)})
	}
	return gapList{out}, nil
}
