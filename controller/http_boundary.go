package controller

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/tasks"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func (h *tableapiService) boundaryRoutes() []route {
	const path = "/tables/{table}/timeBoundary"
	return []route{
		{method: "GET", path: path, summary: "Get the time boundary of a hybrid table", out: boundaryInfo{}, handle: h.getBoundary},
		{method: "POST", path: path, summary: "Set the time boundary of a hybrid table to the newest row of its OFFLINE table", out: change{}, handle: h.postBoundary,
			params: [][2]string{{"time", "an earlier boundary: a date, a timestamp, or a number in the time column's unit"}}},
		{method: "DELETE", path: path, summary: "Reset the time boundary of a hybrid table so that it advances with loaded files", out: change{}, handle: h.deleteBoundary},
	}
}

type boundaryInfo struct {
	Column string `json:"timeColumn"`
	Value  string `json:"timeValue"` // inclusive end of the OFFLINE range; "" if unset
	Fixed  bool   `json:"fixed"`     // pinned by an operator
	Moved  int64  `json:"movedMillis"`
}

// hybrid returns the OFFLINE table of the hybrid table in the request path.
func (rs *resolveService) hybrid(r *http.Request) (*pb.Table, *schema.Table, error) {
	if _, err := rs.tables(r); err != nil {
		return nil, nil, err
	}
	raw, _ := schema.SplitTableName(r.PathValue("table"))
	list := rs.Cluster.State().TablesNamed(raw)
	if len(list) < 2 {
		return nil, nil, notFound("table %s isn't a hybrid table: it has no %s table", raw, map[string]string{"REALTIME": "OFFLINE", "OFFLINE": "REALTIME"}[list[0].Type])
	}
	def, err := api.DecodeTable(list[1])
	return list[1], def, err
}

func (h *tableapiService) getBoundary(r *http.Request) (any, error) {
	tab, err := h.Resolve.table(r)
	if err != nil {
		return nil, err
	}
	if tab.Type == string(schema.Realtime) && h.Cluster.State().OtherHalf(tab) != nil {
		tab = h.Cluster.State().OtherHalf(tab)
	}
	def, err := api.DecodeTable(tab)
	if err != nil {
		return nil, err
	}
	out := boundaryInfo{Column: def.Config.TimeColumn}
	if b := tab.Boundary; b != nil {
		out.Value, out.Fixed, out.Moved = api.BoundaryText(def, b), b.Fixed, b.MovedMicros/1000
	}
	return out, nil
}

func (h *tableapiService) postBoundary(r *http.Request) (any, error) {
	tab, def, err := h.Resolve.hybrid(r)
	if err != nil {
		return nil, err
	}
	var at *int64
	if text := r.URL.Query().Get("time"); text != "" {
		n, err := boundaryTime(&def.Schema.Fields[def.Schema.Index(def.Config.TimeColumn)], text)
		if err != nil {
			return nil, invalid("parameter time: %v", err)
		}
		at = &n
	}
	b, err := h.Boundaries.fixBoundary(r.Context(), tab, at)
	if err != nil {
		return nil, err
	}
	return changed(fmt.Sprintf("Time boundary successfully updated to: %s", api.BoundaryText(def, b)), nil), nil
}

// boundaryTime parses a boundary. Columns with a date format such as 20260131 accept only that
// format.
func boundaryTime(f *schema.Field, text string) (int64, error) {
	if !f.Type.IsTime() && f.Format.Kind == schema.FormatSimpleDate {
		return strconv.ParseInt(text, 10, 64)
	}
	return timeOf(f, text)
}

func (h *tableapiService) deleteBoundary(r *http.Request) (any, error) {
	tab, _, err := h.Resolve.hybrid(r)
	if err != nil {
		return nil, err
	}
	if err := h.Boundaries.freeBoundary(r.Context(), tab); err != nil {
		return nil, err
	}
	return changed("Time boundary successfully deleted: it now advances with loaded files", nil), nil
}

// putMoveMark sets the RealtimeToOfflineSegmentsTask watermark after a migration from another
// cluster.
func (h *taskapiService) putMoveMark(r *http.Request) (any, error) {
	if kind := r.PathValue("taskType"); kind != schema.TaskRealtimeToOffline {
		return nil, invalid("a watermark can be set only for %s, not for %s", schema.TaskRealtimeToOffline, kind)
	}
	offline, _, err := h.Resolve.hybrid(r)
	if err != nil {
		return nil, err
	}
	body, err := readBody(r)
	if err != nil {
		return nil, err
	}
	var mark tasks.MoveMark
	if json.Unmarshal(body, &mark) != nil || mark.Watermark <= 0 || mark.Watermark > h.Now().UnixMilli() {
		return nil, invalid("watermarkMs must be a time in the past, in milliseconds since 1970")
	}
	tab := h.Cluster.State().OtherHalf(offline)
	if until, moved := tasks.MovedUntil(tab); moved && until != mark.Watermark*1000 {
		return nil, conflict("cannot change the watermark: rows of %s up to time %d have already been moved to the OFFLINE table, so a change would duplicate or lose rows", typedName(tab), until/1000)
	}
	set := &pb.TaskMark{TableId: tab.GetId(), Type: schema.TaskRealtimeToOffline, Value: fmt.Sprintf(`{"watermarkMs":%d}`, mark.Watermark)}
	if _, err := h.Cluster.propose(r.Context(), &pb.Command{Body: &pb.Command_MarkTask{MarkTask: set}}); err != nil {
		return nil, err
	}
	return changed(fmt.Sprintf("%s resumes at %d", set.Type, mark.Watermark), nil), h.Boundaries.keepBoundaryNow(r.Context(), offline.Id)
}
