package placementapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/plural"
)

func (h *Handlers) updateInstanceRoutes() []httpapi.Route {
	const one = "/instances/{instance}"
	tags := [][2]string{
		{"tags", "comma-separated tags; an empty value removes all tags"},
		{"updateBrokerResource", "accepted for Pinot compatibility; tag changes take effect on brokers immediately"},
	}
	return []httpapi.Route{
		{Method: "PUT", Path: one + "/updateTags", Summary: "Change the tags of an instance", Params: tags, Out: rest.Change{}, Handle: h.updateTags},
		{Method: "PUT", Path: one, Summary: "Change the tags and pool of an instance", Body: true, Out: rest.Change{}, Handle: h.putInstanceConfig},
		{
			Method:  "PUT",
			Path:    one + "/state",
			Summary: "Enable (ENABLE), drain (DISABLE) or remove (DROP) an instance",
			Params:  [][2]string{{"state", "ENABLE, DISABLE or DROP"}},
			Out:     rest.Change{},
			Handle:  h.putInstanceState,
		},
		{
			Method:  "POST",
			Path:    one + "/state",
			Summary: "Enable, drain or remove an instance; the request body specifies the new state",
			Body:    true,
			Out:     rest.Change{},
			Handle:  h.putInstanceState,
		},
		{
			Method:  "POST",
			Path:    one + "/updateBrokerResource",
			Summary: "No-op: tag changes take effect on brokers immediately",
			Out:     rest.Change{},
			Handle:  h.brokerResource,
		},
		{
			Method:  "POST",
			Path:    "/tables/{table}/rebuildBrokerResourceFromHelixTags",
			Summary: "No-op: tag changes take effect on brokers immediately",
			Out:     rest.Change{},
			Handle:  h.brokerResource,
		},
		{Method: "POST", Path: "/instances/updateTags/validate", Summary: "Check which tables would have too few servers after a tag change", ReadOnly: true,
			In: []tagUpdate{}, Out: []dropCheck{}, Handle: h.validateTags},
		{Method: "GET", Path: "/instances/dropInstance/validate", Summary: "Check whether instances can be safely removed",
			Params: [][2]string{{"instanceNames", "instance id; can be repeated"}}, Out: []dropCheck{}, Handle: h.validateDrop},
		{
			Method:  "GET",
			Path:    "/v1/instances/{instance}/drain",
			Summary: "Preview draining a server. Shows what would move, and what would be lost if you removed the server without draining it",
			Out:     DrainPreview{},
			Handle:  h.previewDrain,
		},
		{
			Method:  "POST",
			Path:    "/v1/instances/{instance}/drain",
			Summary: "Drain a server: move all its segments away and assign no new ones",
			Out:     rest.JobInfo{},
			Handle:  h.drainInstance,
		},
		{
			Method:  "DELETE",
			Path:    "/v1/instances/{instance}/drain",
			Summary: "Return a drained server to service",
			Out:     rest.Change{},
			Handle:  h.undrainInstance,
		},
	}
}

// updateInstances atomically changes the tags, pools or drain flags of instances.
func (h *Handlers) updateInstances(ctx context.Context, list ...*pb.InstanceUpdate) error {
	_, err := h.Cluster.Propose(ctx, updateCommand(list...))
	return err
}

