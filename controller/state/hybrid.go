package state

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
)

// A hybrid table is a REALTIME and an OFFLINE table (its halves) with the same name. Both always
// have the same column IDs and schema versions, so that one plan serves both. The OFFLINE table
// stores the time boundary.

// tableTypes lists the table types in lookup order.
var tableTypes = []string{"REALTIME", "OFFLINE"}

// nameKey returns a table's key in tableNames.
func nameKey(name, typ string) string { return strings.ToLower(name) + "_" + typ }

// TableOfType returns the table with the given name and type, or nil. The name has no type suffix
// and is case-insensitive.
func (s *State) TableOfType(name, typ string) *pb.Table {
	id, ok := s.tableNames.Get(nameKey(name, typ))
	if !ok {
		return nil
	}
	return s.Table(id)
}

// TablesNamed returns the tables with the given name, which has no type suffix. For a hybrid table,
// it returns the REALTIME table followed by the OFFLINE table.
func (s *State) TablesNamed(name string) []*pb.Table {
	var out []*pb.Table
	for _, typ := range tableTypes {
		if tab := s.TableOfType(name, typ); tab != nil {
			out = append(out, tab)
		}
	}
	return out
}

// TableByName returns the table with the given name, which has no type suffix, or nil. For a hybrid
// table it returns the REALTIME table.
func (s *State) TableByName(name string) *pb.Table {
	for _, tab := range s.TablesNamed(name) {
		return tab
	}
	return nil
}

// Counterpart returns the other table of a hybrid table, or nil if tab is not hybrid.
func (s *State) Counterpart(tab *pb.Table) *pb.Table {
	if tab.GetType() == tableTypes[0] {
		return s.TableOfType(tab.GetName(), tableTypes[1])
	}
	return s.TableOfType(tab.GetName(), tableTypes[0])
}

// joinHybrid combines the tables tab and other into a hybrid table. It copies the column metadata
// and sets a time boundary that keeps the existing OFFLINE rows visible.
func (t *tx) joinHybrid(tab, other *pb.Table) {
	tab.Schema, tab.SchemaVersion, tab.SchemaHistory = other.Schema, other.SchemaVersion, other.SchemaHistory
	if other.Type == "OFFLINE" {
		t.setBoundary(other, t.lastBoundary(other.Id))
	}
}

// setBoundary sets the time boundary without changing the table version.
func (t *tx) setBoundary(offline *pb.Table, b *pb.TimeBoundary) {
	if b != nil {
		b.MovedMicros = t.cmd.TimeMicros
	}
	offline = clone(offline)
	offline.Boundary = b
	t.setTable(offline)
}

// lastBoundary returns a hybrid table time boundary at the newest row of an OFFLINE table, or nil
// if no row has a time value.
func (s *State) lastBoundary(tableID uint32) *pb.TimeBoundary {
	var b *pb.TimeBoundary
	for seg := range s.TableSegments(tableID) {
		if clusterstate.Visible(seg) && seg.HasTime && (b == nil || seg.MaxTime > b.Time) {
			b = &pb.TimeBoundary{Time: seg.MaxTime}
		}
	}
	return b
}

// moveBoundary moves the time boundary. It must not pass the newest OFFLINE row, because rows in
// between would be read from neither table.
func (t *tx) moveBoundary(c *pb.MoveBoundary) (proto.Message, error) {
	tab := t.Table(c.TableId)
	switch {
	case tab == nil:
		return nil, apierr.NotFound("table with id %d does not exist", c.TableId)
	case tab.Type != "OFFLINE" || t.Counterpart(tab) == nil:
		return nil, apierr.Conflict("table %q is not a hybrid table and has no time boundary", tab.Name)
	case !proto.Equal(tab.Boundary, c.Expected):
		return nil, apierr.Conflict("the time boundary of %s was moved concurrently", tab.Name)
	}
	if c.Boundary != nil {
		if last := t.lastBoundary(tab.Id); last == nil || last.Time < c.Boundary.Time {
			return nil, apierr.Conflict("cannot move the time boundary: the data in %s_OFFLINE ends before the requested time boundary %d",
				tab.Name, c.Boundary.Time)
		}
	}
	t.setBoundary(tab, clone(c.Boundary))
	return t.Table(tab.Id), nil
}

// clampBoundary moves the time boundary back if the removed segments held the newest OFFLINE rows.
func (t *tx) clampBoundary(tableID uint32, gone []*pb.Segment) {
	tab := t.Table(tableID)
	b := tab.GetBoundary()
	if b == nil || !slices.ContainsFunc(gone, func(s *pb.Segment) bool { return s.HasTime && s.MaxTime >= b.Time }) {
		return
	}
	switch last := t.lastBoundary(tableID); {
	case last == nil:
		t.setBoundary(tab, nil)
	case last.Time < b.Time:
		last.Fixed = b.Fixed
		t.setBoundary(tab, last)
	}
}
