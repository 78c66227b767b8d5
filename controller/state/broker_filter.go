package state

import (
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// BrokerFilter selects the changes for one broker's watch: everything about the tables of its
// tenants, and a stub for each other table. It is not safe for concurrent use.
//
// A config or tag change can reassign a table at any time. A newly assigned table's segments and
// metadata are sent before the table entity, so that the table appears atomically. An unassigned
// table lingers: the broker keeps it for a grace period, which gives clients time to find the new
// brokers. A broker that serves either table of a hybrid table gets both.
type BrokerFilter struct {
	self *pb.Instance    // the watching broker; used until it is registered in the state
	has  map[uint32]bool // IDs of the tables whose full metadata the broker has received
	// lingering maps each table that the broker keeps only for a grace period to the time at which
	// it was unassigned.
	lingering map[uint32]time.Time
	// dirty names the tables whose assignment must be rechecked. all marks every table.
	dirty map[string]bool
	all   bool
}

// NewBrokerFilter returns a filter for a broker that already has the given tables.
func NewBrokerFilter(self *pb.Instance, tables []uint32) *BrokerFilter {
	f := &BrokerFilter{self: self, has: map[uint32]bool{}, lingering: map[uint32]time.Time{}, dirty: map[string]bool{}, all: true}
	for _, id := range tables {
		f.has[id] = true
	}
	return f
}

func (f *BrokerFilter) in(s watchedState) *pb.Instance {
	if in := s.Instance(f.self.Id); in != nil {
		return in
	}
	return f.self
}

// pass reports whether to send c, and marks affected tables for SyncTables.
func (f *BrokerFilter) pass(c *pb.Change) bool {
	switch e := c.Entity.(type) {
	case *pb.Change_Table:
		f.dirty[e.Table.Name] = true
		if c.Deleted {
			delete(f.has, e.Table.Id)
			delete(f.lingering, e.Table.Id)
			return true
		}
		return f.has[e.Table.Id]
	case *pb.Change_Segment:
		return f.has[e.Segment.TableId]
	case *pb.Change_Partition:
		return f.has[e.Partition.TableId]
	case *pb.Change_TableVersion:
		return f.has[e.TableVersion.TableId]
	case *pb.Change_Gap:
		return f.has[e.Gap.TableId]
	case *pb.Change_History:
		return f.has[e.History.TableId]
	case *pb.Change_Rejected:
		return f.has[e.Rejected.TableId]
	case *pb.Change_Schema, *pb.Change_WriteBlock:
		return false // brokers get schemas as part of tables, and never read write blocks
	case *pb.Change_Instance:
		f.all = f.all || e.Instance.Id == f.self.Id
	}
	return true
}

// SyncTables yields the tables that were newly assigned to the broker. For an unassigned table
// whose grace period has ended, it yields a stub that marks the table as served elsewhere. All
// changes up to s must have been filtered. It returns false if yield does.
func (f *BrokerFilter) SyncTables(s watchedState, now time.Time, linger time.Duration, yield func(*pb.Change) bool) bool {
	in := f.in(s)
	if f.all {
		for t := range s.Tables() {
			f.dirty[t.Name] = true
		}
	}
	for name := range f.dirty {
		if !f.syncTable(s, in, s.TablesNamed(name), now, yield) {
			return false
		}
	}
	f.all = false
	clear(f.dirty)
	for id, since := range f.lingering {
		if now.Sub(since) < linger {
			continue
		}
		delete(f.lingering, id)
		delete(f.has, id)
		if !yield(tableStub(s.Table(id))) {
			return false
		}
	}
	return true
}

// syncTable rechecks the assignment of a table, or of both tables of a hybrid table.
func (f *BrokerFilter) syncTable(s watchedState, in *pb.Instance, parts []*pb.Table, now time.Time, yield func(*pb.Change) bool) bool {
	own := servesAny(in, parts)
	var fresh []*pb.Table
	for _, t := range parts {
		_, leaves := f.lingering[t.Id]
		switch {
		case own:
			delete(f.lingering, t.Id)
			if !f.has[t.Id] {
				f.has[t.Id] = true
				fresh = append(fresh, t)
			}
		case !f.has[t.Id]:
			if !yield(tableStub(t)) {
				return false
			}
		case !leaves:
			f.lingering[t.Id] = now
		}
	}
	// Send a stub first, to clear any partial table contents that an interrupted watch left on the
	// broker.
	for _, t := range fresh {
		if !yield(tableStub(t)) {
			return false
		}
	}
	return yieldTables(s, fresh, yield)
}

// servesAny reports whether a broker serves any of the tables.
func servesAny(in *pb.Instance, parts []*pb.Table) bool {
	return slices.ContainsFunc(parts, func(t *pb.Table) bool { return clusterstate.BrokerServes(in, t) })
}

// entities yields the initial state for the broker's watch. It includes tables that the broker
// already has but is no longer assigned, so that they get their grace period.
func (f *BrokerFilter) entities(s watchedState, yield func(*pb.Change) bool) {
	in, had := f.in(s), f.has
	f.has, f.lingering, f.dirty, f.all = map[uint32]bool{}, map[uint32]time.Time{}, map[string]bool{}, false
	ok := s.brokerEntities(yield)
	for t := range s.Tables() {
		switch own := servesAny(in, s.TablesNamed(t.Name)); {
		case !ok:
			return
		case own || had[t.Id]:
			f.has[t.Id], f.dirty[t.Name] = true, true
			ok = yieldTables(s, []*pb.Table{t}, yield)
		default:
			ok = yield(tableStub(t))
		}
	}
}

// yieldTables yields the contents of the tables, then the table entities.
func yieldTables(s watchedState, tables []*pb.Table, yield func(*pb.Change) bool) bool {
	for _, t := range tables {
		if !s.tableMetadata(t.Id, yield) || !yieldChanges(s.segmentIndex().Table(t.Id), yield, brokerSegmentEntity) {
			return false
		}
	}
	return yieldChanges(slices.Values(tables), yield, tableChange)
}

// tableStub returns the change that marks a table as served by other brokers.
func tableStub(t *pb.Table) *pb.Change {
	c := tableChange(clusterstate.TableStub(t))
	c.Hidden = true
	return c
}

// withoutDeletedRows strips the delete bitmaps from a segment change. Brokers need only the number
// of deleted rows.
func withoutDeletedRows(c *pb.Change) *pb.Change {
	seg := c.GetSegment()
	if len(seg.GetDeleteBitmaps()) == 0 {
		return c
	}
	seg = clusterstate.ShallowCopy(seg)
	seg.DeleteBitmaps = slices.Clone(seg.DeleteBitmaps)
	for i, s := range seg.DeleteBitmaps {
		seg.DeleteBitmaps[i] = &pb.DeleteBitmap{Index: s.Index, TimeMicros: s.TimeMicros, Count: s.Count, Merged: s.Merged}
	}
	return &pb.Change{Deleted: c.Deleted, Hidden: c.Hidden, KeptDeleteBitmaps: c.KeptDeleteBitmaps, Entity: &pb.Change_Segment{Segment: seg}}
}

func brokerSegmentEntity(seg *pb.Segment) *pb.Change { return withoutDeletedRows(segmentChange(seg)) }
