package placementapi

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
)

func (h *Handlers) partitionRoutes() []httpapi.Route {
	const one = "/tables/{table}"
	class := [][2]string{{"type", "CONSUMING, COMPLETED, OFFLINE or the name of a tier"}}
	return []httpapi.Route{
		{
			Method:  "GET",
			Path:    one + "/instancePartitions",
			Summary: "List servers by partition and replica group",
			Params:  class,
			Out:     map[string]pinotParts{},
			Handle:  h.getParts,
		},
		{
			Method:  "PUT",
			Path:    one + "/instancePartitions",
			Summary: "Assign servers to replica groups manually",
			Params:  class,
			Body:    true,
			Out:     map[string]pinotParts{},
			Handle:  h.putParts,
		},
		{
			Method:  "DELETE",
			Path:    one + "/instancePartitions",
			Summary: "Return to automatic assignment of servers",
			Params:  class,
			Out:     rest.Change{},
			Handle:  h.deleteParts,
		},
		{Method: "POST", Path: one + "/assignInstances", Summary: "Assign servers according to the table config",
			Params: append(class, [2]string{"dryRun", "if true, do not apply the changes"}), Out: map[string]pinotParts{}, Handle: h.assignInstances},
		{
			Method:  "POST",
			Path:    one + "/replaceInstance",
			Summary: "Replace one server with another",
			Params: append(class, [2]string{"oldInstanceId", "server to replace"},
				[2]string{"newInstanceId", "replacement server"}),
			Out:    map[string]pinotParts{},
			Handle: h.replaceInstance,
		},
		{
			Method:  "GET",
			Path:    "/segments/{table}/tiers",
			Summary: "Get the target tier of each segment of a table",
			Out:     segmentTiers{},
			Handle:  h.Resolve.ForTable(h.segmentTiers),
		},
		{
			Method:  "GET",
			Path:    "/segments/{table}/{segment}/tiers",
			Summary: "Get the target tier of a segment",
			Out:     segmentTiers{},
			Handle:  h.Resolve.ForTable(h.segmentTiers),
		},
	}
}

// pinotParts is an assignment of servers to replica groups in Pinot's InstancePartitions format. It
// maps "<partition>_<replica group>" to instance IDs.
type pinotParts struct {
	Name  string              `json:"instancePartitionsName"`
	Parts map[string][]string `json:"partitionToInstancesMap"`
}

func partsKey(p *pb.InstancePartitions, i int) string {
	return fmt.Sprintf("%d_%d", i/int(p.ReplicaGroups), i%int(p.ReplicaGroups))
}

func (h *Handlers) pinotPartsOf(tab *pb.Table, class *assign.Class, p *pb.InstancePartitions) pinotParts {
	out := pinotParts{Name: tab.Name + "_" + class.Name, Parts: map[string][]string{}}
	if p == nil {
		out.Parts["0_0"] = lookup.InstancesWithTag(h.Cluster.State(), pb.Role_ROLE_SERVER, class.Tag)
		return out
	}
	for i, g := range p.Groups {
		out.Parts[partsKey(p, i)] = g.Instances
	}
	return out
}

// classes returns the table's placement classes, such as CONSUMING or COMPLETED, that the type
// parameter selects. The default is all of them.
func (h *Handlers) classes(r *http.Request) (*pb.Table, []assign.Class, error) {
	want := r.URL.Query().Get("type")
	q := r.URL.Query()
	// On this route, type names a placement class. Remove it, so that Resolve.Table does not read
	// it as a table type.
	q.Del("type")
	r.URL.RawQuery = q.Encode()
	tab, err := h.Resolve.Table(r)
	if err != nil {
		return nil, nil, err
	}
	rules, err := assign.RulesOf(tab)
	if err != nil {
		return nil, nil, err
	}
	var out []assign.Class
	for _, class := range rules.Classes {
		if want == "" || strings.EqualFold(want, class.Name) {
			out = append(out, class)
		}
	}
	if len(out) == 0 {
		return nil, nil, apierr.NotFound("table %q has no segments of type %q", tab.Name, want)
	}
	return tab, out, nil
}

