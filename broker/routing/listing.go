package routing

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/treemap"
	"github.com/alluviumdb/alluvium/segment"
)

// listing indexes the visible segments of one immutable version of a table. The listings of a table's
// versions share everything that their segments have in common.
type listing struct {
	table      *clusterview.Table
	key        *BucketKey   // how rows are hashed into buckets; nil if the table is not bucketed by a key
	partitions []*partition // sorted by ID; none is empty
	dropped    droppedColumns
	// unsealed holds the segments that are not committed or whose statistics are unreadable. They can
	// be pruned only with their whole bucket.
	unsealed segmentTree
	counts
	servers []string // sorted IDs of the instances that serve any of the segments

	columns columnStatistics // caches planner statistics

	mu      sync.Mutex // guards routing
	routing *routingTables
}

// counts holds the sums over a listing's segments.
type counts struct {
	segments int
	empty    int // empty committed segments, which are neither listed nor counted in segments
	rows     int64
}

// partition is the part of a listing that belongs to one partition of the table.
type partition struct {
	id     uint32
	sealed segmentTree // the segments that have statistics
	// segments, rows and served also cover the partition's segments in listing.unsealed.
	segments int
	rows     int64
	served   map[string]int // number of segments that each instance serves
}

func (p *partition) bucket() schema.Bucket { return schema.BucketOfPartition(p.id) }

// isCompleteOn reports whether an instance serves all segments of p.
func (p *partition) isCompleteOn(instance string) bool { return p.served[instance] == p.segments }

type segmentTree = treemap.Map[position, *pb.Segment]

// position orders segments so that those with similar statistics are adjacent.
type position struct {
	// group is the first value partition of a sealed segment (see segment.Partitions), or 0. In
	// listing.unsealed, it is 1 for consuming segments, which thus sort last.
	group   uint32
	minTime int64
	name    string
}

// Compare implements treemap.Key.
func (p position) Compare(o position) int {
	return cmp.Or(cmp.Compare(p.group, o.group), cmp.Compare(p.minTime, o.minTime), strings.Compare(p.name, o.name))
}

func isCommitted(seg *pb.Segment) bool {
	return seg.Status == pb.SegmentStatus_SEGMENT_COMMITTED || seg.Status == pb.SegmentStatus_SEGMENT_DURABLE
}

// statsOf decodes a segment's statistics. It returns nil if the segment is not committed or they are
// unreadable. Listings do not retain the result, which is ten times as large as its encoding.
func statsOf(seg *pb.Segment) *segment.Stats {
	if !isCommitted(seg) {
		return nil
	}
	stats, err := segment.DecodeStats(seg.ColumnStats)
	if err != nil {
		return nil
	}
	return stats
}

// positionOf returns the position of a segment, and whether it has statistics.
func positionOf(seg *pb.Segment) (pos position, sealed bool) {
	pos.name = seg.Name
	stats := statsOf(seg)
	if stats == nil {
		if seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
			pos.group = 1
		}
		return pos, false
	}
	pos.minTime = stats.MinTime
	for i := range stats.Columns {
		if p := stats.Columns[i].Partitions; p != nil && len(p.Has) > 0 {
			pos.group = p.Has[0]
			break
		}
	}
	return pos, true
}

// describes reports whether lst, which may be nil, is the listing of t.
func (lst *listing) describes(t *clusterview.Table) bool {
	return lst != nil && (lst.table == t || lst.table.SameLayout(t))
}

// updated returns the listing of t, given that of another version of the table, or nil. Its cost
// depends on the number of segments that differ and on the number of partitions, unless a column was dropped in between.
func (lst *listing) updated(t *clusterview.Table) *listing {
	var dropped droppedColumns
	if lst != nil && lst.table != nil && lst.table.Def == t.Def {
		dropped = lst.dropped
	} else if dropped = droppedColumnsOf(t.Def); lst == nil || !dropped.equal(lst.dropped) {
		lst = &listing{}
	}
	next := &listing{table: t, key: BucketKeyOf(t), dropped: dropped, partitions: slices.Clone(lst.partitions), unsealed: lst.unsealed, counts: lst.counts}
	copied := map[*partition]bool{}
	for was, is := range t.Changed(lst.table) {
		next.apply(was, -1, copied)
		next.apply(is, +1, copied)
	}
	next.partitions = slices.DeleteFunc(next.partitions, func(p *partition) bool { return p.segments == 0 })
	servers := map[string]int{}
	for _, p := range next.partitions {
		maps.Copy(servers, p.served)
		p.block(dropped) // merges the changed statistics now, so that concurrent queries do not each do it
	}
	next.servers = slices.Sorted(maps.Keys(servers))
	return next
}

// apply adds a segment to lst if sign is +1, and removes it if sign is -1. seg may be nil. copied
// holds the partitions that lst does not share with other listings.
func (lst *listing) apply(seg *pb.Segment, sign int, copied map[*partition]bool) {
	switch {
	case seg == nil || !clusterstate.Visible(seg):
		return
	case seg.Rows == 0 && isCommitted(seg):
		lst.empty += sign
		return
	}
	p, rows := lst.mutablePartition(seg.Partition, copied), int64(sign)*int64(seg.Rows)
	lst.segments, lst.rows = lst.segments+sign, lst.rows+rows
	p.segments, p.rows = p.segments+sign, p.rows+rows
	for _, instance := range clusterstate.Serving(seg) {
		if p.served[instance] += sign; p.served[instance] == 0 {
			delete(p.served, instance)
		}
	}
	tree := &lst.unsealed
	pos, sealed := positionOf(seg)
	if sealed {
		tree = &p.sealed
	}
	if sign > 0 {
		*tree = treemap.Set(*tree, pos, seg)
	} else {
		*tree = treemap.Delete(*tree, pos)
	}
}

// mutablePartition returns a partition of lst that is in copied. It creates or copies it if necessary.
func (lst *listing) mutablePartition(id uint32, copied map[*partition]bool) *partition {
	i, found := lst.findPartition(id)
	switch {
	case !found:
		lst.partitions = slices.Insert(lst.partitions, i, &partition{id: id, served: map[string]int{}})
	case !copied[lst.partitions[i]]:
		p := *lst.partitions[i]
		p.served = maps.Clone(p.served)
		lst.partitions[i] = &p
	}
	copied[lst.partitions[i]] = true
	return lst.partitions[i]
}

// findPartition returns the index of a partition in lst.partitions.
func (lst *listing) findPartition(id uint32) (i int, found bool) {
	return slices.BinarySearchFunc(lst.partitions, id, func(p *partition, id uint32) int { return cmp.Compare(p.id, id) })
}
