package broker

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

const lateRowsWarning = "has late rows: the OFFLINE table already covered the start of the segment's time range when the segment was sealed, " +
	"so queries on the hybrid table may not see all of its rows"

// offlineCoverage records how the OFFLINE part of a hybrid table has grown: for each row timestamp,
// when data up to that timestamp was first committed. The zero value, which is used for other
// tables, covers nothing.
type offlineCoverage struct {
	boundary int64
	steps    []coverageStep // sorted in ascending order of both time and committedMicros
}

// coverageStep describes one extension of an OFFLINE table: time is the newest row timestamp that
// the table then covered, and committedMicros is when that data was committed.
type coverageStep struct{ time, committedMicros int64 }

// coverageOf returns which row timestamps the OFFLINE counterpart of the REALTIME table t covers,
// and since when. It returns the zero value if t is not part of a hybrid table.
func coverageOf(st *clusterview.State, t *clusterview.Table) offlineCoverage {
	for _, offline := range st.Tables {
		if t.Def.Type == schema.Realtime && offline.Name == t.Name && offline != t && offline.Boundary() != nil {
			return newCoverage(offline.Boundary().Time, offline.Sorted())
		}
	}
	return offlineCoverage{}
}

func newCoverage(boundary int64, segments []*pb.Segment) offlineCoverage {
	c := offlineCoverage{boundary: boundary}
	for _, g := range segments {
		if clusterstate.Visible(g) && g.HasTime {
			c.steps = append(c.steps, coverageStep{g.MaxTime, g.CommittedMicros})
		}
	}
	slices.SortFunc(c.steps, func(a, b coverageStep) int { return cmp.Compare(a.time, b.time) })
	for i := len(c.steps) - 2; i >= 0; i-- {
		c.steps[i].committedMicros = min(c.steps[i].committedMicros, c.steps[i+1].committedMicros)
	}
	return c
}

// hasLateRows reports whether a REALTIME segment may have rows that queries miss. These are rows at
// or before the time boundary, in a segment that was sealed after the OFFLINE data for their time
// was committed. A segment that was sealed earlier is part of the normal overlap of the two tables.
func (c offlineCoverage) hasLateRows(g *pb.Segment) bool {
	if g.LateRows && len(c.steps) > 0 {
		return clusterstate.Visible(g)
	}
	if !g.HasTime || !clusterstate.Visible(g) || g.MinTime > c.boundary {
		return false
	}
	i, _ := slices.BinarySearchFunc(c.steps, g.MinTime, func(s coverageStep, t int64) int { return cmp.Compare(s.time, t) })
	return i < len(c.steps) && g.EndedMicros > c.steps[i].committedMicros
}
