package tableapi

import (
	"fmt"
	"net/http"
	"strconv"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/loads"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func (h *Handlers) boundaryRoutes() []httpapi.Route {
	const path = "/tables/{table}/timeBoundary"
	return []httpapi.Route{
		{Method: "GET", Path: path, Summary: "Get the time boundary of a hybrid table", Out: boundaryInfo{}, Handle: h.Resolve.ForTable(h.getBoundary)},
		{
			Method:  "POST",
			Path:    path,
			Summary: "Set the time boundary of a hybrid table to the timestamp of the newest row in its OFFLINE table",
			Out:     rest.Change{},
			Handle:  h.postBoundary,
			Params:  [][2]string{{"time", "an earlier boundary: a date, a timestamp, or a number in the time column's unit"}},
		},
		{
			Method:  "DELETE",
			Path:    path,
			Summary: "Reset the time boundary of a hybrid table so that the boundary advances automatically as files are loaded",
			Out:     rest.Change{},
			Handle:  h.deleteBoundary,
		},
	}
}

type boundaryInfo struct {
	Column string `json:"timeColumn"`
	Value  string `json:"timeValue"` // latest time that is read from the OFFLINE table; "" if unset
	Fixed  bool   `json:"fixed"`     // an operator has pinned the boundary
	Moved  int64  `json:"movedMillis"`
}

func (h *Handlers) getBoundary(_ *http.Request, tab *pb.Table) (any, error) {
	if tab.Type == string(schema.Realtime) && h.Cluster.State().Counterpart(tab) != nil {
		tab = h.Cluster.State().Counterpart(tab)
	}
	def, err := clusterstate.DecodeTable(tab)
	if err != nil {
		return nil, err
	}
	out := boundaryInfo{Column: def.Config.TimeColumn}
	if b := tab.Boundary; b != nil {
		out.Value, out.Fixed, out.Moved = clusterstate.BoundaryText(def, b), b.Fixed, b.MovedMicros/1000
	}
	return out, nil
}

func (h *Handlers) postBoundary(r *http.Request) (any, error) {
	tab, def, err := h.Resolve.HybridTable(r)
	if err != nil {
		return nil, err
	}
	var at *int64
	if text := r.URL.Query().Get("time"); text != "" {
		n, err := boundaryTime(&def.Schema.Fields[def.Schema.Index(def.Config.TimeColumn)], text)
		if err != nil {
			return nil, apierr.Invalid("parameter time: %v", err)
		}
		at = &n
	}
	b, err := h.Boundaries.Pin(r.Context(), tab, at)
	if err != nil {
		return nil, err
	}
	return httpapi.Changed(fmt.Sprintf("Time boundary successfully updated to: %s", clusterstate.BoundaryText(def, b)), nil), nil
}

// boundaryTime parses the time boundary of a hybrid table. If the time column stores formatted
// dates such as 20260131, the boundary must use the same format.
func boundaryTime(f *schema.Field, text string) (int64, error) {
	if !f.Type.IsTime() && f.Format.Kind == schema.FormatSimpleDate {
		return strconv.ParseInt(text, 10, 64)
	}
	return loads.ParseColumnTime(f, text)
}

func (h *Handlers) deleteBoundary(r *http.Request) (any, error) {
	tab, _, err := h.Resolve.HybridTable(r)
	if err != nil {
		return nil, err
	}
	if err := h.Boundaries.Unpin(r.Context(), tab); err != nil {
		return nil, err
	}
	return httpapi.Changed("Time boundary successfully deleted: it now advances with loaded files", nil), nil
}
