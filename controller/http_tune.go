package controller

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/controller/balance"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/jsontext"
)

func (h *placementapiService) tuneRoutes() []route {
	const one = "/instances/{instance}"
	tags := [][2]string{{"tags", "comma-separated tags; an empty value removes all tags"}, {"updateBrokerResource", "accepted for Pinot compatibility; tag changes take effect on brokers immediately"}}
	return []route{
		{method: "PUT", path: one + "/updateTags", summary: "Change the tags of an instance", params: tags, out: change{}, handle: h.updateTags},
		{method: "PUT", path: one, summary: "Change the tags and pool of an instance", body: true, out: change{}, handle: h.putInstanceConfig},
		{method: "PUT", path: one + "/state", summary: "Enable (ENABLE), drain (DISABLE) or remove (DROP) an instance", params: [][2]string{{"state", "ENABLE, DISABLE or DROP"}}, out: change{}, handle: h.putInstanceState},
		{method: "POST", path: one + "/state", summary: "Enable, drain or remove an instance, with the state in the request body", body: true, out: change{}, handle: h.putInstanceState},
		{method: "POST", path: one + "/updateBrokerResource", summary: "No-op: tag changes take effect on brokers immediately", out: change{}, handle: h.brokerResource},
		{method: "POST", path: "/tables/{table}/rebuildBrokerResourceFromHelixTags", summary: "No-op: tag changes take effect on brokers immediately", out: change{}, handle: h.brokerResource},
		{method: "POST", path: "/instances/updateTags/validate", summary: "Check which tables would have too few servers after a tag change", asks: true,
			in: []tagWish{}, out: []dropCheck{}, handle: h.validateTags},
		{method: "GET", path: "/instances/dropInstance/validate", summary: "Check whether instances can be safely removed",
			params: [][2]string{{"instanceNames", "instance id; can be repeated"}}, out: []dropCheck{}, handle: h.validateDrop},
		{method: "GET", path: "/v1/instances/{instance}/drain", summary: "Preview a drain: what would move, and what would be lost if the server were removed without one", out: drainPreview{}, handle: h.previewDrain},
		{method: "POST", path: "/v1/instances/{instance}/drain", summary: "Drain a server: move all its segments away and assign no new ones", out: jobInfo{}, handle: h.drainInstance},
		{method: "DELETE", path: "/v1/instances/{instance}/drain", summary: "Return a drained server to service", out: change{}, handle: h.undrainInstance},
	}
}

// tune atomically changes the tags, pools or drain flags of instances.
func (h *placementapiService) tune(ctx context.Context, list ...*pb.TuneInstance) error {
	_, err := h.Cluster.propose(ctx, tuneCommand(list...))
	return err
}

func tuneCommand(list ...*pb.TuneInstance) *pb.Command {
	return &pb.Command{Body: &pb.Command_TuneInstances{TuneInstances: &pb.TuneInstances{Instances: list}}}
}

func splitTags(text string) []string {
	out := []string{}
	for _, tag := range strings.Split(text, ",") {
		if tag = strings.TrimSpace(tag); tag != "" {
			out = append(out, tag)
		}
	}
	return out
}

func (h *placementapiService) updateTags(r *http.Request) (any, error) {
	in, err := h.instance(r)
	if err != nil {
		return nil, err
	}
	tags := splitTags(r.URL.Query().Get("tags"))
	if why := assign.CheckTags(in.Role, tags); why != "" {
		return nil, invalid("%s", why)
	}
	if err := h.tune(r.Context(), &pb.TuneInstance{Id: in.Id, Tags: &pb.TagList{Tags: tags}}); err != nil {
		return nil, err
	}
	return changed(fmt.Sprintf("Updated tags: %v for instance: %s", tags, in.Id), h.unplaceable(r.Context())), nil
}

// unplaceable names the tables that have too few servers.
func (h *placementapiService) unplaceable(ctx context.Context) []string {
	return h.tablesWithout(h.Cluster.State(), h.Liveness.observed(ctx))
}

