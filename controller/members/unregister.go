package members

import (
	"context"
	"errors"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/state"
)

// RemoveUnresponsive unregisters instances that hold no segments and have sent no heartbeat for
// ForgetAfter. Ephemeral hosts would otherwise accumulate and keep alerts firing. An instance with
// operator-assigned tags or a pool stays registered, so that it still has those settings if it
// returns. RemoveUnresponsive also discards the heartbeats of all instances that have been unregistered.
func (t *Tracker) RemoveUnresponsive(ctx context.Context) error {
	st := t.Cluster.State()
	t.Leases.prune(st)
	if t.ForgetAfter <= 0 {
		return nil
	}
	for in := range st.Instances() {
		tuned := in.TagsSet && len(in.Tags) > 0 || in.PoolSet
		if in.Role == pb.Role_ROLE_CONTROLLER || tuned || st.Held(0, in.Id) != (state.Held{}) ||
			t.Leases.SinceHeartbeat(in.Id) <= max(t.ForgetAfter, t.Lease) {
			continue
		}
		if err := t.removeInstance(ctx, in.Id); err != nil {
			return err
		}
		t.Log.Info("removing unresponsive instance", "instance", in.Id)
	}
	return nil
}

// removeIfReplaced unregisters an instance that was dropped while running, once a new process reports
// under its ID. The new process then registers again, instead of inheriting the dropped status.
func (t *Tracker) removeIfReplaced(ctx context.Context, r *pb.HeartbeatRequest) error {
	if !t.Cluster.State().Instance(r.InstanceId).GetRemoved() {
		return nil
	}
	replaced := r.Number == 1 // the only sign for a new leader, which has no earlier heartbeat
	if last := t.Leases.All()[r.InstanceId].Heartbeat; last != nil {
		replaced = last.Incarnation != r.Incarnation
	}
	if !replaced {
		return nil
	}
	return t.removeInstance(ctx, r.InstanceId)
}

// removeInstance unregisters an instance, unless it no longer exists or has received segments.
func (t *Tracker) removeInstance(ctx context.Context, id string) error {
	_, err := t.Cluster.Propose(ctx, &pb.Command{Key: proposer.NewKey(), Body: &pb.Command_RemoveInstance{RemoveInstance: &pb.RemoveInstance{Id: id}}})
	if errors.Is(err, api.ErrNotFound) || errors.Is(err, api.ErrConflict) {
		return nil
	}
	return err
}
