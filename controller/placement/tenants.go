package placement

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// tenantDoc is a tenant definition in Pinot's JSON format.
type tenantDoc struct {
	Role     string `json:"tenantRole"`
	Name     string `json:"tenantName"`
	Number   int    `json:"numberOfInstances"`
	Offline  int    `json:"offlineInstances"`
	Realtime int    `json:"realtimeInstances"`
}

// PlanTenant parses a tenant definition and chooses untagged instances to add to the tenant. It
// does not choose the instance IDs listed in taken.
func (mgr *Manager) PlanTenant(b []byte, taken []string) (*tenantDoc, []*pb.InstanceUpdate, error) {
	doc := &tenantDoc{}
	if err := json.Unmarshal(b, doc); err != nil {
		return nil, nil, apierr.Invalid("invalid tenant definition: %s", jsontext.Explain(err))
	}
	wanted := map[string]int{}
	role := pb.Role_ROLE_SERVER
	switch strings.ToUpper(doc.Role) {
	case "BROKER":
		role = pb.Role_ROLE_BROKER
		wanted[assign.BrokerTag(doc.Name)] = doc.Number
	case "SERVER":
		if doc.Offline == 0 && doc.Realtime == 0 {
			doc.Offline, doc.Realtime = doc.Number, doc.Number
		}
		wanted[assign.ServerTag(doc.Name, schema.Offline)] = doc.Offline
		wanted[assign.ServerTag(doc.Name, schema.Realtime)] = doc.Realtime
	default:
		return nil, nil, apierr.Invalid("tenantRole must be SERVER or BROKER, not %q", doc.Role)
	}
	if why := assign.CheckTags(role, []string{doc.Name}); why != "" {
		return nil, nil, apierr.Invalid("tenantName: %s", why)
	}
	tunes, err := mgr.chooseUntagged(role, wanted, max(doc.Number, doc.Offline, doc.Realtime), taken)
	return doc, tunes, err
}

// chooseUntagged assigns tags to untagged instances until each tag has the requested number of
// instances. The parameter most limits the total number of instances used.
func (mgr *Manager) chooseUntagged(role pb.Role, wanted map[string]int, most int, taken []string) ([]*pb.InstanceUpdate, error) {
	var free []string
	have := map[string]int{}
	members := 0
	for in := range mgr.Cluster.State().Instances() {
		if in.Role != role {
			continue
		}
		if len(in.Tags) == 0 && in.TagsSet && !slices.Contains(taken, in.Id) {
			free = append(free, in.Id)
		}
		carries := false
		for tag := range wanted {
			if assign.HasTag(in, tag) {
				have[tag]++
				carries = true
			}
		}
		if carries {
			members++
		}
	}
	var out []*pb.InstanceUpdate
	for _, id := range free {
		var tags []string
		for tag, n := range wanted {
			if have[tag] < n && (members < most || len(tags) > 0) {
				tags = append(tags, tag)
				have[tag]++
			}
		}
		if len(tags) > 0 {
			slices.Sort(tags)
			members++
			out = append(out, &pb.InstanceUpdate{Id: id, Tags: &pb.TagList{Tags: tags}})
		}
	}
	for tag, n := range wanted {
		if have[tag] < n {
			return nil, apierr.Conflict("the tenant needs %d instances with tag %s, but only %d are available, including untagged instances: "+
				"untag other instances first (PUT /instances/{id}/updateTags?tags=)", n, tag, have[tag])
		}
	}
	return out, nil
}
