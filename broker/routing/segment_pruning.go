package routing

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/pruning"
	"github.com/alluviumdb/alluvium/segment"
)

// listing holds the visible segments of one immutable version of a table. Segments with statistics
// come first, sorted by partition and time, then those without, and consuming segments last.
type listing struct {
	table *clusterview.Table
	key   *BucketKey // how rows are hashed into buckets; nil if the table is not bucketed by a key
	segs  []listedSegment
	// blocks groups the segments that have statistics, so that a whole group can be pruned at once.
	blocks []*block
	empty  int   // number of empty committed segments, which are left out of segs
	rows   int64 // total row count of segs
	// columns caches planner statistics.
	columns columnStatistics
}

// listedSegment is a segment with its statistics. stats is nil if the segment is not yet committed or
// its statistics are unreadable. It can then be pruned only with its whole bucket.
type listedSegment struct {
	seg    *pb.Segment
	stats  *segment.Stats
	ranges pruning.RangeFunc // per-column min/max ranges, derived from stats
}

func (s *listedSegment) bucket() schema.Bucket { return schema.BucketOfPartition(s.seg.Partition) }

// class returns the primary sort key of a listing: 0 for segments with statistics, 2 for consuming
// segments, and 1 for the rest.
func (s *listedSegment) class() int {
	switch {
	case s.stats != nil:
		return 0
	case s.seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING:
		return 1
	}
	return 2
}

func compareListed(a, b *listedSegment) int {
	if c := cmp.Compare(a.class(), b.class()); c != 0 {
		return c
	}
	if a.stats != nil {
		if c := cmp.Or(cmp.Compare(a.seg.Partition, b.seg.Partition), cmp.Compare(a.stats.MinTime, b.stats.MinTime)); c != 0 {
			return c
		}
	}
	return strings.Compare(a.seg.Name, b.seg.Name)
}

// listings caches the latest listing of each table.
type listings struct{ tableCache[listing] }

// of returns the listing of a table's segments in the given cluster state.
func (l *listings) of(st *clusterview.State, id uint32, stats *statsCache) *listing {
	t := st.Tables[id]
	old := l.get(id)
	if old != nil && (old.table == t || old.table.SameLayout(t)) {
		return old
	}
	lst := newListing(t, stats, old)
	l.put(st, id, lst)
	return lst
}

// newListing builds a table's listing, reusing the unchanged blocks of old.
func newListing(t *clusterview.Table, stats *statsCache, old *listing) *listing {
	lst := &listing{table: t, key: BucketKeyOf(t), segs: make([]listedSegment, 0, t.NumSegments())}
	for _, seg := range t.Segments {
		if !clusterstate.Visible(seg) {
			continue
		}
		e := listedSegment{seg: seg}
		if seg.Status == pb.SegmentStatus_SEGMENT_COMMITTED || seg.Status == pb.SegmentStatus_SEGMENT_DURABLE {
			if seg.Rows == 0 {
				lst.empty++
				continue
			}
			e.stats, e.ranges = stats.get(seg)
		}
		lst.segs = append(lst.segs, e)
		lst.rows += int64(seg.Rows)
	}
	slices.SortFunc(lst.segs, func(a, b listedSegment) int { return compareListed(&a, &b) })
	sealed := len(lst.segs)
	for sealed > 0 && lst.segs[sealed-1].stats == nil {
		sealed--
	}
	lst.blocks = newBlocks(lst.segs[:sealed], old)
	return lst
}

// matches calls f with the index of each segment that may match the leaf's filter and is not in a
// bucket of skip. It returns the number of pruned segments and their rows.
func (lst *listing) matches(leaf *plan.Leaf, skip BucketSet, f func(i int)) (pruned int, rows int64) {
	from := 0
	for _, b := range lst.blocks {
		if pruning.CanMatch(leaf, b.ranges) {
			for i := range b.segs {
				if (skip.Empty() || !skip.Has(b.segs[i].bucket())) && pruning.CanMatch(leaf, b.segs[i].ranges) {
					f(from + i)
				} else {
					pruned++
					rows += int64(b.segs[i].seg.Rows)
				}
			}
		} else {
			pruned += len(b.segs)
			rows += b.rows
		}
		from += len(b.segs)
	}
	for i := from; i < len(lst.segs); i++ {
		if skip.Has(lst.segs[i].bucket()) {
			pruned++
			rows += int64(lst.segs[i].seg.Rows)
		} else {
			f(i)
		}
	}
	return pruned, rows
}

// maxCachedStats is the size at which the cache is cleared.
const maxCachedStats = 1_000_000

// statsCache caches decoded statistics by segment name and checksum.
type statsCache struct {
	mu sync.RWMutex
	m  map[statsKey]knownStats
}

type statsKey struct {
	name string
	crc  uint32
}

type knownStats struct {
	stats  *segment.Stats
	ranges pruning.RangeFunc
}

// get returns the decoded statistics of a segment. It returns nil if they are unreadable, in which
// case the segment cannot be pruned by value.
func (c *statsCache) get(seg *pb.Segment) (*segment.Stats, pruning.RangeFunc) {
	key := statsKey{seg.Name, seg.Crc}
	c.mu.RLock()
	k, ok := c.m[key]
	c.mu.RUnlock()
	if ok {
		return k.stats, k.ranges
	}
	if s, err := segment.DecodeStats(seg.ColumnStats); err == nil {
		k = knownStats{s, pruning.StatsRanges(s)}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.m == nil || len(c.m) >= maxCachedStats {
		c.m = map[statsKey]knownStats{}
	}
	c.m[key] = k
	return k.stats, k.ranges
}
