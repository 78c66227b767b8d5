package state

import (
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
)

// putInstance registers or updates an instance.
func (t *tx) putInstance(c *pb.PutInstance) (proto.Message, error) {
	in := c.Instance
	if in.GetId() == "" || in.Role == pb.Role_ROLE_UNSPECIFIED {
		return nil, apierr.Invalid("cannot register the instance: both an id and a role are required")
	}
	old := t.Instance(in.Id)
	next := clone(in)
	if old != nil {
		if old.Role != in.Role {
			return nil, apierr.Conflict("instance %q is already registered with a different role", in.Id)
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
		return nil, apierr.NotFound("instance %q does not exist", c.Id)
	}
	if held := t.HeldBy(c.Id); len(held) > 0 {
		return nil, apierr.Conflict("cannot remove instance %s: it holds %d segments that would be lost or unavailable: %s",
			c.Id, len(held), apierr.FirstOf(held, 5))
	}
	t.instances.Delete(c.Id)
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