func (h *Handlers) getParts(r *http.Request) (any, error) {
	tab, classes, err := h.classes(r)
	if err != nil {
		return nil, err
	}
	out := map[string]pinotParts{}
	for i := range classes {
		out[classes[i].Name] = h.pinotPartsOf(tab, &classes[i], classes[i].Parts())
	}
	return out, nil
}

func instancePartitionsCommand(tab *pb.Table, parts ...*pb.InstancePartitions) *pb.Command {
	return &pb.Command{Body: &pb.Command_SetInstancePartitions{SetInstancePartitions: &pb.SetInstancePartitions{TableId: tab.Id, Partitions: parts}}}
}

func (h *Handlers) putPartitions(r *http.Request, tab *pb.Table, parts ...*pb.InstancePartitions) error {
	_, err := h.Cluster.Propose(r.Context(), instancePartitionsCommand(tab, parts...))
	return err
}

func (h *Handlers) putParts(r *http.Request) (any, error) {
	tab, classes, err := h.classes(r)
	if err != nil {
		return nil, err
	}
	b, err := httpapi.ReadBody(r)
	if err != nil {
		return nil, err
	}
	var doc pinotParts
	if err := json.Unmarshal(b, &doc); err != nil {
		return nil, apierr.Invalid("invalid instance partitions in request body: %s", jsontext.Explain(err))
	}
	name := strings.TrimPrefix(doc.Name, tab.Name+"_")
	at := slices.IndexFunc(classes, func(class assign.Class) bool { return class.Name == name })
	if at < 0 {
		return nil, apierr.Invalid("instancePartitionsName: %q is not a valid instance partitions name for this table", doc.Name)
	}
	parts, err := h.partsFrom(&doc, &classes[at])
	if err != nil {
		return nil, err
	}
	if err := h.putPartitions(r, tab, parts); err != nil {
		return nil, err
	}
	return map[string]pinotParts{name: h.pinotPartsOf(tab, &classes[at], parts)}, nil
}

// partsFrom parses instance partitions. It checks that each server exists, has the required tag,
// and belongs to only one replica group.
func (h *Handlers) partsFrom(doc *pinotParts, class *assign.Class) (*pb.InstancePartitions, error) {
	p := &pb.InstancePartitions{Class: class.Name, Fixed: true}
	for key := range doc.Parts {
		part, group, ok := strings.Cut(key, "_")
		i, err1 := strconv.ParseUint(part, 10, 16)
		j, err2 := strconv.ParseUint(group, 10, 16)
		if !ok || err1 != nil || err2 != nil {
			return nil, apierr.Invalid("partitionToInstancesMap: key %q is not of the form <partition>_<replica group>", key)
		}
		p.Partitions, p.ReplicaGroups = max(p.Partitions, uint32(i)+1), max(p.ReplicaGroups, uint32(j)+1)
	}
	if int(p.Partitions*p.ReplicaGroups) != len(doc.Parts) || len(doc.Parts) == 0 {
		return nil, apierr.Invalid("partitionToInstancesMap has %d entries, but needs one for each combination of %d partitions and %d replica groups",
			len(doc.Parts), p.Partitions, p.ReplicaGroups)
	}
	group := map[string]int{}
	for i := range len(doc.Parts) {
		key := partsKey(p, i)
		for _, id := range doc.Parts[key] {
			in := h.Cluster.State().Instance(id)
			if in.GetRole() != pb.Role_ROLE_SERVER || !assign.HasTag(in, class.Tag) {
				return nil, apierr.Invalid("partitionToInstancesMap.%s: %q is not a server with tag %s", key, id, class.Tag)
			}
			if other, known := group[id]; known && other != i%int(p.ReplicaGroups) {
				return nil, apierr.Invalid("partitionToInstancesMap.%s: server %s cannot be in two replica groups", key, id)
			}
			group[id] = i % int(p.ReplicaGroups)
		}
		if len(doc.Parts[key]) == 0 {
			return nil, apierr.Invalid("partitionToInstancesMap.%s: no servers specified", key)
		}
		p.Groups = append(p.Groups, &pb.InstanceGroup{Instances: doc.Parts[key]})
	}
	return p, nil
}