// tablesWithout names the tables that have too few servers in a state.
func (h *placementapiService) tablesWithout(st *state.State, observed map[string]observation) []string {
	cluster := assign.Survey(st, h.Placement.healthOf(st, observed))
	var out []string
	for tab := range st.Tables() {
		rules, err := assign.RulesOf(tab)
		if err != nil {
			continue
		}
		if why := rules.Check(cluster); why != "" {
			out = append(out, fmt.Sprintf("table %q: %s; its segments are not moved", typedName(tab), why))
		}
	}
	return out
}

// putInstanceConfig applies the tags and pool of Pinot's instance document and ignores its
// addresses.
func (h *placementapiService) putInstanceConfig(r *http.Request) (any, error) {
	in, err := h.instance(r)
	if err != nil {
		return nil, err
	}
	b, err := readBody(r)
	if err != nil {
		return nil, err
	}
	var doc struct {
		Tags  []string                   `json:"tags"`
		Pools map[string]json.RawMessage `json:"pools"`
		Pool  *string                    `json:"pool"`
	}
	if err := json.Unmarshal(b, &doc); err != nil {
		return nil, invalid("invalid instance in request body: %s", jsontext.Explain(err))
	}
	t := &pb.TuneInstance{Id: in.Id}
	if doc.Tags != nil {
		if why := assign.CheckTags(in.Role, doc.Tags); why != "" {
			return nil, invalid("%s", why)
		}
		t.Tags = &pb.TagList{Tags: doc.Tags}
	}
	if t.Pool, err = onePool(doc.Pool, doc.Pools); err != nil {
		return nil, err
	}
	if err := h.tune(r.Context(), t); err != nil {
		return nil, err
	}
	return changed("Updated instance "+in.Id, h.unplaceable(r.Context())), nil
}

// onePool reduces Pinot's per-tag pools to a single pool, or nil.
func onePool(pool *string, pools map[string]json.RawMessage) (*string, error) {
	for _, raw := range pools {
		name := strings.Trim(string(raw), `"`)
		if pool != nil && *pool != name {
			return nil, invalid("pools: an instance must be in the same pool for all its tags")
		}
		pool = &name
	}
	return pool, nil
}

func (h *placementapiService) putInstanceState(r *http.Request) (any, error) {
	want := r.URL.Query().Get("state")
	if want == "" && r.Method == http.MethodPost {
		b, err := readBody(r)
		if err != nil {
			return nil, err
		}
		want = strings.Trim(strings.TrimSpace(string(b)), `"`)
	}
	switch strings.ToUpper(want) {
	case "ENABLE":
		return h.undrainInstance(r)
	case "DISABLE":
		job, err := h.drainInstance(r)
		if err != nil {
			return nil, err
		}
		return changed("Its segments are being moved by job "+job.(jobInfo).ID, nil), nil
	case "DROP":
		return h.removeInstance(r)
	}
	return nil, invalid("state must be ENABLE, DISABLE or DROP, not %q", want)
}

func (h *placementapiService) brokerResource(*http.Request) (any, error) {
	return changed("Tag changes take effect on brokers immediately; nothing to update", nil), nil
}

// server returns the instance of a request, which must be a server.
func (h *placementapiService) server(r *http.Request) (*pb.Instance, error) {
	in, err := h.instance(r)
	if err == nil && in.Role != pb.Role_ROLE_SERVER {
		return nil, invalid("instance %s is not a server and holds no segments", in.Id)
	}
	return in, err
}

// drainInstance begins to empty a server, unless some segments have nowhere to go.
func (h *placementapiService) drainInstance(r *http.Request) (any, error) {
	in, err := h.server(r)
	if err != nil {
		return nil, err
	}
	if j := h.drainOf(in.Id); j != nil {
		return jobInfoOf(j), nil // idempotent
	}
	if left := h.homeless(r.Context(), in.Id); len(left) > 0 {
		return nil, conflict("instance %s cannot be drained: %s", in.Id, strings.Join(left, "; "))
	}
	// Use one command: a server marked as draining without a job would never drain.
	yes := true
	_, err = h.Cluster.propose(r.Context(), &pb.Command{Key: newKey(), Body: &pb.Command_Batch{Batch: &pb.Batch{Commands: []*pb.Command{
		tuneCommand(&pb.TuneInstance{Id: in.Id, Draining: &yes}),
		{Body: &pb.Command_BeginJob{BeginJob: &pb.BeginJob{Job: balance.Drain(in.Id, requester(r))}}},
	}}}})
	j := h.lastDrain(in.Id)
	if err == nil || errors.Is(err, api.ErrConflict) && state.JobOpen(j) { // a concurrent request won
		return jobInfoOf(j), nil
	}
	return nil, err
}

