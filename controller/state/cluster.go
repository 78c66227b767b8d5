package state

import (
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
)

// bootstrap sets the cluster ID. Only the first call has an effect, so controllers may race.
func (t *tx) bootstrap(c *pb.Bootstrap) (proto.Message, error) {
	if t.ClusterID != "" {
		return nil, nil
	}
	if c.ClusterId == "" {
		return nil, invalid("the cluster id is empty")
	}
	t.ClusterID = c.ClusterId
	if c.Admin != nil {
		t.setUser(clone(c.Admin))
	}
	return nil, nil
}

// putInstance registers or updates an instance.
func (t *tx) putInstance(c *pb.PutInstance) (proto.Message, error) {
	in := c.Instance
	if in.GetId() == "" || in.Role == pb.Role_ROLE_UNSPECIFIED {
		return nil, invalid("the instance has no id or no role")
	}
	old := t.Instance(in.Id)
	next := clone(in)
	if old != nil {
		if old.Role != in.Role {
			return nil, conflict("instance %q is already registered with a different role", in.Id)
		}
		next.JoinedMicros = old.JoinedMicros
		keepOverrides(next, old)
	} else if next.JoinedMicros == 0 {
		next.JoinedMicros = t.cmd.TimeMicros
	}
	if old == nil || !proto.Equal(old, next) {
		t.setInstance(next)
	}
	return nil, nil
}

// removeInstance unregisters an instance that holds no segments.
func (t *tx) removeInstance(c *pb.RemoveInstance) (proto.Message, error) {
	in := t.Instance(c.Id)
	if in == nil {
		return nil, notFound("instance %q does not exist", c.Id)
	}
	if held := t.HeldBy(c.Id); len(held) > 0 {
		return nil, conflict("instance %s holds %d segments that would be lost or unavailable: %s", c.Id, len(held), firstNames(held))
	}
	t.instances.delete(c.Id)
	t.changed(&pb.Change{Deleted: true, Entity: &pb.Change_Instance{Instance: in}})
	return nil, nil
}

// HeldBy returns the names of the segments placed on an instance.
func (s *State) HeldBy(instance string) []string {
	var out []string
	for seg := range s.SegmentsOf(instance) {
		out = append(out, seg.Name)
	}
	return out
}

// firstNames joins the first few names.
func firstNames(names []string) string {
	const show = 5
	if len(names) > show {
		return strings.Join(names[:show], ", ") + ", …"
	}
	return strings.Join(names, ", ")
}

func settingChange(key, value string, deleted bool) *pb.Change {
	return &pb.Change{Deleted: deleted, Entity: &pb.Change_Setting{Setting: &pb.Setting{Key: key, Value: value}}}
}

func (t *tx) putSetting(c *pb.PutSetting) (proto.Message, error) {
	if c.Key == "" {
		return nil, invalid("the setting has no name")
	}
	if c.Deleted {
		t.settings.delete(c.Key)
	} else {
		t.settings.set(c.Key, c.Value)
	}
	t.changed(settingChange(c.Key, c.Value, c.Deleted))
	return nil, nil
}
