package loads

import (
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestBuildServers(t *testing.T) {
	instances := []*pb.Instance{
		{Id: "live", Role: pb.Role_ROLE_SERVER, Tags: []string{"a_OFFLINE"}},
		{Id: "dead", Role: pb.Role_ROLE_SERVER, Tags: []string{"a_OFFLINE"}},
		{Id: "other tenant", Role: pb.Role_ROLE_SERVER, Tags: []string{"b_OFFLINE"}},
		{Id: "minion", Role: pb.Role_ROLE_MINION, Tags: []string{"a_OFFLINE"}},
	}
	observed := map[string]members.Observation{"live": {Alive: true}, "other tenant": {Alive: true}, "minion": {Alive: true}}
	got := buildServers(slices.Values(instances), observed, assign.RulesFor(schema.Offline, &schema.TableConfig{ServerTenant: "a"}))
	if !slices.Equal(got, instances[:1]) {
		t.Errorf("got %v", got)
	}
}