func (h *Handlers) deleteParts(r *http.Request) (any, error) {
	tab, classes, err := h.classes(r)
	if err != nil {
		return nil, err
	}
	var gone []*pb.InstancePartitions
	for _, class := range classes {
		gone = append(gone, &pb.InstancePartitions{Class: class.Name})
	}
	if err := h.putPartitions(r, tab, gone...); err != nil {
		return nil, err
	}
	return httpapi.Changed("Instance partitions removed", nil), nil
}

func (h *Handlers) assignInstances(r *http.Request) (any, error) {
	tab, classes, err := h.classes(r)
	if err != nil {
		return nil, err
	}
	dry, err := httpapi.BoolParam(r, "dryRun", false)
	if err != nil {
		return nil, err
	}
	cluster := h.Placement.Survey(r.Context(), h.Cluster.State())
	out, parts := map[string]pinotParts{}, []*pb.InstancePartitions{}
	for i := range classes {
		class := &classes[i]
		var p *pb.InstancePartitions
		if class.HasReplicaGroups() {
			if p, err = assign.PartitionInstances(cluster, class, class.Parts()); err != nil {
				return nil, apierr.Conflict("%v", err)
			}
			parts = append(parts, p)
		}
		out[class.Name] = h.pinotPartsOf(tab, class, p)
	}
	if !dry && len(parts) > 0 {
		err = h.putPartitions(r, tab, parts...)
	}
	return out, err
}

func (h *Handlers) replaceInstance(r *http.Request) (any, error) {
	old, next := r.URL.Query().Get("oldInstanceId"), r.URL.Query().Get("newInstanceId")
	tab, classes, err := h.classes(r)
	if err != nil {
		return nil, err
	}
	out, parts := map[string]pinotParts{}, []*pb.InstancePartitions{}
	for i := range classes {
		class := &classes[i]
		p := proto.Clone(class.Parts()).(*pb.InstancePartitions)
		found := false
		for _, g := range p.GetGroups() {
			if at := slices.Index(g.Instances, old); at >= 0 {
				g.Instances[at], found = next, true
			}
		}
		if !found {
			continue
		}
		doc := h.pinotPartsOf(tab, class, p)
		if p, err = h.partsFrom(&doc, class); err != nil {
			return nil, err
		}
		p.Fixed = class.Parts().Fixed
		parts, out[class.Name] = append(parts, p), doc
	}
	if len(parts) == 0 {
		return nil, apierr.NotFound("%q is not in any instance partition of table %q", old, tab.Name)
	}
	return out, h.putPartitions(r, tab, parts...)
}

type segmentTiers struct {
	Table    string                 `json:"tableName"`
	Segments map[string]segmentTier `json:"segmentTiers"`
}

type segmentTier struct {
	Tier string `json:"targetTier"` // CONSUMING, COMPLETED, OFFLINE or a tier name
	Tag  string `json:"serverTag"`
}

func (h *Handlers) segmentTiers(r *http.Request, tab *pb.Table) (any, error) {
	rules, err := assign.RulesOf(tab)
	if err != nil {
		return nil, err
	}
	out := segmentTiers{Table: lookup.TypedName(tab), Segments: map[string]segmentTier{}}
	for seg := range h.Cluster.State().TableSegments(tab.Id) {
		if name := r.PathValue("segment"); name == "" || name == seg.Name {
			now := h.Now().UnixMicro()
			class := rules.ClassOf(seg, now)
			place := segmentTier{class.Name, class.Tag}
			if tier := rules.TierOf(seg, now); tier != nil {
				place.Tier = tier.Name
			}
			out.Segments[seg.Name] = place
		}
	}
	if name := r.PathValue("segment"); name != "" && len(out.Segments) == 0 {
		return nil, apierr.NotFound("table %q has no segment %q", tab.Name, name)
	}
	return out, nil
}

