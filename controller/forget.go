package controller

import (
	"context"
	"errors"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
)

// forgetSilent forgets instances that have been silent for Config.ForgetAfter and hold
// nothing. Where machines come and go, each under a name of its own, the dead would
// otherwise pile up and keep alerts ringing. One that operators gave tags or a pool stays,
// since it would come back without them.
func (c *Controller) forgetSilent(ctx context.Context) error {
	if c.cfg.ForgetAfter <= 0 {
		return nil
	}
	st := c.State()
	for in := range st.Instances() {
		tuned := in.TagsSet && len(in.Tags) > 0 || in.PoolSet
		if in.Role == pb.Role_ROLE_CONTROLLER || tuned || st.Held(0, in.Id) != (state.Held{}) ||
			c.leases.silent(in.Id) <= max(c.cfg.ForgetAfter, c.cfg.Lease) {
			continue
		}
		if err := c.forgetInstance(ctx, in.Id); err != nil {
			return err
		}
		c.log.Info("removing unresponsive instance", "instance", in.Id)
	}
	return nil
}

// forgetDropped forgets an instance that was dropped while it ran, when another process
// reports under its id before the leader has noticed its end. The new one would be taken
// for the old one and never get work; now it is told to register anew.
func (c *Controller) forgetDropped(ctx context.Context, r *pb.HeartbeatRequest) error {
	if !c.State().Instance(r.InstanceId).GetRemoved() {
		return nil
	}
	if last := c.leases.all()[r.InstanceId].beat; last == nil || last.Incarnation == r.Incarnation {
		return nil
	}
	return c.forgetInstance(ctx, r.InstanceId)
}

// forgetInstance removes an instance, unless it is gone already or has got segments.
func (c *Controller) forgetInstance(ctx context.Context, id string) error {
	_, err := c.propose(ctx, &pb.Command{Key: newKey(), Body: &pb.Command_RemoveInstance{RemoveInstance: &pb.RemoveInstance{Id: id}}})
	if errors.Is(err, api.ErrNotFound) || errors.Is(err, api.ErrConflict) {
		return nil
	}
	return err
}
