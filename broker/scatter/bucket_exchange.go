package scatter

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// This file optimizes exchanges on bucketed (hash-partitioned) tables. If an exchange partitions
// rows by the table's bucket key, each bucket can go to a single receiver as a whole, without
// hashing or broadcasting its rows. The receiver reads the bucket itself if it has a replica, so
// colocated tables are joined without network traffic.

// bucketKey returns the columns by which the leaf's table is hashed into buckets, or nil.
func (l *leafRun) bucketKey() *routing.BucketKey {
	return routing.BucketKeyOf(l.src.st.Tables[l.leaf.Table.ID])
}

// keyPositions returns the positions of the bucket key's columns in keys, which are expressions
// over the scan's output. It returns nil if the scan's rows cannot be sent one whole bucket at a
// time.
func (s *scan) keyPositions(keys []plan.Expr) []int {
	if slices.ContainsFunc(s.parts, func(asg routing.Assignment) bool { return asg.Uncommitted }) {
		return nil
	}
	return s.run.bucketKey().Positions(len(keys), func(i int) *plan.LeafCol { return s.run.leaf.ColumnOf(keys[i]) })
}

// sendByBucket splits the scan's requests by bucket (hash partition), so that each request sends
// all its rows to a single exchange receiver. to[i] holds the server of receiver i and the buckets
// that it needs. Buckets that no receiver needs are not read.
func (s *scan) sendByBucket(to []routing.Assignment) {
	src, routed := &s.run.src, s.parts
	s.parts = nil
	for i := range to {
		for _, asg := range src.router.Colocate(src.st, s.run.leaf.Table.ID, routed, to[i].Buckets, to[i].Instance) {
			s.parts, s.receivers = append(s.parts, asg), append(s.receivers, i)
		}
	}
}

// partitionByBucket assigns whole buckets (hash partitions of a table) to the servers that run the
// exchange stage st, so that rows need not be hashed individually. This requires every input to be
// a table scan that is shuffled by its table's bucket key, and all tables to be bucketed alike. It
// reports whether it assigned the buckets.
func (r *gatherRun) partitionByBucket(st *stage) bool {
	var inputs []*scan
	for _, port := range plan.Ports(st.root) {
		if _, ok := port.Input.(*plan.Leaf); !ok {
			return false
		}
	}
	var first []int
	for _, s := range r.scans {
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
	// Assign each bucket to the server that scans it for the largest input, so that this input's
	// rows stay local.
	slices.SortStableFunc(inputs, func(a, b *scan) int { return cmp.Compare(b.tableRows(), a.tableRows()) })
	owners := make([]routing.Assignment, len(r.servers))
	var assigned routing.BucketSet
	for _, s := range inputs {
		for _, asg := range s.parts {
			o := &owners[slices.Index(r.servers, asg.Instance)]
			o.Instance, o.Buckets = asg.Instance, o.Buckets.Union(asg.Buckets.Without(assigned))
			assigned = assigned.Union(asg.Buckets)
		}
	}
	for _, s := range inputs {
		s.sendByBucket(owners)
	}
	return true
}

func (s *scan) tableRows() uint64 { return s.run.src.st.Tables[s.run.leaf.Table.ID].Written() }

// followProbeSide avoids broadcasting a build side if both tables are bucketed by the join key.
// Each build bucket is then sent only to the server that scans the same bucket of the probe side.
// The probe side's assignments must not change afterward.
func (s *scan) followProbeSide() {
	if len(s.to.scans) != 1 {
		return
	}
	probe := s.to.scans[0]
	if len(probe.parts) == 0 {
		// The probe side reads no segments, so its build side s need not be read either. This
		// happens if the probe side is itself the build side of another join that needs none of its
		// buckets.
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

// readsWholeBuckets reports whether the assignments read whole buckets, so that all rows with the
// same key belong to a single assignment.
func readsWholeBuckets(parts []routing.Assignment) bool {
	return !slices.ContainsFunc(parts, func(asg routing.Assignment) bool { return asg.Buckets.Empty() })
}

// send returns the destination of the rows of one of the scan's assignments. s.to must be set.
func (s *scan) send(ctx *fn.Context, part int) *plan.Send {
	all := s.to.send(ctx)
	if s.receivers == nil {
		return all
	}
	one, i := *all, s.receivers[part]
	if one.To = all.To[i : i+1]; all.Filters != nil {
		one.Filters = all.Filters[i : i+1]
	}
	return &one
}

// senders counts the fragments that send rows to the receiver with the given index. It
// considers only targets that satisfy match, and no local exchange between stages.
func (r *gatherRun) senders(receiver int, match func(*target) bool) (n int) {
	for _, s := range r.stages {
		if slices.ContainsFunc(s.to, match) {
			n += len(r.servers)
		}
	}
	for _, s := range r.scattered {
		if match(s.to) {
			n += r.partsFor(s, receiver)
		}
	}
	for _, s := range r.scans {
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
