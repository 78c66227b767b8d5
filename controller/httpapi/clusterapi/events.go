package clusterapi

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/plural"
)

func (h *Handlers) eventRoutes() []httpapi.Route {
	return []httpapi.Route{{
		Method:  "GET",
		Path:    "/v1/events",
		Summary: "List cluster events and who initiated them, newest first",
		Out:     EventList{},
		Handle:  h.listEvents,
		Params:  [][2]string{{"table", "filter by table"}, {"limit", "maximum number of results; default 100"}},
	}}
}

// eventInfo is a cluster event. Events are derived from the state and not stored.
type eventInfo struct {
	Time    int64  `json:"timeMillis"`
	Kind    string `json:"kind" enum:"table,job,load,loss,instance"`
	Subject string `json:"subject"` // name of a table or instance, or id of a job
	Text    string `json:"text"`
	User    string `json:"user"` // who caused the event; "" if it was automatic or the user is unknown
	Failed  bool   `json:"failed"`
}

// EventList is the response to GET /v1/events.
type EventList struct {
	Events []eventInfo `json:"events"`
}

func (h *Handlers) listEvents(r *http.Request) (any, error) {
	var only *pb.Table
	if name := r.URL.Query().Get("table"); name != "" {
		r.SetPathValue("table", name)
		var err error
		if only, err = h.Resolve.Table(r); err != nil {
			return nil, err
		}
	}
	st := h.Cluster.State()
	all := jobEvents(st, only)
	for tab := range st.Tables() {
		if only == nil || only.Id == tab.Id {
			all = append(all, tableEvents(st, tab)...)
		}
	}
	for g := range st.Gaps() {
		if only == nil || only.Id == g.TableId {
			all = append(all, gapEvent(st, g))
		}
	}
	if only == nil {
		for in := range st.Instances() {
			all = append(all, eventInfo{Time: in.JoinedMicros / 1000, Kind: "instance", Subject: in.Id, Text: "joined the cluster"})
		}
	}
	slices.SortStableFunc(all, func(a, b eventInfo) int { return cmp.Compare(b.Time, a.Time) })
	page, err := httpapi.PageOf(r, all, 100)
	return EventList{append([]eventInfo{}, page...)}, err
}

func jobEvents(st *state.State, only *pb.Table) (out []eventInfo) {
	for j := range st.Jobs() {
		if only != nil && only.Id != j.TableId || j.Parent != 0 {
			continue
		}
		text := fmt.Sprintf("%s of %s is %s", j.Kind, j.Subject, strings.ToLower(state.JobStatusName(j.Status)))
		if j.Error != "" && !clusterstate.JobQuotesValues(j.Kind) {
			text += ": " + j.Error
		}
		out = append(out, eventInfo{Time: max(j.ChangedMicros, j.CreatedMicros) / 1000, Kind: "job", Subject: j.Id, Text: text, User: j.Owner,
			Failed: j.Status == pb.JobStatus_JOB_FAILED})
	}
	return out
}

func tableEvents(st *state.State, tab *pb.Table) []eventInfo {
	out := []eventInfo{{Time: tab.CreatedMicros / 1000, Kind: "table", Subject: tab.Name, Text: "created"}}
	for v := range st.TableVersions(tab.Id) {
		if v.Version > 1 {
			out = append(out, eventInfo{Time: v.TimeMicros / 1000, Kind: "table", Subject: tab.Name, Text: cmp.Or(v.Change, "changed"), User: v.User})
		}
	}
	for l := range st.TableLoads(tab.Id) {
		if l.Status == pb.LoadStatus_LOAD_COMMITTED && l.Job == 0 {
			out = append(out, eventInfo{
				Time:    l.FinishedMicros / 1000,
				Kind:    "load",
				Subject: tab.Name,
				Text:    fmt.Sprintf("%d %s loaded", l.Rows, plural.Form(l.Rows, "row was", "rows were")),
			})
		}
	}
	return out
}

func gapEvent(st *state.State, g *pb.Gap) eventInfo {
	what := "records"
	if g.Missing >= 0 {
		what = plural.Count(g.Missing, "record")
	}
	return eventInfo{Time: g.TimeMicros / 1000, Kind: "loss", Subject: st.Table(g.TableId).GetName(), Failed: true,
		Text: fmt.Sprintf("%s in partition %d were never consumed: %s", what, g.Partition, clusterstate.GapReason(g))}
}
