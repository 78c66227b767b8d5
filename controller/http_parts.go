package controller

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/internal/jsontext"
)

func (h *placementapiService) partsRoutes() []route {
	const one = "/tables/{table}"
	class := [][2]string{{"type", "CONSUMING, COMPLETED, OFFLINE or the name of a tier"}}
	return []route{
		{method: "GET", path: one + "/instancePartitions", summary: "List servers by partition and replica group", params: class, out: map[string]pinotParts{}, handle: h.getParts},
		{method: "PUT", path: one + "/instancePartitions", summary: "Assign servers to replica groups manually", params: class, body: true, out: map[string]pinotParts{}, handle: h.putParts},
		{method: "DELETE", path: one + "/instancePartitions", summary: "Return to automatic assignment of servers", params: class, out: change{}, handle: h.deleteParts},
		{method: "POST", path: one + "/assignInstances", summary: "Assign servers according to the table config",
			params: append(class, [2]string{"dryRun", "if true, do not apply the changes"}), out: map[string]pinotParts{}, handle: h.assignInstances},
		{method: "POST", path: one + "/replaceInstance", summary: "Replace one server with another",
			params: append(class, [2]string{"oldInstanceId", "server to replace"}, [2]string{"newInstanceId", "replacement server"}), out: map[string]pinotParts{}, handle: h.replaceInstance},
		{method: "GET", path: "/segments/{table}/tiers", summary: "Get the target tier of each segment of a table", out: segmentTiers{}, handle: h.segmentTiers},
		{method: "GET", path: "/segments/{table}/{segment}/tiers", summary: "Get the target tier of a segment", out: segmentTiers{}, handle: h.segmentTiers},
	}
}

// pinotParts are instance partitions in Pinot's shape: "<partition>_<replica group>"
// to instances.
type pinotParts struct {
	Name  string              `json:"instancePartitionsName"`
	Parts map[string][]string `json:"partitionToInstancesMap"`
}

func partsKey(p *pb.InstancePartitions, i int) string {
	return fmt.Sprintf("%d_%d", i/int(p.ReplicaGroups), i%int(p.ReplicaGroups))
}

func (h *placementapiService) pinotPartsOf(tab *pb.Table, class *assign.Class, p *pb.InstancePartitions) pinotParts {
	out := pinotParts{Name: tab.Name + "_" + class.Name, Parts: map[string][]string{}}
	if p == nil {
		out.Parts["0_0"] = membersOf(h.Cluster.State(), pb.Role_ROLE_SERVER, class.Tag)
		return out
	}
	for i, g := range p.Groups {
		out.Parts[partsKey(p, i)] = g.Instances
	}
	return out
}

// classes returns the segment classes that the type parameter selects; by default all.
func (h *placementapiService) classes(r *http.Request) (*pb.Table, []assign.Class, error) {
	want := r.URL.Query().Get("type")
	q := r.URL.Query()
	q.Del("type") // here it names a class, not a table type
	r.URL.RawQuery = q.Encode()
	tab, err := h.Resolve.table(r)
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
		return nil, nil, notFound("table %q has no segments of type %q", tab.Name, want)
	}
	return tab, out, nil
}

