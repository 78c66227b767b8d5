package state

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
)

// keepOverrides preserves operator-set fields when an instance registers again.
func keepOverrides(next, old *pb.Instance) {
	next.TagsSet, next.PoolSet, next.Draining, next.Removed = old.TagsSet, old.PoolSet, old.Draining, old.Removed
	if old.TagsSet {
		next.Tags = old.Tags
	}
	if old.PoolSet {
		next.Pool = old.Pool
	}
}

// updateInstances sets the tags, pool, and draining and removed flags of instances.
func (t *tx) updateInstances(c *pb.UpdateInstances) (proto.Message, error) {
	for _, one := range c.Instances {
		if err := t.updateInstance(one); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

func (t *tx) updateInstance(c *pb.InstanceUpdate) error {
	old := t.Instance(c.Id)
	if old == nil {
		return apierr.NotFound("instance %q does not exist", c.Id)
	}
	in := clone(old)
	if c.Tags != nil {
		in.Tags, in.TagsSet = c.Tags.Tags, true
	}
	if c.Pool != nil {
		in.Pool, in.PoolSet = *c.Pool, true
	}
	if c.Draining != nil {
		in.Draining = *c.Draining
	}
	if c.Removed != nil {
		in.Removed = *c.Removed
	}
	if !proto.Equal(old, in) {
		t.setInstance(in)
	}
	return nil
}

// setInstancePartitions replaces a table's instance partitions (its assignment of servers to replica
// groups) for the given placement classes.
func (t *tx) setInstancePartitions(c *pb.SetInstancePartitions) (proto.Message, error) {
	old := t.Table(c.TableId)
	if old == nil {
		return nil, apierr.NotFound("table with id %d does not exist", c.TableId)
	}
	tab := clone(old)
	for _, p := range c.Partitions {
		if p.Class == "" || len(p.Groups) != int(p.Partitions*p.ReplicaGroups) {
			return nil, apierr.Invalid("invalid instance partitions for %q: got %d server lists, expected one per partition and replica group (%d x %d)",
				p.Class, len(p.Groups), p.Partitions, p.ReplicaGroups)
		}
		tab.InstancePartitions = slices.DeleteFunc(tab.InstancePartitions, func(o *pb.InstancePartitions) bool { return o.Class == p.Class })
		if len(p.Groups) > 0 {
			tab.InstancePartitions = append(tab.InstancePartitions, p)
		}
	}
	if !proto.Equal(old, tab) {
		t.setTable(tab)
	}
	return tab, nil
}