// drainOf returns the open job that drains a server, nil if there is none.
func (h *placementapiService) drainOf(id string) *pb.Job {
	if j := h.lastDrain(id); state.JobOpen(j) {
		return j
	}
	return nil
}

// lastDrain returns the latest job that drains or drained a server, nil if there is none.
func (h *placementapiService) lastDrain(id string) (last *pb.Job) {
	for j := range h.Cluster.State().Jobs() {
		if j.Kind == balance.KindDrain && j.Subject == id && j.Number > last.GetNumber() {
			last = j
		}
	}
	return last
}

// homeless describes the tables whose segments cannot be moved off a server.
func (h *placementapiService) homeless(ctx context.Context, id string) []string {
	st := h.Cluster.State()
	cluster := h.Placement.survey(ctx, st)
	var out []string
	for tab := range st.Tables() {
		if st.Held(tab.Id, id) == (state.Held{}) {
			continue
		}
		rules, err := assign.RulesOf(tab)
		if err != nil {
			out = append(out, fmt.Sprintf("could not read the config of table %q: %v", typedName(tab), err))
			continue
		}
		if p := cluster.Table(rules, assign.Scope{From: id, Consuming: true}, h.Now().UnixMicro()); p.Stuck > 0 {
			out = append(out, fmt.Sprintf("%d segments of table %q cannot be moved: no other server with tag %s can host them", p.Stuck, typedName(tab), rules.Classes[0].Tag))
		}
	}
	return out
}

func (h *placementapiService) undrainInstance(r *http.Request) (any, error) {
	in, err := h.instance(r)
	if err != nil {
		return nil, err
	}
	if j := h.drainOf(in.Id); j != nil {
		if _, err := h.Jobs.steerJob(r.Context(), j.Id, pb.JobStatus_JOB_CANCELLED, "the instance was re-enabled"); err != nil && !errors.Is(err, api.ErrConflict) {
			return nil, err
		}
	}
	no := false
	if err := h.tune(r.Context(), &pb.TuneInstance{Id: in.Id, Draining: &no, Removed: &no}); err != nil {
		return nil, err
	}
	return changed("Instance "+in.Id+" is accepting segments again", nil), nil
}

// removeInstance unregisters an instance without segments. A running instance is unregistered when
// it stops.
func (h *placementapiService) removeInstance(r *http.Request) (any, error) {
	in, err := h.instance(r)
	if err != nil {
		return nil, err
	}
	if why := h.keeps(r.Context(), in); why != "" {
		return nil, conflict("%s", why)
	}
	if h.Liveness.observed(r.Context())[in.Id].alive {
		yes := true
		if err := h.tune(r.Context(), &pb.TuneInstance{Id: in.Id, Removed: &yes}); err != nil {
			return nil, err
		}
		return changed("Successfully dropped instance "+in.Id, []string{"the instance is still running: it receives no new work and is removed when it stops"}), nil
	}
	_, err = h.Cluster.propose(r.Context(), &pb.Command{Key: newKey(), Body: &pb.Command_RemoveInstance{RemoveInstance: &pb.RemoveInstance{Id: in.Id}}})
	if err != nil {
		return nil, err
	}
	return changed("Successfully dropped instance "+in.Id, nil), nil
}