func (h *placementapiService) getParts(r *http.Request) (any, error) {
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

func divideCommand(tab *pb.Table, parts ...*pb.InstancePartitions) *pb.Command {
	return &pb.Command{Body: &pb.Command_DivideInstances{DivideInstances: &pb.DivideInstances{TableId: tab.Id, Partitions: parts}}}
}

func (h *placementapiService) putPartitions(r *http.Request, tab *pb.Table, parts ...*pb.InstancePartitions) error {
	_, err := h.Cluster.propose(r.Context(), divideCommand(tab, parts...))
	return err
}

func (h *placementapiService) putParts(r *http.Request) (any, error) {
	tab, classes, err := h.classes(r)
	if err != nil {
		return nil, err
	}
	b, err := readBody(r)
	if err != nil {
		return nil, err
	}
	var doc pinotParts
	if err := json.Unmarshal(b, &doc); err != nil {
		return nil, invalid("invalid instance partitions in request body: %s", jsontext.Explain(err))
	}
	name := strings.TrimPrefix(doc.Name, tab.Name+"_")
	at := slices.IndexFunc(classes, func(class assign.Class) bool { return class.Name == name })
	if at < 0 {
		return nil, invalid("instancePartitionsName: %q does not belong to this table", doc.Name)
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

// partsFrom reads instance partitions and checks that their servers exist, carry the
// tag, and lie in one replica group each.
func (h *placementapiService) partsFrom(doc *pinotParts, class *assign.Class) (*pb.InstancePartitions, error) {
	p := &pb.InstancePartitions{Class: class.Name, Fixed: true}
	for key := range doc.Parts {
		part, group, ok := strings.Cut(key, "_")
		i, err1 := strconv.ParseUint(part, 10, 16)
		j, err2 := strconv.ParseUint(group, 10, 16)
		if !ok || err1 != nil || err2 != nil {
			return nil, invalid("partitionToInstancesMap: %q is not <partition>_<replica group>", key)
		}
		p.Partitions, p.ReplicaGroups = max(p.Partitions, uint32(i)+1), max(p.ReplicaGroups, uint32(j)+1)
	}
	if int(p.Partitions*p.ReplicaGroups) != len(doc.Parts) || len(doc.Parts) == 0 {
		return nil, invalid("partitionToInstancesMap has %d entries, but needs one for each combination of %d partitions and %d replica groups", len(doc.Parts), p.Partitions, p.ReplicaGroups)
	}
	group := map[string]int{}
	for i := range len(doc.Parts) {
		key := partsKey(p, i)
		for _, id := range doc.Parts[key] {
			in := h.Cluster.State().Instance(id)
			if in.GetRole() != pb.Role_ROLE_SERVER || !assign.Carries(in, class.Tag) {
				return nil, invalid("partitionToInstancesMap.%s: %q is not a server with tag %s", key, id, class.Tag)
			}
			if other, known := group[id]; known && other != i%int(p.ReplicaGroups) {
				return nil, invalid("partitionToInstancesMap.%s: %s is in two replica groups", key, id)
			}
			group[id] = i % int(p.ReplicaGroups)
		}
		if len(doc.Parts[key]) == 0 {
			return nil, invalid("partitionToInstancesMap.%s: no servers specified", key)
		}
		p.Groups = append(p.Groups, &pb.InstanceGroup{Instances: doc.Parts[key]})
	}
	return p, nil
}

func (h *placementapiService) deleteParts(r *http.Request) (any, error) {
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
	return changed("Instance partitions removed", nil), nil
}

func (h *placementapiService) assignInstances(r *http.Request) (any, error) {
	tab, classes, err := h.classes(r)
	if err != nil {
		return nil, err
	}
	dry, err := boolParam(r, "dryRun", false)
	if err != nil {
		return nil, err
	}
	cluster := h.Placement.survey(r.Context(), h.Cluster.State())
	out, parts := map[string]pinotParts{}, []*pb.InstancePartitions{}
	for i := range classes {
		class := &classes[i]
		var p *pb.InstancePartitions
		if class.Clustered() {
			if p, err = assign.Divide(cluster, class, class.Parts()); err != nil {
				return nil, conflict("%v", err)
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

func (h *placementapiService) replaceInstance(r *http.Request) (any, error) {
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
		return nil, notFound("%q is not in any instance partition of table %q", old, tab.Name)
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

func (h *placementapiService) segmentTiers(r *http.Request) (any, error) {
	tab, err := h.Resolve.table(r)
	if err != nil {
		return nil, err
	}
	rules, err := assign.RulesOf(tab)
	if err != nil {
		return nil, err
	}
	out := segmentTiers{Table: typedName(tab), Segments: map[string]segmentTier{}}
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
		return nil, notFound("table %q has no segment %q", tab.Name, name)
	}
	return out, nil
}
