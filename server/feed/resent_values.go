package feed

import (
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/column"
)

// A producer can drop an oversized update, and still deliver a key change of that row before the connector
// fails. The new key then has an outdated value. The resent update is skipped, because another row may have
// the old key by now, so the sequencer carries its values over to the resent insert of the key change.
//
// The values are only in memory. Their column IDs are committed in pb.ChangeMark.ResentColumns, so that a
// restarted feeder detects that it has lost the values, and pauses the table.

// resentValues holds a one-row vector by column index.
type resentValues map[int]*column.Vector

// carryValues passes on the values of e, which marks supersede. It reports whether e is the insert of a
// key change that must be applied nevertheless.
func (s *sequencer) carryValues(marks sourceMarks, e *changeEvent) (applies bool) {
	if e.n != 1 || e.order.deletes || e.compareToMark(marks.Truncated) <= 0 {
		return false
	}
	key, fields := xxhash.Sum64String(e.key), s.f.table.Schema.Fields
	for _, change := range marks.KeyChanges {
		switch order := e.compareToMark(change); {
		case order > 0 || !slices.Contains(change.Keys, key):
		case order == 0:
			expected, omitted := change.ResentColumns, len(e.Unchanged)
			e.fill(s.carried[change])
			delete(s.carried, change)
			change.ResentColumns, e.resent, applies = nil, true, len(e.Unchanged) < omitted
			if slices.ContainsFunc(e.Unchanged, func(col int) bool { return slices.Contains(expected, fields[col].ID) }) {
				return true // as an insert without its delete, which pauses the table
			}
			e.Op, e.order.changesKey = ingest.ChangeUpdate, false
		default:
			if len(change.Keys) == 2 && change.Keys[0] == key { // otherwise the row is gone after this change
				s.carryTo(change, e)
			}
			return false
		}
	}
	return applies
}

// carryTo keeps the values of e for the insert of a later key change.
func (s *sequencer) carryTo(change *pb.ChangeMark, e *changeEvent) {
	if s.carried[change] == nil {
		maps.DeleteFunc(s.carried, func(c *pb.ChangeMark, _ resentValues) bool { return c.Keys == nil }) // forgotten
		s.carried[change] = resentValues{}
	}
	for col, value := range e.firstRow().Cols {
		if slices.Contains(e.Unchanged, col) {
			continue
		}
		s.carried[change][col] = value
		if id := s.f.table.Schema.Fields[col].ID; !slices.Contains(change.ResentColumns, id) {
			change.ResentColumns = append(change.ResentColumns, id)
		}
	}
}

// fill sets those omitted values of e, an event with one row, that are given.
func (e *changeEvent) fill(values resentValues) {
	omitted := e.Unchanged
	e.rows, e.first, e.Unchanged = e.firstRow(), 0, nil
	for _, col := range omitted {
		if value := values[col]; value != nil {
			e.rows.Cols[col] = value
		} else {
			e.Unchanged = append(e.Unchanged, col)
		}
	}
}

// firstRow returns a copy of the first row of e.
func (e *changeEvent) firstRow() *column.Batch {
	var p feedPart
	p.appendRow(e.rows, e.first)
	return p.rows
}