// tenantPartsRoutes returns the routes for a tenant's instance partitions, the assignment of
// servers to replica groups. In Pinot, tables may share their tenant's assignment. In Alluvium each
// table has its own, so these routes apply to every table of the tenant.

func (h *Handlers) tenantPartsRoutes() []httpapi.Route {
	const path = "/tenants/{tenant}/instancePartitions"
	class := [][2]string{{"instancePartitionType", "OFFLINE, CONSUMING, COMPLETED or the name of a tier; default: the first that a table has"}}
	return []httpapi.Route{
		{
			Method:  "GET",
			Path:    path,
			Summary: "List servers by partition and replica group. All tables of the tenant must have the same server assignment",
			Params:  class,
			Out:     pinotParts{},
			Handle:  h.getTenantParts,
		},
		{
			Method:  "PUT",
			Path:    path,
			Summary: "Assign servers to replica groups for all tables of a tenant",
			Params:  class,
			In:      pinotParts{},
			Out:     pinotParts{},
			Handle:  h.putTenantParts,
		},
	}
}

// tenantClass identifies one placement class (assign.Class) of a table that belongs to a tenant.
type tenantClass struct {
	tab   *pb.Table
	class assign.Class
}

// tenantClasses returns the requested placement class, such as CONSUMING, for each table of the
// tenant. name is Pinot's name for the tenant's instance partitions, "<tenant>_<class>".
func (h *Handlers) tenantClasses(r *http.Request) (name string, out []tenantClass, err error) {
	tenant, err := h.Resolve.KnownTenant(r)
	if err != nil {
		return "", nil, err
	}
	kind := r.URL.Query().Get("instancePartitionType")
	for _, tab := range lookup.TablesOfTenant(h.Cluster.State(), tenant, "server") {
		rules, err := assign.RulesOf(tab)
		if err != nil {
			return "", nil, err
		}
		if kind == "" {
			kind = rules.Classes[0].Name
		}
		for _, class := range rules.Classes {
			if strings.EqualFold(class.Name, kind) {
				kind, out = class.Name, append(out, tenantClass{tab, class})
			}
		}
	}
	if len(out) == 0 {
		return "", nil, apierr.NotFound("no table in tenant %q has segments of type %q", tenant, kind)
	}
	return tenant + "_" + kind, out, nil
}

func (h *Handlers) getTenantParts(r *http.Request) (any, error) {
	name, classes, err := h.tenantClasses(r)
	if err != nil {
		return nil, err
	}
	var out pinotParts
	for i := range classes {
		at := &classes[i]
		one := h.pinotPartsOf(at.tab, &at.class, at.class.Parts())
		if i > 0 && !maps.EqualFunc(one.Parts, out.Parts, slices.Equal) {
			return nil, apierr.Conflict("tables %s and %s have different instance partitions: use GET /tables/{table}/instancePartitions",
				lookup.TypedName(classes[0].tab), lookup.TypedName(at.tab))
		}
		out = one
	}
	out.Name = name
	return out, nil
}

func (h *Handlers) putTenantParts(r *http.Request) (any, error) {
	name, classes, err := h.tenantClasses(r)
	if err != nil {
		return nil, err
	}
	var doc pinotParts
	if err := httpapi.ReadJSON(r, &doc); err != nil {
		return nil, err
	}
	if doc.Name != name {
		return nil, apierr.Invalid("instancePartitionsName must be %s, not %q", name, doc.Name)
	}
	var cmds []*pb.Command
	for i := range classes {
		parts, err := h.partsFrom(&doc, &classes[i].class)
		if err != nil {
			return nil, err
		}
		cmds = append(cmds, instancePartitionsCommand(classes[i].tab, parts))
	}
	if err := h.Cluster.ProposeAll(r.Context(), cmds); err != nil {
		return nil, err
	}
	return doc, nil
}