func updateCommand(list ...*pb.InstanceUpdate) *pb.Command {
	return &pb.Command{Body: &pb.Command_UpdateInstances{UpdateInstances: &pb.UpdateInstances{Instances: list}}}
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

func (h *Handlers) updateTags(r *http.Request) (any, error) {
	in, err := h.instance(r)
	if err != nil {
		return nil, err
	}
	tags := splitTags(r.URL.Query().Get("tags"))
	if why := assign.CheckTags(in.Role, tags); why != "" {
		return nil, apierr.Invalid("%s", why)
	}
	if err := h.updateInstances(r.Context(), &pb.InstanceUpdate{Id: in.Id, Tags: &pb.TagList{Tags: tags}}); err != nil {
		return nil, err
	}
	return httpapi.Changed(fmt.Sprintf("Updated tags: %v for instance: %s", tags, in.Id), h.placementWarnings(r.Context())), nil
}

// placementWarnings returns a warning for each table that currently has too few servers.
func (h *Handlers) placementWarnings(ctx context.Context) []string {
	return h.tablesLackingServers(h.Cluster.State(), h.Liveness.Observe(ctx))
}

// tablesLackingServers returns a warning for each table that has too few servers in st.
func (h *Handlers) tablesLackingServers(st *state.State, observed map[string]members.Observation) []string {
	cluster := assign.Survey(st, h.Placement.HealthOf(st, observed))
	var out []string
	for tab := range st.Tables() {
		rules, err := assign.RulesOf(tab)
		if err != nil {
			continue
		}
		if why := rules.Check(cluster); why != "" {
			out = append(out, fmt.Sprintf("table %q: %s; the table's segments will not be moved", lookup.TypedName(tab), why))
		}
	}
	return out
}

// putInstanceConfig applies the tags and pool of Pinot's instance document and ignores its
// addresses.
func (h *Handlers) putInstanceConfig(r *http.Request) (any, error) {
	in, err := h.instance(r)
	if err != nil {
		return nil, err
	}
	b, err := httpapi.ReadBody(r)
	if err != nil {
		return nil, err
	}
	var doc struct {
		Tags  []string                   `json:"tags"`
		Pools map[string]json.RawMessage `json:"pools"`
		Pool  *string                    `json:"pool"`
	}
	if err := json.Unmarshal(b, &doc); err != nil {
		return nil, apierr.Invalid("invalid instance in request body: %s", jsontext.Explain(err))
	}
	t := &pb.InstanceUpdate{Id: in.Id}
	if doc.Tags != nil {
		if why := assign.CheckTags(in.Role, doc.Tags); why != "" {
			return nil, apierr.Invalid("%s", why)
		}
		t.Tags = &pb.TagList{Tags: doc.Tags}
	}
	if t.Pool, err = onePool(doc.Pool, doc.Pools); err != nil {
		return nil, err
	}
	if err := h.updateInstances(r.Context(), t); err != nil {
		return nil, err
	}
	return httpapi.Changed("Updated instance "+in.Id, h.placementWarnings(r.Context())), nil
}

// onePool returns the instance's pool, or nil if none is given. Pinot allows a different pool for
// each tag, but Alluvium requires all of them to be the same.
func onePool(pool *string, pools map[string]json.RawMessage) (*string, error) {
	for _, raw := range pools {
		name := strings.Trim(string(raw), `"`)
		if pool != nil && *pool != name {
			return nil, apierr.Invalid("pools: assigning an instance to several pools is not supported; use the same pool for every tag")
		}
		pool = &name
	}
	return pool, nil
}

func (h *Handlers) putInstanceState(r *http.Request) (any, error) {
	want := r.URL.Query().Get("state")
	if want == "" && r.Method == http.MethodPost {
		b, err := httpapi.ReadBody(r)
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
		return httpapi.Changed("The instance's segments are being moved by job "+job.(rest.JobInfo).ID, nil), nil
	case "DROP":
		return h.removeInstance(r)
	}
	return nil, apierr.Invalid("state must be ENABLE, DISABLE or DROP, not %q", want)
}

func (h *Handlers) brokerResource(*http.Request) (any, error) {
	return httpapi.Changed("Tag changes take effect on brokers immediately; nothing to update", nil), nil
}

// removeInstance unregisters an instance without segments. A running instance is unregistered when
// it stops.
func (h *Handlers) removeInstance(r *http.Request) (any, error) {
	in, err := h.instance(r)
	if err != nil {
		return nil, err
	}
	if why := h.removalObstacle(r.Context(), in); why != "" {
		return nil, apierr.Conflict("%s", why)
	}
	if h.Liveness.Observe(r.Context())[in.Id].Alive {
		yes := true
		if err := h.updateInstances(r.Context(), &pb.InstanceUpdate{Id: in.Id, Removed: &yes}); err != nil {
			return nil, err
		}
		return httpapi.Changed("Successfully dropped instance "+in.Id,
			[]string{"the instance is still running: it receives no new work and is removed when it stops"}), nil
	}
	_, err = h.Cluster.Propose(r.Context(), &pb.Command{
		Key:  proposer.NewKey(),
		Body: &pb.Command_RemoveInstance{RemoveInstance: &pb.RemoveInstance{Id: in.Id}},
	})
	if err != nil {
		return nil, err
	}
	return httpapi.Changed("Successfully dropped instance "+in.Id, nil), nil
}

// removalObstacle returns why an instance cannot be removed, or "".
func (h *Handlers) removalObstacle(ctx context.Context, in *pb.Instance) string {
	const show = 5
	st, alive := h.Cluster.State(), h.Liveness.Observe(ctx)[in.Id].Alive
	if held := st.Held(0, in.Id); held != (state.Held{}) {
		var only, some []string
		for seg := range st.SegmentsOf(in.Id) {
			if some = append(some, seg.Name); len(seg.Replicas) == 1 && onlyOnServers(seg) {
				only = append(only, seg.Name)
			}
		}
		why := fmt.Sprintf("instance %s %sholds %s that would lose a replica: %s",
			in.Id, map[bool]string{true: "is alive and "}[alive], plural.Count(len(some), "segment"), apierr.FirstOf(some, show))
		if len(only) > 0 {
			why += fmt.Sprintf("; it has the only replica of %s, whose rows would be lost: %s", plural.Count(len(only), "segment"), apierr.FirstOf(only, show))
		}
		return why + ". Drain it first: POST /v1/instances/" + in.Id + "/drain"
	}
	serves := len(in.Tags) > 0 || !in.TagsSet
	if alive && (in.Role == pb.Role_ROLE_CONTROLLER || serves && !in.Draining) {
		return fmt.Sprintf("instance %s is alive: stop it or remove its tags first", in.Id)
	}
	return ""
}

// onlyOnServers reports whether a segment has stopped consuming but is not in the deep store yet.
func onlyOnServers(seg *pb.Segment) bool {
	return seg.Status == pb.SegmentStatus_SEGMENT_ENDED || seg.Status == pb.SegmentStatus_SEGMENT_COMMITTED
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

func (h *Handlers) validateDrop(r *http.Request) (any, error) {
	out := []dropCheck{}
	for _, id := range r.URL.Query()["instanceNames"] {
		in := h.Cluster.State().Instance(id)
		if in == nil {
			return nil, apierr.NotFound("instance %q does not exist", id)
		}
		check := dropCheck{Instance: id, Safe: true, Issues: []dropIssue{}}
		if why := h.removalObstacle(r.Context(), in); why != "" {
			check.Safe, check.Issues = false, []dropIssue{{"IN_USE", why}}
		}
		out = append(out, check)
	}
	return out, nil
}

// tagUpdate is a proposed tag change.
type tagUpdate struct {
	Instance string   `json:"instanceName"`
	Tags     []string `json:"newTags"`
}

// validateTags reports the tables that a tag change would leave with too few servers.
func (h *Handlers) validateTags(r *http.Request) (any, error) {
	b, err := httpapi.ReadBody(r)
	if err != nil {
		return nil, err
	}
	var updates []tagUpdate
	if err := json.Unmarshal(b, &updates); err != nil {
		return nil, apierr.Invalid("request body must be a list of objects with the fields instanceName and newTags: %s", jsontext.Explain(err))
	}
	observed, out := h.Liveness.Observe(r.Context()), []dropCheck{}
	for _, w := range updates {
		in := h.Cluster.State().Instance(w.Instance)
		if in == nil {
			return nil, apierr.NotFound("instance %q does not exist", w.Instance)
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
		then, _ := h.Cluster.State().Apply(h.Cluster.State().Index+1, updateCommand(&pb.InstanceUpdate{Id: in.Id, Tags: &pb.TagList{Tags: w.Tags}}))
		for _, why := range h.tablesLackingServers(then, observed) {
			issue("TOO_FEW_SERVERS", why)
		}
		out = append(out, check)
	}
	return out, nil
}
