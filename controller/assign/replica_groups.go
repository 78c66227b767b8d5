package assign

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
)

// PartitionInstances assigns the servers of a placement class to replica groups, and the servers of
// each group to partitions. To minimize data movement, servers keep the slots that they had in the
// previous assignment old, and a replacement inherits the slot of a lost server. It fails if there
// are too few servers.
func PartitionInstances(c *Cluster, class *Class, old *pb.InstancePartitions) (*pb.InstancePartitions, error) {
	if old.GetFixed() {
		return old, nil
	}
	b := groupBuilder{c: c, class: class, n: class.Groups.ReplicaGroups, pools: c.poolsOf(class)}
	b.keep(old)
	size := class.Groups.PerReplicaGroup
	if size == 0 {
		size = class.Groups.Instances / b.n
	}
	if size > 0 {
		b.fill(size)
	} else {
		b.spread()
	}
	for i, g := range b.groups {
		if len(g) == 0 || len(g) < size || len(g) < class.Groups.PerPartition {
			return nil, fmt.Errorf("%s: not enough servers with tag %s%s: replica group %d of %d needs %d servers but would have %d",
				class.Name, class.Tag, b.inPools(i), i, b.n, max(size, class.Groups.PerPartition, 1), len(g))
		}
	}
	return b.result(), nil
}

// ChangedPartitions recomputes a table's instance partitions (its assignment of servers to replica
// groups) and returns those that differ from the stored version. It skips placement classes that
// have too few servers.
func (r *Rules) ChangedPartitions(c *Cluster) []*pb.InstancePartitions {
	var out []*pb.InstancePartitions
	for i := range r.Classes {
		class := &r.Classes[i]
		switch {
		case class.HasReplicaGroups():
			if next, err := PartitionInstances(c, class, class.parts); err == nil && !proto.Equal(next, class.parts) {
				out = append(out, next)
			}
		case class.parts != nil && !class.parts.Fixed:
			// The table config no longer asks for replica groups, so clear the stored assignment.
			out = append(out, &pb.InstancePartitions{Class: class.Name})
		}
	}
	return out
}

// groupBuilder is the state of one call to PartitionInstances.
type groupBuilder struct {
	c      *Cluster
	class  *Class
	n      int
	pools  []string
	groups [][]string // servers by replica group, "" where one is missing
	used   map[string]bool
}

func (b *groupBuilder) eligible(s *server) bool { return b.c.eligible(b.class, b.pools, s) }

// eligible reports whether server s is in service, has the tag that the placement class requires,
// and is in one of the given pools.
func (c *Cluster) eligible(class *Class, pools []string, s *server) bool {
	return !s.gone && !s.draining && HasTag(s.in, class.Tag) && slices.Contains(pools, s.pool)
}

// poolsOf returns the sorted names of the server pools (failure domains) that may host the segments
// of a placement class.
func (c *Cluster) poolsOf(class *Class) []string {
	cfg := &class.Groups
	var out []string
	for i := range c.servers {
		s := &c.servers[i]
		if !s.gone && !s.draining && !slices.Contains(out, s.pool) && HasTag(s.in, class.Tag) && (len(cfg.Pools) == 0 || slices.Contains(cfg.Pools, s.pool)) {
			out = append(out, s.pool)
		}
	}
	slices.Sort(out)
	if cfg.NumPools > 0 && len(out) > cfg.NumPools {
		out = out[:cfg.NumPools]
	}
	return out
}

// inPool reports whether a replica group may use servers of a pool. Groups get disjoint pools if
// there are enough pools.
func (b *groupBuilder) inPool(group int, pool string) bool {
	i := slices.Index(b.pools, pool)
	if len(b.pools) >= b.n {
		return i%b.n == group
	}
	return i == group%len(b.pools)
}

func (b *groupBuilder) inPools(group int) string {
	if len(b.pools) < 2 {
		return ""
	}
	var own []string
	for _, p := range b.pools {
		if b.inPool(group, p) {
			own = append(own, p)
		}
	}
	return fmt.Sprintf(" in pools %q", own)
}