// keeps returns why an instance cannot be removed, or "".
func (h *placementapiService) keeps(ctx context.Context, in *pb.Instance) string {
	const show = 5
	st, alive := h.Cluster.State(), h.Liveness.observed(ctx)[in.Id].alive
	if held := st.Held(0, in.Id); held != (state.Held{}) {
		var only, some []string
		for seg := range st.SegmentsOf(in.Id) {
			if some = append(some, seg.Name); len(seg.Replicas) == 1 && onlyOnServers(seg) {
				only = append(only, seg.Name)
			}
		}
		why := fmt.Sprintf("instance %s %sholds %d segments that would lose a replica: %s",
			in.Id, map[bool]string{true: "is alive and "}[alive], len(some), firstOf(some, show))
		if len(only) > 0 {
			why += fmt.Sprintf("; it has the only replica of %d segments, whose rows would be lost: %s", len(only), firstOf(only, show))
		}
		return why + ". Drain it first: POST /v1/instances/" + in.Id + "/drain"
	}
	serves := len(in.Tags) > 0 || !in.TagsSet
	if alive && (in.Role == pb.Role_ROLE_CONTROLLER || serves && !in.Draining) {
		return fmt.Sprintf("instance %s is alive: stop it or remove its tags first", in.Id)
	}
	return ""
}

// onlyOnServers reports whether a segment has ended but is not in the deep store yet.
func onlyOnServers(seg *pb.Segment) bool {
	return seg.Status == pb.SegmentStatus_SEGMENT_ENDED || seg.Status == pb.SegmentStatus_SEGMENT_COMMITTED
}

func firstOf(names []string, n int) string {
	if len(names) > n {
		return strings.Join(names[:n], ", ") + ", …"
	}
	return strings.Join(names, ", ")
}

// dropCheck is the result of validating a removal or tag change.
type dropCheck struct {
	Instance string      `json:"instanceName"`
	Safe     bool        `json:"isSafe"`
	Issues   []dropIssue `json:"issues"`
}

type dropIssue struct {
	Code    string `json:"code"`
	Message string `json:"message"`
}

func (h *placementapiService) validateDrop(r *http.Request) (any, error) {
	out := []dropCheck{}
	for _, id := range r.URL.Query()["instanceNames"] {
		in := h.Cluster.State().Instance(id)
		if in == nil {
			return nil, notFound("instance %q does not exist", id)
		}
		check := dropCheck{Instance: id, Safe: true, Issues: []dropIssue{}}
		if why := h.keeps(r.Context(), in); why != "" {
			check.Safe, check.Issues = false, []dropIssue{{"IN_USE", why}}
		}
		out = append(out, check)
	}
	return out, nil
}

// tagWish is a proposed tag change.
type tagWish struct {
	Instance string   `json:"instanceName"`
	Tags     []string `json:"newTags"`
}

// validateTags reports the tables that a tag change would leave with too few servers.
func (h *placementapiService) validateTags(r *http.Request) (any, error) {
	b, err := readBody(r)
	if err != nil {
		return nil, err
	}
	var wishes []tagWish
	if err := json.Unmarshal(b, &wishes); err != nil {
		return nil, invalid("request body must be a list of objects with the fields instanceName and newTags: %s", jsontext.Explain(err))
	}
	observed, out := h.Liveness.observed(r.Context()), []dropCheck{}
	for _, w := range wishes {
		in := h.Cluster.State().Instance(w.Instance)
		if in == nil {
			return nil, notFound("instance %q does not exist", w.Instance)
		}
		check := dropCheck{Instance: w.Instance, Safe: true, Issues: []dropIssue{}}
		issue := func(code, why string) {
			check.Safe = false
			check.Issues = append(check.Issues, dropIssue{code, why})
		}
		if why := assign.CheckTags(in.Role, w.Tags); why != "" {
			issue("BAD_TAGS", why)
		}
		// Apply is pure, so this only simulates the change.
		then, _ := h.Cluster.State().Apply(h.Cluster.State().Index+1, tuneCommand(&pb.TuneInstance{Id: in.Id, Tags: &pb.TagList{Tags: w.Tags}}))
		for _, why := range h.tablesWithout(then, observed) {
			issue("TOO_FEW_SERVERS", why)
		}
		out = append(out, check)
	}
	return out, nil
}
