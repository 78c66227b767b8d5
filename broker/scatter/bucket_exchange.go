package scatter

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/query/plan"
)

// If an exchange partitions rows by their bucket key, the buckets already are the partitions. Each
// bucket then goes to a single receiver, without hashing or broadcasting its rows. The receiver reads
// the bucket itself if it has a replica, so colocated tables are joined without network traffic.

// bucketKey returns the key by which the leaf's table is divided, or nil.
func (l *leafRun) bucketKey() *routing.BucketKey {
	return routing.BucketKeyOf(l.src.st.Tables[l.leaf.Table.ID])
}

// keyPositions returns the positions of the bucket key in keys, which are over the scan's output. It
// returns nil if the scan cannot be sent by bucket.
func (s *scan) keyPositions(keys []plan.Expr) []int {
	if slices.ContainsFunc(s.parts, func(p routing.Assignment) bool { return p.Uncommitted }) {
		return nil
	}
	return s.run.bucketKey().Positions(len(keys), func(i int) *plan.LeafCol { return s.run.leaf.ColumnOf(keys[i]) })
}

// sendByBucket divides the scan into parts that each send to one receiver. to holds the instance and the
// buckets of each receiver. Buckets without a receiver are not read.
func (s *scan) sendByBucket(to []routing.Assignment) {
	src, routed := &s.run.src, s.parts
	s.parts = nil
	for i := range to {
		for _, p := range src.router.Colocate(src.st, s.run.leaf.Table.ID, routed, to[i].Buckets, to[i].Instance) {
			s.parts, s.receivers = append(s.parts, p), append(s.receivers, i)
		}
	}
}

// partitionByBucket assigns whole buckets to the servers of a stage, if all its inputs are scans that
// are redistributed by matching bucket keys. It reports whether it did.
func (x *gatherRun) partitionByBucket(st *stage) bool {
	var inputs []*scan
	for _, port := range plan.Ports(st.root) {
		if _, ok := port.Input.(*plan.Leaf); !ok {
			return false
		}
	}
	var first []int
	for _, s := range x.scans {
		if s.to == nil || s.to.stage != st {
			continue
		}
		at := s.keyPositions(s.to.by.Keys)
		if inputs = append(inputs, s); first == nil {
			first = at
		}
		if at == nil || !slices.Equal(at, first) || !s.run.bucketKey().Matches(inputs[0].run.bucketKey()) {
			return false
		}
	}
	// A bucket belongs to the server that reads it for the largest input.
	slices.SortStableFunc(inputs, func(a, b *scan) int { return cmp.Compare(b.tableRows(), a.tableRows()) })
	owners := make([]routing.Assignment, len(x.servers))
	var assigned routing.BucketSet
	for _, s := range inputs {
		for _, p := range s.parts {
			o := &owners[slices.Index(x.servers, p.Instance)]
			o.Instance, o.Buckets = p.Instance, o.Buckets.Union(p.Buckets.Without(assigned))
			assigned = assigned.Union(p.Buckets)
		}
	}
	for _, s := range inputs {
		s.sendByBucket(owners)
	}
	return true
}

func (s *scan) tableRows() uint64 { return s.run.src.st.Tables[s.run.leaf.Table.ID].Written() }

// followProbeSide sends each bucket of a build side only to the part that probes it, if the join is on
// matching bucket keys. The parts of the probe side must be final.
func (s *scan) followProbeSide() {
	if len(s.to.scans) != 1 {
		return
	}
	probe := s.to.scans[0]
	if len(probe.parts) == 0 { // the probe side is itself a build side that no part needs
		s.parts = nil
		return
	}
	join, key := &probe.run.leaf.Joins[probe.inputs[s.to.port].Join], probe.run.bucketKey()
	at := key.JoinPositions(probe.run.leaf, join)
	if at == nil || !readsWholeBuckets(probe.parts) {
		return
	}
	var buildKeys []plan.Expr
	for _, c := range join.BuildKeys {
		buildKeys = append(buildKeys, plan.ColumnRef(join.From, c))
	}
	if slices.Equal(at, s.keyPositions(buildKeys)) && key.Matches(s.run.bucketKey()) {
		s.sendByBucket(probe.parts)
	}
}

// readsWholeBuckets reports whether each key is read by only one of the parts.
func readsWholeBuckets(parts []routing.Assignment) bool {
	return !slices.ContainsFunc(parts, func(p routing.Assignment) bool { return p.Buckets.Empty() })
}

// send returns the instructions for sending the rows of a part, or nil if they go to the broker.
func (s *scan) send(part int) *plan.Send {
	all := s.to.send()
	if s.receivers == nil {
		return all
	}
	one, i := *all, s.receivers[part]
	if one.To = all.To[i : i+1]; all.Filters != nil {
		one.Filters = all.Filters[i : i+1]
	}
	return &one
}

// senders returns how many parts send to a receiver of the targets that match.
func (x *gatherRun) senders(receiver int, match func(*target) bool) (n int) {
	for _, s := range x.scans {
		if s.to == nil || !match(s.to) {
			continue
		}
		for i := range s.parts {
			if s.receivers == nil || s.receivers[i] == receiver {
				n++
			}
		}
	}
	return n
}