// keep carries over the servers of the previous assignment old that are still eligible, leaving
// each in its slot.
func (b *groupBuilder) keep(old *pb.InstancePartitions) {
	b.groups, b.used = make([][]string, b.n), map[string]bool{}
	if int(old.GetReplicaGroups()) != b.n {
		return
	}
	seen := map[string]bool{}
	for i, g := range old.Groups {
		group := i % b.n
		for _, id := range g.Instances {
			if seen[id] {
				continue
			}
			seen[id] = true
			if at, known := b.c.index[id]; !known || !b.eligible(&b.c.servers[at]) || !b.inPool(group, b.c.servers[at].pool) {
				id = ""
			}
			b.used[id] = true
			b.groups[group] = append(b.groups[group], id)
		}
	}
}

// next returns an unassigned server that is eligible for the group, or "".
func (b *groupBuilder) next(group int) string {
	for i := range b.c.servers {
		if s := &b.c.servers[i]; !b.used[s.id] && b.eligible(s) && b.inPool(group, s.pool) {
			return s.id
		}
	}
	return ""
}

// put adds a server to a group, filling a vacant slot first.
func (b *groupBuilder) put(group int, id string) {
	b.used[id] = true
	if hole := slices.Index(b.groups[group], ""); hole >= 0 {
		b.groups[group][hole] = id
		return
	}
	b.groups[group] = append(b.groups[group], id)
}

func (b *groupBuilder) closeHoles(group int) {
	b.groups[group] = slices.DeleteFunc(b.groups[group], func(id string) bool { return id == "" })
}

// fill grows or shrinks every replica group to the given number of servers, as far as enough
// servers are available.
func (b *groupBuilder) fill(size int) {
	for group := range b.groups {
		for count(b.groups[group]) < size {
			id := b.next(group)
			if id == "" {
				break
			}
			b.put(group, id)
		}
		b.closeHoles(group)
		b.groups[group] = b.groups[group][:min(size, len(b.groups[group]))]
	}
}

// spread adds each unassigned server to the smallest eligible group, then balances the group sizes.
func (b *groupBuilder) spread() {
	for {
		best, id := -1, ""
		for group := range b.groups {
			if best >= 0 && count(b.groups[group]) >= count(b.groups[best]) {
				continue
			}
			if next := b.next(group); next != "" {
				best, id = group, next
			}
		}
		if best < 0 {
			break
		}
		b.put(best, id)
	}
	for group := range b.groups {
		b.closeHoles(group)
	}
	for b.shift() {
		continue
	}
}

// shift moves one server from a replica group to another group that has at least two fewer servers,
// and reports whether it found such a move.
func (b *groupBuilder) shift() bool {
	for from := range b.groups {
		for to := range b.groups {
			if len(b.groups[from]) < len(b.groups[to])+2 {
				continue
			}
			for i, id := range slices.Backward(b.groups[from]) {
				if b.inPool(to, b.c.servers[b.c.index[id]].pool) {
					b.groups[from] = slices.Delete(b.groups[from], i, i+1)
					b.groups[to] = append(b.groups[to], id)
					return true
				}
			}
		}
	}
	return false
}

func count(group []string) int {
	n := 0
	for _, id := range group {
		if id != "" {
			n++
		}
	}
	return n
}

func (b *groupBuilder) result() *pb.InstancePartitions {
	parts := max(b.class.Groups.Partitions, 1)
	out := &pb.InstancePartitions{Class: b.class.Name, Partitions: uint32(parts), ReplicaGroups: uint32(b.n)}
	for p := range parts {
		for _, g := range b.groups {
			per := b.class.Groups.PerPartition
			if per == 0 {
				per = len(g)
			}
			one := &pb.InstanceGroup{}
			for i := range per {
				one.Instances = append(one.Instances, g[(p*per+i)%len(g)])
			}
			out.Groups = append(out.Groups, one)
		}
	}
	return out
}

// With returns a copy of r that uses the given assignments of servers to replica groups.
func (r *Rules) With(parts []*pb.InstancePartitions) *Rules {
	out := *r
	out.Classes = slices.Clone(r.Classes)
	for i := range out.Classes {
		for _, p := range parts {
			if p.Class != out.Classes[i].Name {
				continue
			}
			if out.Classes[i].parts = p; len(p.Groups) == 0 {
				out.Classes[i].parts = nil
			}
		}
	}
	return &out
}

// Parts returns the assignment of the class's servers to replica groups and partitions, or nil if
// there is none.
func (c *Class) Parts() *pb.InstancePartitions { return c.parts }
