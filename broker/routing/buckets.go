package routing

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// BucketSet is a set of a table's buckets. The zero value is empty.
type BucketSet [schema.MaxBuckets / 64]uint64

// Add inserts b.
func (s *BucketSet) Add(b schema.Bucket) { s[b/64] |= 1 << (b % 64) }

// Has reports whether b is in the set.
func (s BucketSet) Has(b schema.Bucket) bool { return s[b/64]&(1<<(b%64)) != 0 }

// Empty reports whether the set has no buckets.
func (s BucketSet) Empty() bool { return s == BucketSet{} }

// Union returns the buckets that are in s or in o.
func (s BucketSet) Union(o BucketSet) BucketSet {
	for i := range s {
		s[i] |= o[i]
	}
	return s
}

// Without returns the buckets of s that are not in o.
func (s BucketSet) Without(o BucketSet) BucketSet {
	for i := range s {
		s[i] &^= o[i]
	}
	return s
}

// Intersect returns the buckets that are in both s and o.
func (s BucketSet) Intersect(o BucketSet) BucketSet { return s.Without(s.Without(o)) }

// hashesKeys reports whether every row of t is in the bucket that its key selects.
func hashesKeys(t *clusterview.Table) bool {
	return isColocated(t) && t.Def.Source().AcceptsSQL()
}

// PlaceBuckets is like Place, but reassigns whole buckets of the leaf's table, which must exist in
// st. It uses the segments that the buckets have in st, so it succeeds even if a merge has replaced
// the segments that were first routed.
func (r *Router) PlaceBuckets(
	ctx *fn.Context, st *clusterview.State, leaf *plan.Leaf, buckets BucketSet, avoid []string,
) (parts []Assignment, unserved []string) {
	var current Assignment
	lst := r.listings.of(st, leaf.Table.ID)
	new(pruner).matches(ctx, lst, leaf, BucketSet{}, func(seg *pb.Segment, _ bool) {
		if buckets.Has(schema.BucketOfPartition(seg.Partition)) {
			current.add(lst.table, seg, seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING)
		}
	})
	// The segments were just listed from st, so Place cannot report any of them as gone.
	parts, unserved, _ = r.Place(st, leaf.Table.ID, current, avoid)
	return parts, unserved
}

// Colocate returns assignments for only the given buckets (hash partitions) of parts, placed on the
// server instance where possible. A bucket moves to that server if the server has all of its
// segments and is at least as healthy as the bucket's current server. parts must have been routed
// in st, and must not read uncommitted blocks.
func (r *Router) Colocate(st *clusterview.State, tableID uint32, parts []Assignment, buckets BucketSet, instance string) (out []Assignment) {
	t, h := st.Tables[tableID], r.health()
	var incomplete BucketSet
	for _, p := range r.listings.of(st, tableID).partitions {
		if !p.isCompleteOn(instance) {
			incomplete.Add(p.bucket())
		}
	}
	for _, asg := range parts {
		if asg.Buckets.Intersect(buckets).Empty() {
			continue
		}
		healthy := h.Of(st.Instances[instance]) >= h.Of(st.Instances[asg.Instance])
		for _, name := range asg.Segments {
			seg, on := t.Segment(name), asg.Instance
			b := schema.BucketOfPartition(seg.Partition)
			if healthy && !incomplete.Has(b) {
				on = instance
			}
			if buckets.Has(b) {
				partOn(&out, on).add(t, seg, slices.Contains(asg.Consuming, name))
			}
		}
	}
	return out
}

// byBucket is like byPartition, but treats all buckets as equally large, whether or not their rows are
// sealed. A query waits for its busiest server, so byBucket minimizes the maximum number of buckets per
// server.
func (lst *listing) byBucket(eligible [][]int32, n int) []int32 {
	buckets := int(lst.table.Def.Buckets())
	m := bucketMatching{
		replicas: make([][]int32, buckets), server: slices.Repeat([]int32{-1}, buckets),
		load: make([]int, len(lst.servers)), limit: buckets / cmp.Or(countServers(eligible, make([]int64, len(lst.servers))), 1),
	}
	for i, may := range eligible {
		if b := lst.partitions[i].bucket(); m.replicas[b] == nil && len(may) > 0 {
			m.replicas[b] = slices.Concat(may[n%len(may):], may[:n%len(may)])
		}
	}
	for b := range buckets {
		for m.replicas[b] != nil && !m.assign(b, make([]bool, len(lst.servers))) {
			m.limit++
		}
	}
	at := make([]int32, len(eligible))
	for i := range at {
		at[i] = m.server[lst.partitions[i].bucket()]
	}
	return at
}

// bucketMatching is a bipartite matching of buckets to servers that take up to limit buckets each.
type bucketMatching struct {
	replicas [][]int32 // candidate servers of each bucket, in order of preference
	server   []int32   // assigned server of each bucket, or -1
	load     []int     // number of buckets assigned to each server
	limit    int
}

// assign finds a server for a bucket, if necessary by moving other buckets along an augmenting path.
func (m *bucketMatching) assign(bucket int, visited []bool) bool {
	for _, s := range m.replicas[bucket] {
		if m.load[s] < m.limit {
			m.server[bucket] = s
			m.load[s]++
			return true
		}
	}
	for _, s := range m.replicas[bucket] {
		if visited[s] {
			continue
		}
		visited[s] = true
		for other := range m.server {
			if m.server[other] == s && m.assign(other, visited) {
				m.server[bucket] = s
				return true
			}
		}
	}
	return false
}
